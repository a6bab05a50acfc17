// The mining pool: what it owes, when it pays next, and its recent rewards and paydays.
import { html } from '../../third_party/lit-html/lit-html.js';
import { btc, capital, dateTime, groupDigits, int, plural, sentence } from '../format.js';
import { fundsService, may } from '../api.js';
import { isPaused, state } from './state.js';
import {
  badge, bar, copyButton, enumText, foreign, idOf, mono, moreButton, scrolling, sum, until, who,
} from './parts.js';
import { confirm } from './dialog.js';
import { cancellation, mayCancel, nodeBadge } from './cancel.js';
import { withCode } from './health.js';
import { cancelButton } from './payouts.js';
import { mayBeOutOfDate, noneKnown, outOfDateNote } from './outofdate.js';

const COINBASE_MATURITY = 100;
const UNDECIDED_GUIDE = 'https://github.com/frostfed/frostfed/blob/main/docs/operations/pools.md' +
  '#if-a-reward-stays-undecided';

const TONES = {
  STATE_UNDECIDED: 'warn',
  STATE_PROPOSED: 'act',
  STATE_PAYING: 'act',
  STATE_PARTLY_PAID: 'warn',
  STATE_PAID: 'good',
  STATE_ORPHANED: 'bad',
  STATE_SPENT_ELSEWHERE: 'bad',
};
const stateBadge = item => badge(enumText(item.state), TONES[item.state]);

/** Explains a reward's state like `frostfed pool rewards --help`. */
const REWARD_NOTES = {
  STATE_CREDITED: 'Its payday didn’t go through, so it’s waiting for another.',
  STATE_PARTLY_PAID: 'A spending limit held back some of its balances, which are waiting for a later payday.',
  STATE_ORPHANED: 'A reorganization removed this block, so its reward is lost.',
  STATE_SPENT_ELSEWHERE: 'A transaction that the members don’t recognize spent it, as in a theft or a rescue.',
};

const isUndecided = reward => reward.state === 'STATE_UNDECIDED';
const isDisputed = reward => reward.state === 'STATE_PROVISIONAL' && reward.reports.length > 0;

const firstPayment = payday => state.payments.find(payment => payment.name === payday.payment);

/** Reports whether a payday's cancellation is approved but unconfirmed, so that the payday may still confirm. */
const isBeingCanceled = payday => firstPayment(payday)?.cancellation === 'CANCELLATION_PENDING';

/** Returns the height at which a payday can first spend a reward. An imported reward has no block hash. */
const maturesAt = reward => reward.blockHash ? reward.height + COINBASE_MATURITY - 1 : reward.height;

function owed(pool) {
  // `frostfed pool status` uses the same words.
  const parts = [
    { key: 'undecided', label: 'Undecided', amount: Number(pool.undecidedSat) },
    { key: 'immature', label: 'Provisional', amount: Number(pool.provisionalSat) },
    { key: 'spendable', label: 'Credited', amount: Number(pool.creditedSat) },
    { key: 'reserved', label: 'In flight', amount: Number(pool.inFlightSat) },
  ].filter(p => p.amount > 0);
  const breakdown = html`${bar(parts)}<dl class="sums">${parts.map(p =>
    html`<dt class="key ${p.key}">${p.label}</dt><dd>${btc(p.amount, false)}</dd>`)}</dl>`;

  const none = noneKnown('unpaid rewards', 'There are no unpaid rewards.');
  return html`<div><h3>Owed to miners</h3>
    <p class="total">${btc(sum(parts.map(p => p.amount)))}</p>
    ${parts.length ? breakdown : html`<p class="soft">${none}</p>`}</div>`;
}

const outlook = (text, note, tone = '') => html`<p class="outlook ${tone}">${text}</p><p class="soft">${note}</p>`;

const PAYDAY_TONES = { STATE_DUE: 'act', STATE_HELD: 'bad', STATE_OVERDUE: 'bad' };

