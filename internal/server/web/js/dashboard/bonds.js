// Each node's deposit or bond, and any funds being returned to their owner.
import { html } from '../../third_party/lit-html/lit-html.js';
import { btc, capital } from '../format.js';
import { state } from './state.js';
import { badge, enumText, foreign, mono, sum } from './parts.js';
import { outOfDateNote } from './outofdate.js';

const bondRow = (b, deposit) => html`<li>
  <span class="grow"><b>${foreign(b.member.displayName)}</b>
    ${badge(enumText(b.stage), b.stage === 'STAGE_MISSING' ? 'act' : '')}
    ${b.depositAddress ? html`<small>Must pay ${btc(deposit, false)} BTC in a single output to
      ${mono(b.depositAddress)}</small>` : ''}</span>
  ${b.outpoint ? btc(b.valueSat) : ''}</li>`;

const returnRow = r => html`<li>
  <span class="grow"><b>${foreign(r.owner)}</b> ${badge('return')}
    <small>${capital(r.reason)}, to ${mono(r.address)}. Waiting until
      <span class="break">${foreign(r.until)}</span>.</small></span>
  ${btc(r.valueSat)}</li>`;

export function bonds() {
  if (!state.bondStatus) return '';
  const { bondSat, entryFeeSat, returns, closed, closingAddress } = state.bondStatus;
  const held = state.bonds.filter(b => !returns.some(r => r.outpoint === b.outpoint)); // a refund is in both lists
  return html`<section class="bonds" aria-labelledby="bonds-title">
    <div class="head"><h2 id="bonds-title">Bonds</h2>${closingAddress ? badge(closed ? 'closed' : 'closing') : ''}</div>
    ${outOfDateNote()}
    <ul class="lines">${held.map(b => bondRow(b, sum([bondSat, entryFeeSat])))}${returns.map(returnRow)}</ul>
  </section>`;
}
