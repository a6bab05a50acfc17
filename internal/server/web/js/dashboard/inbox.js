// Notices about members, and open proposals. Proposals waiting for the operator come first.
import { html } from '../../third_party/lit-html/lit-html.js';
import { btc, dateTime, pips, plural, sentence } from '../format.js';
import { call, may } from '../api.js';
import { isMember, state } from './state.js';
import { badge, foreign, idOf, mono, scrolling, until, who } from './parts.js';
import { closeButton, confirm, show } from './dialog.js';
import { summary, table, titleOf } from './review.js';
import { signingRequests } from './signing.js';
import { outOfDateNote } from './outofdate.js';

export const inbox = () => state.proposals.filter(p => p.awaitsOperator);
export const notices = () => state.status.notices.filter(n => n.due);

/** Shows the rows that differ from another order with the same payout ID. */
export function conflict(c) {
  const other = c.other.startsWith('payouts/') ? 'the accepted payout' : `proposal ${idOf(c.other)}`;
  const cell = (amount, isRest) => {
    if (isRest) return 'the rest';
    return Number(amount) ? btc(amount, false) : 'nothing';
  };
  const rows = c.rows;
  const more = c.rowCount - rows.length;
  const row = r => html`<tr><th scope="row">${mono(r.address)}</th>
    <td data-column="This list"><b>${cell(r.amountSat, r.rest)}</b></td>
    <td data-column="Other list">${cell(r.otherAmountSat, r.otherRest)}</td></tr>`;

  return html`<div class="note warn-box">
    <h3>Differs from ${other}${c.otherAuthor ? html` by ${who([c.otherAuthor])}` : ''}</h3>
    <p>${foreign(sentence(c.description))} A payout ID is paid at most once.</p>
    ${rows.length ? scrolling(`Differences from ${other}`, html`<table class="table stacked">
      <thead><tr><th scope="col">Address</th><th scope="col">This list (BTC)</th><th scope="col">Other list</th></tr>
      </thead><tbody>${rows.map(row)}</tbody></table>`) : ''}
    ${rows.length && more ? html`<p>And ${plural(more, 'more row')}.</p>` : ''}</div>`;
}

const author = p => p.author ? who([p.author]) : `the ${p.module} module`;
const origin = p => html`<p class="soft">Proposal ${idOf(p.name)} by ${author(p)}${p.expireTime
    ? `, open until ${dateTime(p.expireTime)}` : ''}</p>`;

function tally(p) {
  const { threshold, members } = state.status.committee;
  const yes = p.yesVoters;
  const no = p.noVoters;
  const isDecisive = p.ownVote !== 'VOTE_YES' && yes.length + 1 === threshold;
  return html`<p>${pips(yes.length, no.length, members.length, threshold)}
    ${yes.length} of ${threshold} approvals${yes.length ? html`: ${who(yes)}` : ''}.
    ${no.length ? html`Rejected by ${who(no)}.` : ''}
    ${isDecisive ? html`<b>Yours is the deciding vote.</b>` : ''}</p>`;
}

/** Whether this node's vote is waiting for something other than the operator. */
const waitsForMember = p => p.ownWait && p.ownWait.reason !== 'REASON_OPERATOR';

// The dialog captures the proposal as it was when the button was clicked. A proposal's content never changes, so the
// vote is for exactly what the operator read, even if the cards move in the meantime.
async function approve(p, overridePolicy) {
  if (p.conflicts.some(c => c.rowCount && !c.rows.length)) { // the list left out the rows that differ
    try {
      p = await call('GetProposal', { name: p.name });
    } catch (e) {
      show('Couldn’t load the proposal', () => html`<p class="bad">${sentence(e.message)}</p>${closeButton()}`);
      return;
    }
  }

  const held = p.spend && !overridePolicy && waitsForMember(p);
  const weaken = !overridePolicy && Boolean(p.preview?.weakens);

  let verb = 'Approve';
  if (overridePolicy) verb = 'Override and approve';
  if (weaken) verb = 'Weaken and approve';

  confirm({
    title: html`Approve: ${titleOf(p)}`,
    verb,
    style: overridePolicy || weaken ? 'danger' : 'main',
    body: html`${origin(p)}${summary(p)}${table(p)}${p.conflicts.map(conflict)}${tally(p)}
      ${p.review.effect ? html`<p class="soft">${foreign(p.review.effect)}</p>` : ''}
      ${held ? html`<p class="warn">This node can’t vote right away. ${until(p.ownWait)}</p>` : ''}
      ${overridePolicy ? html`<p class="warn">This vote bypasses your limits, pause and validator.</p>` : ''}
      <p>Approve proposal ${idOf(p.name)} (${titleOf(p)}) from ${author(p)}?</p>`,
    change: () => call('Approve', { name: p.name, overridePolicy, weaken }),
  });
}

