// Signing requests. The node decodes them and supplies the details and warnings.
import { html } from '../../third_party/lit-html/lit-html.js';
import { capital, dateTime, plural } from '../format.js';
import { call, may } from '../api.js';
import { state } from './state.js';
import { badge, facts, foreign, idOf, quoted, scrolling, who } from './parts.js';
import { confirm } from './dialog.js';

function kind(r) {
  if (r.psbt) return 'a transaction';
  if (r.bip340) return 'a raw hash';
  if (r.bip322 || r.rfc9591) return 'a message';
  return '';
}

export const requestTitle = r => html`Sign ${kind(r)} with key ${quoted(idOf(r.key))}`;

const origin = r => html`<p class="soft">Request ${idOf(r.name).slice(0, 12)} by ${who([r.proposer])}, open until
  ${dateTime(r.expireTime)}</p>`;

const warnings = r => (r.preview?.warnings ?? []).map(text =>
  html`<div class="note warn-box"><p><b>${foreign(text)}</b></p></div>`);

const content = ({ preview }) => !preview ? html`<p class="soft">This session isn’t allowed to read the request.</p>`
  : facts(...preview.facts.map(f => [capital(f.label), foreign(f.text)]));

// The name is a hash of the whole request, so the answer applies to exactly what the operator read.
const answer = (r, verdict) => call('AnswerSigningRequest', { name: r.name, answer: verdict });

// The dialog opens scrolled to its buttons, so the warnings and the question go last, where long content can't hide
// them.
const approve = r => confirm({
  title: html`Approve: ${requestTitle(r)}`,
  verb: 'Approve',
  style: warnings(r).length ? 'danger' : 'main',
  body: html`${origin(r)}${content(r)}${warnings(r)}
    <p>It may be signed immediately. Approve this request from ${who([r.proposer])} for key
    ${quoted(idOf(r.key))}?</p>`,
  change: () => answer(r, 'ANSWER_APPROVE'),
});

const reject = r => confirm({
  title: html`Reject: ${requestTitle(r)}`,
  verb: 'Reject',
  style: 'danger',
  body: html`${origin(r)}
    <p class="soft">This also rejects every request for the same signature. A signature may already exist, and
    the other members can still sign without you. If the payload is bound to its reference, they will, unless they also
    reject it or pause.</p>
    <p class="soft">To undo this, run <code>frostfed proposal approve --override ${idOf(r.name)}</code>.</p>
    <p class="soft">A malicious proposer can ask again in a different form, for example by submitting a transaction
      one input at a time. Pause this node to prevent that too.</p>`,
  change: () => answer(r, 'ANSWER_REFUSE'),
});

/** A request can have thousands of outputs, which must not bury the rest of the inbox. */
const isLong = r => JSON.stringify(r.preview ?? '').length > 2000;

/**
 * Shows the approvals this node knows about. There may be more: members only send their verdicts to the proposer, and a
 * request doesn't show that its proposer approved it.
 */
function approvals(r) {
  const members = r.verdicts.filter(v => v.answer === 'ANSWER_APPROVE').map(v => v.member);
  return members.length ? html`${plural(members.length, 'known approval')}: ${who(members)}` : 'No known approvals';
}

function actions(r) {
  if (!r.preview || !may('ACCESS_LEVEL_APPROVE')) return '';
  return html`<div class="row">
    ${r.awaitsOperator ? html`<button class="main" @click=${() => approve(r)}>Review and approve…</button>` : ''}
    <button @click=${() => reject(r)}>Reject…</button></div>`;
}

const card = r => html`<article class="card ${r.awaitsOperator ? 'yours' : ''}">
  <header><div class="head"><h2>${requestTitle(r)}</h2>${r.awaitsOperator ? '' : badge('you approved', 'good')}</div>
    ${origin(r)}</header>
  ${warnings(r)}${isLong(r) ? scrolling('Request details', content(r)) : content(r)}
  <p>${approvals(r)}.</p>
  ${actions(r)}</article>`;

export function signingRequests() {
  const more = state.requestCount - state.requests.filter(r => r.awaitsOperator).length;
  return html`${state.requests.map(card)}
    ${more ? html`<p class="foot">And ${plural(more, 'more request')}: <code>frostfed proposal list</code></p>` : ''}`;
}