/** States that still matter if the node is out of date. */
const BAD_NEWS = ['STATE_HELD', 'STATE_OVERDUE', 'STATE_UNKNOWN'];

function nextPayday(pool) {
  const { state: timing, summary, explanation } = pool.nextPayday;
  if (mayBeOutOfDate() && !BAD_NEWS.includes(timing)) return outlook('Unknown', 'This node may have missed blocks.');

  const id = pool.paydayProposal && idOf(pool.paydayProposal);
  const note = html`${explanation ? withCode(groupDigits(explanation)) : ''}
    ${id ? html`See <a href="#proposal-${id}">proposal ${id}</a>.` : ''}`;
  return outlook(capital(groupDigits(summary)), note, PAYDAY_TONES[timing]);
}

function fallbacks(pool) {
  const waitFor = reason => state.status.waits.find(w => w.reason === reason);
  const failure = waitFor('REASON_PUBLISHING_FAILED');
  if (failure) return outlook('Not published', until(failure), 'bad');

  // A node that isn't keeping up with the log doesn't know about the latest UTXOs.
  if (mayBeOutOfDate()) return outlook('Unknown', 'This node may have missed newer UTXOs.');
  if (!pool.fallbacksCurrent) return outlook('Updating', 'This node hasn’t published the latest ones yet.', 'warn');
  if (Number(pool.undecidedSat)) return outlook('Up to date', 'They don’t cover undecided rewards.');
  return outlook('Up to date', `A watchtower can broadcast them if the members disappear. Small amounts, and rewards
    that were divided late, may not have one.`, 'good');
}

function address(pool) {
  if (pool.addressWarning) return html`<p class="note bad-box">${foreign(sentence(pool.addressWarning))}</p>`;
  if (pool.noAddress) {
    const { description, hint } = pool.noAddress;
    return html`<p class="note warn-box">${sentence(description)} ${withCode(hint)}</p>`;
  }
  return html`<div class="row"><p class="address grow">${mono(pool.address)}</p>
    ${copyButton('Copy', pool.address)}</div>
    ${pool.closing ? html`<p class="foot">The pool is closed, so stop mining to this address. The payout threshold is
      now lower.</p>` : ''}`;
}

/** Uses the pool's total, because a cancellation's fee leaves a reward with less than its coinbase paid. */
function undecidedNote(pool, undecided) {
  if (!undecided.length) return '';
  const subject = undecided.length === 1 ? 'A reward is' : `${int(undecided.length)} rewards are`;
  const unless = pool.recentPaydays.some(isBeingCanceled) ? ', unless a payday that’s being canceled confirms' : '';
  return html`<div class="note warn-box"><h3>${subject} undecided</h3>
    <p>Paydays can’t pay ${btc(pool.undecidedSat)} until a quorum agrees on how to divide it${unless}. To see what’s
      missing, run <code>frostfed pool rewards ${undecided[0].height}</code></p>
    <p><a href=${UNDECIDED_GUIDE} target="_blank">What to do if a reward stays undecided</a></p></div>`;
}

function disputeNote(disputed) {
  if (!disputed.length) return '';
  const subject = disputed.length === 1 ? 'A reward is' : `${int(disputed.length)} rewards are`;
  return html`<div class="note warn-box"><h3>${subject} disputed</h3>
    <p>An operator is voting to correct how ${btc(sum(disputed.map(r => r.valueSat)))} is divided. Unless enough members
      object, a payday will make the current division final. To review the correction, run
      <code>frostfed pool rewards ${disputed[0].height}</code></p></div>`;
}

function redistribution({ noAddressSat = 0, belowMinimumSat = 0 } = {}) {
  const line = (sat, from) => Number(sat) ? html`<p>${btc(sat)} from ${from} went to the other miners.</p>` : '';
  return html`${line(noAddressSat, 'logins without a valid address')}
    ${line(belowMinimumSat, 'miners below the minimum credit')}`;
}

