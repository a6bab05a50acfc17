// The balance, receiving addresses, and this member's pause.
import { html, svg } from '../../third_party/lit-html/lit-html.js';
import { btc, int } from '../format.js';
import { call, fundsService, may, newRequestId } from '../api.js';
import { ADDRESS_PREFIX, isMember, isPaused, state } from './state.js';
import { copyButton, foreign, idOf, mono, quoted, sum } from './parts.js';
import { Attempt, closeButton, confirm, show } from './dialog.js';

export const ACCOUNTS = { treasury: 'Treasury', bonds: 'Bonds and their fee reserve', hub: 'Mining pool' };

function bar(parts) {
  const total = sum(parts.map(p => p.amount));
  let x = 0;
  const rects = parts.map(p => {
    const width = p.amount / total * 100;
    x += width;
    return svg`<rect class=${p.key} x=${x - width} width=${width} height="8"></rect>`;
  });
  return html`<svg class="bar" viewBox="0 0 100 8" preserveAspectRatio="none" aria-hidden="true">${rects}</svg>`;
}

export function balance() {
  const b = state.balance;
  if (!b) return '';

  const change = Number(b.changeSat);
  const parts = [
    { key: 'spendable', label: 'Spendable', amount: Number(b.spendableSat) },
    { key: 'immature', label: 'Immature', note: 'needs more confirmations', amount: Number(b.immatureSat) },
    { key: 'change', label: 'Change', note: 'returns with a payment', amount: change },
    { key: 'leaving', label: 'Leaving', note: 'in unconfirmed payments', amount: Number(b.reservedSat) - change },
  ].filter(p => p.amount > 0);
  const others = b.accounts.filter(a => a.account !== 'treasury' && Number(a.valueSat));

  return html`<section class="balance" aria-labelledby="balance-title">
    <div class="head"><h2 id="balance-title">Balance</h2></div>
    <p class="total">${btc(sum(parts.map(p => p.amount)))}</p>
    ${parts.length ? bar(parts) : ''}
    <dl class="sums">
      ${parts.map(p => html`<dt class="key ${p.key}">${p.label}${p.note ? html`<small>${p.note}</small>` : ''}</dt>
        <dd>${btc(p.amount, false)}</dd>`)}
      ${Number(b.queuedSat) ? html`<dt>Queued<small>approved, and not paid yet</small></dt>
        <dd>${btc(-b.queuedSat, false)}</dd>` : ''}
      ${others.map(a => html`<dt>${ACCOUNTS[a.account] ?? a.account}<small>not part of the balance</small></dt>
        <dd>${btc(a.valueSat, false)}</dd>`)}
    </dl></section>`;
}

function newAddress() {
  const attempt = new Attempt();
  const requestId = ADDRESS_PREFIX + newRequestId();
  let label = '';
  let reserved;
  const reserve = async () => {
    reserved = await fundsService.call('CreateReceivingAddress', { receivingAddress: { label }, requestId });
  };

  const result = () => html`
    <p class="address" role="status">${mono(reserved.address)}</p>
    <p class="soft">Before a large payment, have another member confirm that its own
      <code>frostfed wallet address --list</code> lists this address.</p>
    <div class="row">${copyButton('Copy', reserved.address)}${closeButton()}</div>`;
  const form = redraw => html`
    <label>Label <small>Optional. All members can read it, and the ledger shows it with each payment.</small>
      <input autofocus maxlength="128" ?readonly=${attempt.busy || attempt.uncertain}
        @input=${e => label = e.target.value}></label>
    ${attempt.view('Trying again returns the same address.')}
    <div class="row">${closeButton(false)}
      ${attempt.button('Reserve the address', () => attempt.run(redraw, reserve))}</div>`;

  show('New address', redraw => reserved ? result() : form(redraw));
}

export function receive() {
  const a = state.address;
  const mayReserve = may('RIGHT_PROPOSE') && isMember();
  if (!state.balance) return '';
  if (state.wallet.unknownSpends?.length) {
    return html`<section class="receive" aria-labelledby="receive-title">
      <div class="head"><h2 id="receive-title">Receive</h2></div>
      <p class="bad">Don’t pay this federation until the operators resume. Its keys may be stolen.</p></section>`;
  }
  if (!a && !mayReserve) return '';

  return html`<section class="receive" aria-labelledby="receive-title">
    <div class="head"><h2 id="receive-title">Receive</h2></div>
    ${a ? html`<p class="address">${mono(a.address)}</p>
      <p class="foot">Address ${idOf(a.name)}${a.label ? html`, labelled ${quoted(a.label)}` : ''}. Not paid yet.</p>`
    : html`<p class="soft">Reserve a new address for each payment.</p>`}
    <div class="row">${a ? copyButton('Copy', a.address) : ''}
      ${mayReserve ? html`<button @click=${newAddress}>New address…</button>` : ''}</div></section>`;
}

function pause() {
  let reason = '';
  confirm({
    title: 'Pause signing?',
    verb: 'Pause',
    change: () => call('Pause', { reason }),
    body: html`<p class="soft">This member then signs no payment and no request, and votes for no spend, also after a
        restart. The other members can still sign if enough of them agree. Signed transactions can still confirm.</p>
      <label>Reason <small>Optional. All members can read it.</small>
        <input maxlength="200" @input=${e => reason = e.target.value}></label>`,
  });
}

const resume = () => confirm({
  title: 'Resume signing?',
  verb: 'Resume',
  change: () => call('Resume'),
  body: html`<p class="soft">This member then signs and votes again, also for the spends and requests that were
    proposed during the pause.</p>`,
});

/** Returns the button that begins or ends a pause, or null if the session lacks the right for that. */
function pauseButton(paused) {
  if (paused) return may('RIGHT_ADMIN') ? html`<button @click=${resume}>Resume signing…</button>` : null;
  return may('RIGHT_APPROVE') ? html`<button @click=${pause}>Pause signing…</button>` : null;
}

function nodeStatus(node) {
  if (node?.failure) return html`<span class="bad">fails</span>`;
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
    <dl class="sums">
      <dt>This member</dt>
      <dd>${isHeld ? html`<span class="warn">${paused ? 'paused' : 'holds back spends'}</span>` : 'signs'}</dd>
      ${!paused ? '' : html`<dt>Stop of all keys</dt>
      <dd>${missing ? html`<span class="warn">pending: ${missing} more must pause</span>` : 'in force'}</dd>`}
      ${!w ? '' : html`<dt>Fee rate</dt><dd>${rate ? `${rate} sat/vB` : 'not agreed yet'}</dd>
      <dt>Bitcoin node</dt>
      <dd>${nodeStatus(w.node)}</dd>`}
    </dl>
    ${button ? html`<div class="row">${button}</div>` : ''}</section>`;
}
