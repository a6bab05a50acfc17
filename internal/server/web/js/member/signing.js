// The requests to sign that wait for the operator. The member decodes them, and words the facts and the warnings.
import { html } from '../../third_party/lit-html/lit-html.js';
import { capital, dateTime, plural } from '../format.js';
import { call, may } from '../api.js';
import { state } from './state.js';
import { facts, foreign, idOf, quoted, scrolling, who } from './parts.js';
import { closeButton, confirm, show } from './dialog.js';

const namespaces = new Map([['file', 'a file'], ['git', 'a git tag or commit']]);
const subject = r => namespaces.get(r.decoded?.sshsig?.namespace) ?? kind(r);
const kind = r => r.psbt ? 'a transaction' : r.bip340 ? 'a raw hash' : r.bip322 || r.rfc9591 ? 'a message' : '';
const title = r => html`Sign ${subject(r)} with the key ${quoted(idOf(r.key))}`;

const origin = r => html`<p class="soft">Request ${idOf(r.name).slice(0, 12)} by ${who([r.proposer])}, open until
  ${dateTime(r.expireTime)}</p>`;

const warnings = r => r.preview?.warnings.map(text =>
  html`<div class="note warn-box"><p><b>${foreign(text)}</b></p></div>`);

const content = ({ preview }) => !preview ? html`<p class="soft">This session may not read the request.</p>`
  : facts(...preview.facts.map(f => [capital(f.label), foreign(f.text)]));

// The name is a hash of the whole request, so the answer is for exactly what the operator has read.
const answer = (r, verdict) => () => call('AnswerSigningRequest', { name: r.name, answer: verdict });

// The dialog opens at its buttons, so the warnings and the question come last, where long content cannot hide them.
const approve = r => confirm({
  title: html`Approve: ${title(r)}`, verb: 'Approve', style: r.preview.warnings.length ? 'danger' : 'main',
  body: html`${origin(r)}${content(r)}${warnings(r)}
    <p>It may be signed at once. Approve this request from ${who([r.proposer])} for the key
    ${quoted(idOf(r.key))}?</p>`,
  change: answer(r, 'ANSWER_APPROVE'),
});

const shortfalls = {
  BRAKE_PENDING: ['Your rejection is pending', 'This member signs no further, but the others may not know yet.'],
  BRAKE_TOO_LATE: ['Your rejection is too late', 'The payload is signed, or has won its reference for good.'],
};

const reject = r => confirm({
  title: html`Reject: ${title(r)}`, verb: 'Reject', style: 'danger',
  body: html`${origin(r)}<p class="soft">This also rejects every request for the same signature. The other members
    can still sign if enough of them agree.</p>
    <p class="soft">A hostile proposer can ask again in another form, such as a transaction input by input. Pause this
    member to stop that too.</p>`,
  async change() {
    const [heading, text] = shortfalls[(await answer(r, 'ANSWER_REFUSE')()).brake] ?? [];
    if (heading) show(heading, () => html`<p>${text}</p><div class="row">${closeButton()}</div>`);
  },
});

/** A request can have thousands of outputs, which must not bury the rest of the inbox. */
const isLong = r => JSON.stringify(r.preview ?? '').length > 2000;

const card = r => html`<article class="card yours">
  <header><div class="head"><h2>${title(r)}</h2></div>${origin(r)}</header>
  ${warnings(r)}${isLong(r) ? scrolling('The request', content(r)) : content(r)}
  ${r.preview && may('RIGHT_APPROVE') ? html`<div class="row">
    <button class="main" @click=${() => approve(r)}>Review and approve…</button>
    <button @click=${() => reject(r)}>Reject…</button></div>` : ''}</article>`;

export function signingRequests() {
  const more = state.requestCount - state.requests.length;
  return html`${state.requests.map(card)}
    ${more ? html`<p class="foot">And ${plural(more, 'more request')}: <code>frostfed proposal list</code></p>` : ''}`;
}