const withdrawVote = r => confirm({
  title: `Withdraw your vote on block ${int(r.height)}`,
  verb: 'Withdraw vote',
  style: 'danger',
  body: () => html`<p>This node may then support another division of the reward, or approve a payday that makes the
    current one final. To vote again, run <code>frostfed pool correct</code>.</p>`,
  change: () => fundsService.call('WithdrawCorrection', { name: r.name }),
});

/** Shows who supports which balance table. Until a reward's first table, a report may come from a pool node. */
function votes(r) {
  const tables = Map.groupBy(r.reports.filter(v => v.problem === 'PROBLEM_NONE'), v => v.balanceTableId);
  const button = html`<button class="link" @click=${() => withdrawVote(r)}>Withdraw vote…</button>`;
  const line = ([id, reports]) =>
    html`<p>For ${id ? `table ${id.slice(0, 12)}` : 'removing the table'}: ${who(reports.map(v => v.member))}.</p>`;
  return html`${[...tables].map(line)}
    ${r.ownCorrection ? html`<p>Your vote to correct it stands. ${may('ACCESS_LEVEL_ADMIN') ? button : ''}</p>` : ''}`;
}

function reward(r) {
  const blocksLeft = maturesAt(r) - state.balance.height;
  const isMaturing = r.state === 'STATE_PROVISIONAL' && blocksLeft > 0 && !mayBeOutOfDate();
  return html`<li class="payout">
    <div class="title"><span class="grow"><b>Block ${int(r.height)}</b> ${stateBadge(r)}</span>${btc(r.valueSat)}</div>
    ${(isUndecided(r) || isDisputed(r)) && r.ownProblem ? html`<p>On this node: ${foreign(r.ownProblem)}</p>` : ''}
    ${isUndecided(r) && r.revision ? html`<p>Its balance table was removed, or its payday was canceled.</p>` : ''}
    ${isDisputed(r) ? html`<p class="warn">Disputed by
      ${foreign(r.reports.map(report => report.member.displayName).join(', '))}.</p>` : ''}${votes(r)}
    ${isMaturing ? html`<p>Matures in ${plural(blocksLeft, 'block')}.</p>` : ''}
    ${r.state in REWARD_NOTES ? html`<p>${REWARD_NOTES[r.state]}</p>` : ''}
    ${r.state === 'STATE_ORPHANED' ? '' : redistribution(r.redistribution)}</li>`;
}

function rewards(newestFirst) {
  if (!newestFirst.length) return html`<p class="none">${noneKnown('recent rewards', 'No recent rewards.')}</p>`;

  // Newer rewards mustn't push an undecided or disputed one off the list.
  const rows = state.rows.rewards;
  const unsettled = newestFirst.filter(r => isUndecided(r) || isDisputed(r)).slice(0, rows);
  const shown = newestFirst.filter((r, i) => i < rows || unsettled.includes(r));
  return html`<ul>${shown.map(reward)}</ul>${shown.length < newestFirst.length ? moreButton('rewards') : ''}`;
}

function paydayWait(wait, isCanceling) {
  const isForReplacement = isCanceling && wait.reason === 'REASON_UNCONFIRMED';
  return isForReplacement ? html`The replacement is waiting until ${foreign(wait.endingEvent)}.` : until(wait);
}

