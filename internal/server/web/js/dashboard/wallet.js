// The balance, and the controls for pausing this node.
import { html } from '../../third_party/lit-html/lit-html.js';
import { btc, int, plural } from '../format.js';
import { call, may } from '../api.js';
import { isMember, isOffTheLog, isPaused, mayResume, state } from './state.js';
import { bar, foreign, idOf } from './parts.js';
import { confirm } from './dialog.js';
import { isApprovalHeld, titleOf } from './review.js';
import { outOfDateNote } from './outofdate.js';

export const ACCOUNTS = { treasury: 'Treasury', bonds: 'Bonds and their fee reserve', pool: 'Mining pool' };

export function balance() {
  const b = state.balance;
  if (!b) return '';

  // `frostfed wallet balance` uses the same words; see cmd/node/internal/pay/balance.go.
  const missing = plural(b.missingConfirmationCount, 'more confirmation');
  const parts = [
    { key: 'spendable', label: 'Spendable', amount: Number(b.spendableSat) },
    { key: 'immature', label: 'Immature', note: `needs ${missing}`, amount: Number(b.immatureSat) },
    { key: 'reserved', label: 'Reserved', note: 'held by payments in progress', amount: Number(b.reservedSat) },
  ].filter(p => p.amount > 0);
  const others = b.accounts.filter(a => !['treasury', 'pool'].includes(a.account));
  const row = (label, note, amount, style = '') => !Number(amount) ? '' : html`
    <dt class=${style}>${label}${note ? html`<small>${note}</small>` : ''}</dt><dd>${btc(amount, false)}</dd>`;

  return html`<section class="balance" aria-labelledby="balance-title">
    <div class="head"><h2 id="balance-title">${state.pool ? 'Treasury balance' : 'Total balance'}</h2></div>
    ${outOfDateNote()}
    <p class="total">${btc(b.totalSat)}</p>
    ${parts.length ? bar(parts) : ''}
    <dl class="sums">
      ${parts.map(p => row(p.label, p.note, p.amount, `key ${p.key}`))}
      ${row('Sweep', 'moving to the federation’s current key', b.sweepSat, 'within')}
      ${row('Change', 'returns to the treasury', b.changeSat, 'within')}
      ${row('Queued', 'approved, but not in a transaction yet', b.queuedSat)}
      ${others.map(a => row(ACCOUNTS[a.account] ?? a.account, 'not in the total', a.valueSat))}
    </dl></section>`;
}

const unseenPauses = () => !isOffTheLog() ? '' : html`<p class="foot">Pauses travel through the log, so this node
  and the others can’t see each other’s new ones right now. Ask the other operators, and tell them if you pause.</p>`;

function pause() {
  let reason = '';
  confirm({
    title: 'Pause signing?',
    verb: 'Pause',
    usesLog: false,
    change: () => call('Pause', { reason }),
    body: () => html`<p class="soft">While paused, this node won’t sign new spends or requests, or vote for spends,
        even after a restart. It still signs cancellations, bond transactions and pool renewals. The other members can
        still sign if enough of them agree. A signature for an open request may already exist, and transactions that are
        already signed can still confirm.</p>${unseenPauses()}
      ${state.approvedRequestCount ? html`<p class="warn">Pausing drops your approval of
        ${plural(state.approvedRequestCount, 'signing request')}. You’ll be asked again after you resume.</p>` : ''}
      <label>Reason <small>Optional. All members can see it, shortened to 200 bytes.</small>
        <input @input=${e => reason = e.target.value}></label>`,
  });
}

function heldApprovals() {
  const held = state.proposals.filter(isApprovalHeld);
  return !held.length ? '' : html`<div class="note warn-box"><h3>Your earlier approvals can then become votes</h3>
    <ul>${held.map(p => html`<li>Proposal ${idOf(p.name)}: ${titleOf(p)}</li>`)}</ul>
    <p>To take one back, reject it before you resume.</p></div>`;
}

const resume = () => confirm({
  title: 'Resume signing?',
  verb: 'Resume',
  usesLog: false,
  change: () => call('Resume'),
  body: () => html`<p class="soft">This lifts this node’s pause, including for approved payouts and paydays, and for
    spends and requests proposed during it.</p>${heldApprovals()}`,
});

/** Returns the pause or resume button, or null if the session's access level is too low. */
function pauseButton(paused) {
  if (paused) return mayResume() ? html`<button @click=${resume}>Resume signing…</button>` : null;
  return may('ACCESS_LEVEL_APPROVE') ? html`<button @click=${pause}>Pause signing…</button>` : null;
}

function nodeStatus(node) {
  if (node?.failure) return html`<span class="bad">failing</span>`;
  if (node?.synced) return `block ${int(node.height)}`;
  return foreign(node?.progress || 'syncing');
}

export function signing() {
  if (!isMember()) return '';

  const w = state.wallet;
  const paused = isPaused();
  const rate = Number(w?.feeRateSatPerKvb) / 1000;
  const missing = state.status.missingPauseCount;
  const isHeld = paused || (w && w.hold !== 'HOLD_NONE');
  const button = pauseButton(paused);

  return html`<section class="spending" aria-labelledby="spending-title">
    <div class="head"><h2 id="spending-title">Signing</h2></div>
    ${outOfDateNote()}
    <dl class="sums">
      <dt>This node</dt>
      <dd>${isHeld ? html`<span class="warn">${paused ? 'paused' : 'spending on hold'}</span>` : 'not paused'}</dd>
      ${!paused ? '' : html`<dt>Enough members paused</dt>
      <dd>${missing ? html`<span class="warn">not yet: ${missing} more must pause</span>` : 'yes'}</dd>`}
      ${!w ? '' : html`<dt>Fee rate</dt><dd>${rate ? `${rate} sat/vB` : 'not agreed yet'}</dd>
      <dt>Bitcoin node</dt>
      <dd>${nodeStatus(w.node)}</dd>`}
    </dl>${unseenPauses()}
    ${button ? html`<div class="row">${button}</div>` : ''}</section>`;
}
