// Notices about members, and open proposals. Proposals waiting for the operator come first.
import { html } from '../../third_party/lit-html/lit-html.js';
import { btc, dateTime, pips, plural, sentence } from '../format.js';
import { CallError, call, isFromSession, listAll, may, plain } from '../api.js';
import { isMember, state } from './state.js';
import { badge, enumText, foreign, idOf, mono, scrolling, until, who } from './parts.js';
import { decide, obstacleNote, updateDialog } from './dialog.js';
import { isApprovalHeld, summary, table, titleOf, warningConcerns } from './review.js';
import { loadTarget, targetView } from './cancel.js';
import { answersButton, signingRequests } from './signing.js';
import { compareList } from './newpayout.js';
import { outOfDateNote } from './outofdate.js';

export const inbox = () => state.proposals.filter(p => p.awaitsOperator);
export const notices = () => state.status.notices.filter(n => n.due);

export const hasOwnApproval = p => p.ownVote === 'VOTE_YES' || isApprovalHeld(p);

/** Says how this node voted on a rival, to follow its name in a heading. */
function ownPart(name) {
  const rival = state.proposals.find(p => p.name === name);
  if (!rival) return '';
  if (hasOwnApproval(rival)) return ', which you approved';
  return rival.ownVote === 'VOTE_NO' ? ', which this node voted against' : '';
}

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
    <h3>Differs from ${other}${c.otherAuthor ? html` by ${who([c.otherAuthor])}` : ''}${ownPart(c.other)}</h3>
    <p>${foreign(sentence(c.description))} A payout ID is paid at most once.</p>
    ${rows.length ? scrolling(`Differences from ${other}`, html`<table class="table stacked">
      <thead><tr><th scope="col">Address</th><th scope="col">This list (BTC)</th><th scope="col">Other list</th></tr>
      </thead><tbody>${rows.map(row)}</tbody></table>`) : ''}
    ${rows.length && more ? html`<p>And ${plural(more, 'more row')}.</p>` : ''}</div>`;
}

const author = p => p.author ? who([p.author]) : `the ${p.module} module`;
const origin = p => html`<p class="soft">Proposal ${idOf(p.name)} by ${author(p)}${p.expireTime
    ? `, open until ${dateTime(p.expireTime)}` : ''}</p>`;

/** Lists with the same payout ID can have the same title, so theirs include the proposal's number. */
const heading = p => html`${titleOf(p)}${p.conflicts.length ? ` (proposal ${idOf(p.name)})` : ''}`;

export function tally(p) {
  const { threshold, members } = state.status.committee;
  const yes = p.yesVoters;
  const no = p.noVoters;
  const isDecisive = isMember() && p.state === 'STATE_OPEN' && !['VOTE_YES', 'VOTE_NO'].includes(p.ownVote) &&
    yes.length + 1 === threshold;
  return html`<p>${pips(yes.length, no.length, members.length, threshold)}
    ${yes.length} of ${threshold} approvals${yes.length ? html`: ${who(yes)}` : ''}.
    ${no.length ? html`${who(no)} voted no.` : ''}
    ${isDecisive ? html`<b>Yours is the deciding vote.</b>` : ''}</p>`;
}

/** Whether this node's vote is waiting for something other than the operator. */
const waitsForMember = p => p.ownWait && p.ownWait.reason !== 'REASON_OPERATOR';

export const heldNote = (wait, isApproving = true) => html`<p class="warn">This node can’t vote right away.
  ${until(wait)} ${isApproving ? 'It will keep your approval, and can then vote without asking you again.' : ''}</p>`;

/** Says why a proposal ended, where the name of its state doesn't. */
const ENDINGS = {
  STATE_REFUSED: 'Too many members voted no.',
  STATE_ORPHANED: 'Its author left the committee. Propose it again if it’s still needed.',
  STATE_UNKNOWN: 'This node missed the outcome. Ask another member.',
  STATE_LAPSED: 'Its committee has ended. Propose it again if it’s still needed.',
};

/** Gives the reasons that this node knows. The log doesn't say why another member voted no, or whether a person did. */
export const reasons = p => html`${ENDINGS[p.state]} ${foreign(sentence(plain(p.failure)))}
  ${p.ownObjection ? html`This node voted no automatically: ${foreign(plain(p.ownObjection))}.` : ''}`;

/** Returns a note if a proposal has ended. */
export function endedNote(p) {
  if (p.state === 'STATE_OPEN') return;
  return obstacleNote(`Proposal ${idOf(p.name)} has ended as “${enumText(p.state)}”`, reasons(p));
}

/** Loads the open proposals that have this node's approval for a payout ID, other than the named one. */
export async function loadApprovedRivals(payoutId, name, conflicts) {
  if (!conflicts.length) return [];

  // Any member can fill the list of conflicts with its own proposals, so look at all of them.
  const open = await listAll('ListProposals', 'proposals', { filter: 'state = STATE_OPEN' });
  const hasSameRows = p => conflicts.some(c => c.other === p.name && !c.rowCount);
  return open.filter(p => p.createPayout?.payoutId === payoutId && p.name !== name && hasOwnApproval(p) &&
    !hasSameRows(p));
}

/** Explains what the node does with a rival when it approves another list. */
export const retractionNote = rival => html`<div class="note warn-box">
  <h3>This takes back your approval of proposal ${idOf(rival.name)}</h3>
  <p>That’s a different list with the same payout ID. It will be withdrawn if it’s yours and no other operator has
    approved it. Otherwise you’ll reject it, but the others can still pass it, so ask them to reject it too.</p></div>`;

/** Offers to reject the overlapping lists that this node approved. chosen is the set of those that are ticked. */
export const takeBackOffers = (overlap, chosen) => overlap?.approvedProposals.map(name => html`<label class="choice">
  <input type="checkbox" .checked=${chosen.has(name)}
    @change=${e => { chosen[e.target.checked ? 'add' : 'delete'](name); updateDialog(); }}>
  This list replaces proposal ${idOf(name)}, so reject that one and take back my approval</label>`);

/** Rejects the chosen lists. It comes before the vote, which must not be cast if it's too late to stop one of them. */
export async function takeBack(chosen) {
  for (const name of chosen) {
    const p = await call('GetProposal', { name });
    const { state: outcome } = p.state === 'STATE_OPEN' ? await call('RejectProposal', { name }) : p;
    if (outcome !== 'STATE_APPROVED') continue;

    throw new CallError({
      message: `proposal ${idOf(name)} was already approved, so you haven’t voted for this list`,
      hint: 'close this dialog, and check who that payout pays',
    });
  }
}

/** Lists what an operator must see before approving. There's one key per member, so none can keep adding more. */
export const concernsOf = ({ conflicts, noVoters = [], warnings = [], rivals }) => [
  ...conflicts.map(c => ({
    key: `rival ${c.otherAuthor?.name}`,
    text: html`${c.otherAuthor ? who([c.otherAuthor]) : 'Someone'} proposed a different list with this payout ID.`,
  })),
  ...noVoters.map(m => ({ key: `no ${m.name}`, text: html`${who([m])} voted no.` })),
  ...rivals.map(p => ({ key: p.name, text: `You approved proposal ${idOf(p.name)}, which this would take back.` })),
  ...warningConcerns(warnings),
];

/** Opens a dialog that follows a proposal. offer gets its latest version, and the rivals that this node approved. */
function decideOn(listed, action, offer) {
  async function load(previous) {
    const p = await call('GetProposal', { name: listed.name });
    const rivals = await loadApprovedRivals(p.createPayout?.payoutId, p.name, p.conflicts);
    const target = p.cancel && await loadTarget(p.cancel.target);
    const review = p.state === 'STATE_OPEN' ? p.review : (previous?.p ?? listed).review; // the node may drop the rows
    return { p: { ...p, review }, rivals, target };
  }

  // The dialog opens scrolled to its buttons, so the rows go first, where they can't hide the rest.
  function describe({ p, rivals, target }) {
    const { body, obstacle, ...rest } = offer(p, rivals);
    const ended = endedNote(p);
    return {
      ...rest,
      body: html`${origin(p)}${table(p)}${targetView(target)}${summary(p)}${p.conflicts.map(conflict)}${tally(p)}
        ${ended || obstacle ? '' : body}`,
      obstacle: ended ?? obstacle,
    };
  }

  // An approval has to wait for anything that the list of proposals leaves out.
  const mustLoad = action === 'Approve' && (listed.conflicts.length > 0 || Boolean(listed.cancel));
  const subject = mustLoad ? undefined : { p: listed, rivals: [] };
  decide({ title: html`${action}: ${heading(listed)}`, subject, load, describe });
}

/** Whether only an override can make this node vote for a spend. */
export const needsOverride = p => p.spend &&
  (p.ownVote === 'VOTE_NO' || p.ownObjection !== '' || p.ownWait?.reason === 'REASON_OVERRIDE');

/** Whether approving a proposal again wouldn't change anything. */
const isApproved = p => p.ownVote === 'VOTE_YES' || (isApprovalHeld(p) && !needsOverride(p));

function approvalObstacle(p, overridePolicy) {
  if (isApproved(p)) return obstacleNote('You already approved this');
  if (p.review.problem) return obstacleNote('You can’t approve this here');
  if (needsOverride(p) && !overridePolicy) {
    return obstacleNote('This now needs an override', 'Use “Approve anyway” on the proposal’s card.');
  }
}

const approve = (listed, overridePolicy, replaced = new Set()) => decideOn(listed, 'Approve', (p, rivals) => {
  const held = p.spend && !overridePolicy && waitsForMember(p);
  const weaken = !overridePolicy && Boolean(p.preview?.weakens);

  let verb = 'Approve';
  if (overridePolicy) verb = 'Override and approve';
  if (weaken) verb = 'Weaken and approve';

  const concerns = concernsOf({ ...p, warnings: p.preview?.warnings, rivals });
  if (weaken) concerns.push({ key: 'weakens', text: 'This would now weaken the federation.' });

  return {
    verb,
    style: overridePolicy || weaken ? 'danger' : 'main',
    body: html`${rivals.map(retractionNote)}${takeBackOffers(p.overlap, replaced)}
      ${p.review.effect ? html`<p class="soft">${foreign(p.review.effect)}</p>` : ''}
      ${held ? heldNote(p.ownWait) : ''}
      ${overridePolicy ? html`<p class="warn">This vote bypasses your limits, pause and validator.</p>` : ''}
      <p>Approve proposal ${idOf(p.name)} (${titleOf(p)}) from ${author(p)}?</p>`,
    obstacle: approvalObstacle(p, overridePolicy),
    concerns,
    async change() {
      await takeBack(replaced);
      await call('Approve', { name: p.name, kind: p.kind, overridePolicy, weaken });
    },
  };
});

const reject = listed => decideOn(listed, 'Reject', p => ({
  verb: 'Reject',
  style: 'danger',
  body: html`<p class="soft">The other members can still approve proposal ${idOf(p.name)} if
    ${state.status.committee.threshold} of them agree.</p>`,
  change: () => call('RejectProposal', { name: p.name }),
}));

const withdraw = listed => decideOn(listed, 'Withdraw', p => ({
  verb: 'Withdraw',
  style: 'danger',
  body: html`<p class="soft">This will close proposal ${idOf(p.name)}, unless another operator has approved it.</p>`,
  change: () => call('WithdrawProposal', { name: p.name }),
}));

function actions(p) {
  if (!isMember()) return '';

  const button = (text, act, style = '') => html`<button class=${style} @click=${act}>${text}…</button>`;
  const withdrawButton = p.othersApproved ? '' : button('Withdraw', () => withdraw(p));
  if (!may('ACCESS_LEVEL_APPROVE')) {
    return isFromSession(p) && !p.operatorApproved ? html`<div class="row">${withdrawButton}</div>` : '';
  }

  const override = needsOverride(p);
  const isDue = !isApproved(p) && !p.review.problem;
  const needsAdmin = override || !(p.spend || p.cancel);
  const mayApprove = may('ACCESS_LEVEL_ADMIN') || !needsAdmin;

  // The payout form compares lists. It can't enter a context, so a list with one would never match.
  const { payoutId, order } = p.createPayout ?? {};
  const compare = () => compareList(payoutId, order.batch);

  const approveLabel = override ? 'Approve anyway' : 'Review and approve';
  const approveStyle = p.awaitsOperator ? 'main' : '';
  return html`<div class="row">
    ${isDue && mayApprove ? button(approveLabel, () => approve(p, override), approveStyle) : ''}
    ${isDue && order && !order.context ? button('Compare with my list', compare) : ''}
    ${p.ownVote === 'VOTE_NO' ? '' : button('Reject', () => reject(p))}
    ${p.author?.name === state.status.self.name ? withdrawButton : ''}</div>
    ${isDue && !mayApprove ? html`<p class="soft">You need a session with admin access to approve this.</p>` : ''}`;
}

function voteBadge(p) {
  if (p.ownVote === 'VOTE_YES') return badge(p.operatorApproved ? 'you approved' : 'this node voted yes', 'good');
  if (p.ownVote === 'VOTE_NO') return badge('this node voted no', 'warn');
  return isApprovalHeld(p) ? badge('you approved, vote on hold', 'act') : '';
}

function card(p) {
  const rows = table(p);
  return html`<article class="card ${p.awaitsOperator ? 'yours' : ''}" id="proposal-${idOf(p.name)}">
    <header><div class="head"><h2>${heading(p)}</h2>
      ${voteBadge(p)}</div>
      ${origin(p)}</header>
    ${summary(p)}
    ${rows ? html`<details><summary>All rows</summary>${rows}</details>` : ''}
    ${p.conflicts.map(conflict)}
    ${p.ownObjection ? html`<p class="warn">${reasons(p)}</p>` : ''}
    ${waitsForMember(p) ? html`<p class="soft">This node hasn’t voted yet. ${until(p.ownWait)}</p>` : ''}
    ${isApprovalHeld(p) ? html`<p>Your approval can become a vote without asking you again. To take it back, reject
      the proposal.</p>` : ''}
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
  ${[...inbox(), ...state.proposals.filter(p => !p.awaitsOperator)].map(card)}${answersButton()}</section>`;