/** A payday has the number of its proposal. */
function payday(p) {
  const first = firstPayment(p);
  const isPaying = p.state === 'STATE_PAYING';
  const isCanceling = isBeingCanceled(p);
  const isStuck = ['STATE_BROKEN', 'STATE_ORPHANED', 'STATE_CONFLICTED'].includes(first?.state);
  const replacement = first?.attempts.find(attempt => attempt.txid === first.confirmedTxid);
  const whyCanceled = isStuck ? 'Another transaction spent its funds.' : html`The operators canceled it.
    ${replacement ? html`That took ${btc(replacement.feeSat)} in fees from the miners’ funds.` : ''}`;
  const batches = mayBeOutOfDate() ? 'the miners may have been paid since' : 'the payments to miners haven’t finished';
  const amount = btc(p.amountSat);
  const fees = p.state === 'STATE_PAID' ? html`${btc(p.feeSat)} in fees` : 'fees';
  const txids = html`<ul>${p.txids.map(txid => html`<li>${mono(txid)}</li>`)}</ul>`;

  return html`<li class="payout">
    <div class="title"><span class="grow"><b>Payday ${idOf(p.proposal)}: ${plural(p.payeeCount, 'miner')}</b>
      ${isCanceling ? '' : stateBadge(p)} ${isStuck ? badge(enumText(first.state), 'warn') : ''}
      ${first ? html`${nodeBadge(first)} ${cancellation(first)}` : ''}</span>
      ${p.state === 'STATE_CANCELED' ? html`<s class="soft">${amount}</s>` : amount}</div>
    <p>${p.blockTime ? `${dateTime(p.blockTime)}.` : ''}
      Proposal ${idOf(p.proposal)}${p.height ? `, started in block ${int(p.height)}` : ''}.
      ${p.state === 'STATE_CANCELED' ? whyCanceled : html`The amount includes ${fees}.`}
      ${isPaying && p.height ? `Its first transaction has confirmed, and ${batches}.` : ''}
      ${first?.wait?.endingEvent ? paydayWait(first.wait, isCanceling) : ''}</p>
    ${p.txids.length ? html`<details><summary>${plural(p.txids.length, 'transaction')}</summary>
      ${scrolling(`Transactions of payday ${idOf(p.proposal)}`, txids)}</details>` : ''}
    ${isPaying && first && mayCancel(first) ? html`<p>${cancelButton(first)}</p>` : ''}</li>`;
}

function paydays(pool) {
  const shown = pool.recentPaydays;
  const paid = shown.filter(p => p.state === 'STATE_PAID');
  const none = noneKnown('recent paydays', 'No recent paydays.');
  return html`${shown.length ? html`<ul>${shown.map(payday)}</ul>` : html`<p class="none">${none}</p>`}
    ${paid.length > 1 ? html`<p class="foot">These ${paid.length} paid paydays total
      ${btc(sum(paid.map(p => p.amountSat)))}, including ${btc(sum(paid.map(p => p.feeSat)))} in fees. This list
      stops at ten paydays. The <a href="#ledger">ledger</a> has them all, and the fees of cancellations and
      renewals.</p>` : ''}
    ${pool.history ? '' : html`<p class="foot">This node’s payment history is unavailable, so finished paydays and paid
      rewards aren’t listed. This doesn’t affect any balances.</p>`}`;
}

export function miningPool() {
  const { pool } = state;
  if (!pool) return '';

  const newestFirst = state.rewards.toSorted((a, b) => b.height - a.height);
  return html`<section id="pool" aria-labelledby="pool-title">
    <div class="head"><h2 id="pool-title">Mining pool ${pool.closing ? badge('closed', 'warn') : ''}</h2></div>
    ${outOfDateNote()}
    ${undecidedNote(pool, newestFirst.filter(isUndecided))}
    ${disputeNote(newestFirst.filter(isDisputed))}
    <div class="card summary">
      ${owed(pool)}
      <div><h3>Next payday</h3>${nextPayday(pool)}
        ${isPaused() ? html`<p class="warn">This node is paused, so it won’t take part.</p>` : ''}
        <h3>Fallback payouts</h3>${fallbacks(pool)}</div>
      <div class="wide"><h3>Coinbase address</h3>${address(pool)}</div>
    </div>
    <h3 class="list-title">Recent rewards</h3>${rewards(newestFirst)}
    <h3 class="list-title">Recent paydays</h3>${paydays(pool)}</section>`;
}