const reject = p => confirm({
  title: html`Reject: ${titleOf(p)}`,
  verb: 'Reject',
  style: 'danger',
  body: html`<p class="soft">The other members can still approve proposal ${idOf(p.name)} if
    ${state.status.committee.threshold} of them agree.</p>`,
  change: () => call('RejectProposal', { name: p.name }),
});

const withdraw = p => confirm({
  title: html`Withdraw: ${titleOf(p)}`,
  verb: 'Withdraw',
  style: 'danger',
  body: html`<p class="soft">This will close proposal ${idOf(p.name)}, unless another operator has approved it.</p>`,
  change: () => call('WithdrawProposal', { name: p.name }),
});

function actions(p) {
  if (!isMember() || !may('ACCESS_LEVEL_APPROVE')) return '';

  const override = p.spend && (p.ownVote === 'VOTE_NO' || p.ownObjection !== '');
  const isDue = p.ownVote !== 'VOTE_YES' && !p.review.problem;
  const needsAdmin = override || !(p.spend || p.cancel);
  const mayApprove = may('ACCESS_LEVEL_ADMIN') || !needsAdmin;

  const approveLabel = override ? 'Approve anyway' : 'Review and approve';
  const approveStyle = p.awaitsOperator ? 'main' : '';
  const button = (text, act, style = '') => html`<button class=${style} @click=${act}>${text}…</button>`;
  return html`<div class="row">
    ${isDue && mayApprove ? button(approveLabel, () => approve(p, override), approveStyle) : ''}
    ${p.ownVote === 'VOTE_NO' ? '' : button('Reject', () => reject(p))}
    ${p.author?.name === state.status.self.name ? button('Withdraw', () => withdraw(p)) : ''}</div>
    ${isDue && !mayApprove ? html`<p class="soft">You need a session with admin access to approve this.</p>` : ''}`;
}

function voteBadge(vote) {
  if (vote === 'VOTE_YES') return badge('you approved', 'good');
  if (vote === 'VOTE_NO') return badge('you rejected', 'warn');
  return '';
}

function card(p) {
  const rows = table(p);
  return html`<article class="card ${p.awaitsOperator ? 'yours' : ''}" id="proposal-${idOf(p.name)}">
    <header><div class="head"><h2>${titleOf(p)}</h2>
      ${voteBadge(p.ownVote)}</div>
      ${origin(p)}</header>
    ${summary(p)}
    ${rows ? html`<details><summary>All rows</summary>${rows}</details>` : ''}
    ${p.conflicts.map(conflict)}
    ${p.ownObjection ? html`<p class="warn">This node voted no automatically: ${foreign(p.ownObjection)}.</p>` : ''}
    ${waitsForMember(p) ? html`<p class="soft">This node hasn’t voted yet. ${until(p.ownWait)}</p>` : ''}
    ${tally(p)}${actions(p)}</article>`;
}

const notice = n => html`<article class="card yours">
  <header><div class="head"><h2>Decide what to do about ${who([n.member])}</h2></div></header>
  <p>${foreign(n.text)}</p>
  ${n.steps.map(step => html`<p><span class="soft">${step.text}:</span><br>
    <code class="break">${step.command}</code></p>`)}</article>`;

export const proposals = () => html`<section id="inbox" tabindex="-1" aria-label="Inbox">
  ${state.proposals.length || state.requests.length || notices().length ? outOfDateNote() : ''}
  ${notices().map(notice)}
  ${signingRequests()}
  ${[...inbox(), ...state.proposals.filter(p => !p.awaitsOperator)].map(card)}</section>`;
