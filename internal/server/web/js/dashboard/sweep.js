// Sweeps in progress. A sweep can reserve the whole treasury, so without an explanation it would look like a theft.
import { html } from '../../third_party/lit-html/lit-html.js';
import { btc, capital, short } from '../format.js';
import { state } from './state.js';
import { until } from './parts.js';
import { cancellation, isMined, mayCancel, paymentBadges, proposeCancellation } from './cancel.js';
import { outOfDateNote } from './outofdate.js';

/** Sweeps are the treasury's only payments with a purpose. */
const isSweep = p => p.account === 'treasury' && Boolean(p.purpose);

const cancel = p => proposeCancellation(p, `the ${p.purpose}`, `You rarely need to cancel a sweep. Funds that stay at
  an old key are at risk from former members, and later sweeps will need the operators’ approval.`);

function transaction(p) {
  const mined = p.confirmedTxid || p.nodeConfirmation?.txid;
  const { txid, feeSat } = p.attempts.find(a => a.txid === mined) ?? p.attempts.at(-1);
  return html`<li class="payout">
    <div class="title"><span class="grow"><b>${capital(p.purpose)}</b> ${paymentBadges(p)}</span></div>
    <p>Transaction ${short(txid)}, fee ${btc(feeSat)}. ${p.wait?.endingEvent ? until(p.wait) : ''}</p>
    ${mayCancel(p) ? html`<details><summary>Options</summary>
      <p><button class="link" @click=${() => cancel(p)}>Cancel the sweep…</button></p></details>` : ''}</li>`;
}

export function sweeps() {
  const all = state.balance ? state.payments.filter(isSweep) : [];
  if (!all.length) return '';

  const isMoving = all.some(p => p.state === 'STATE_PENDING' && !cancellation(p) && !isMined(p));
  return html`<section id="sweeps" class="note info-box" aria-labelledby="sweeps-title">
    <h2 id="sweeps-title">${isMoving ? 'A sweep is moving funds to the federation’s own current key' : 'Sweep'}</h2>
    ${outOfDateNote()}
    ${isMoving ? html`<p>This is routine after a membership change or key rotation, or to consolidate UTXOs. Only the
      fee leaves the treasury, and the rest is spendable again once the sweep confirms.</p>`
    : html`<p>A sweep only moves funds between the federation’s own keys. Its funds stay reserved until the outcome is
      final.</p>`}
    <ul>${all.map(transaction)}</ul></section>`;
}
