// Pieces shared by the sections of the miners' page.
import { html } from '../../third_party/lit-html/lit-html.js';
import { btc, plural } from '../format.js';

/** Returns the age in seconds of a statement or a history. */
export const ageOf = dated => Date.now() / 1000 - dated.time;

export function age(dated) {
  const minutes = Math.floor(ageOf(dated) / 60);
  if (minutes < -120) return 'dated in the future according to your clock';
  if (minutes < 0) return 'under 2 hours old'; // miners may date a block that far ahead, and often do on testnet4
  if (minutes < 120) return `${plural(minutes, 'minute')} old`;

  const hours = Math.floor(minutes / 60);
  if (hours < 48) return `${plural(hours, 'hour')} old`;
  return `${plural(Math.floor(hours / 24), 'day')} old`;
}

/** Returns the verified balance in a report from checkAccount. */
export const total = r => r.provisional + r.credited + r.inFlight;

/** Reports whether the history has a later credit or payment. Coinbase payments are never part of the balance. */
export const isStatementBehind = ({ statement, history }) =>
  history?.activity?.some(i => i.height > statement.height && i.amount && !['coinbase', 'orphaned'].includes(i.kind));

export const hasFailed = u => u.balanceTable === 'failed' || u.fallback === 'failed';

/** Shows a warning. kind is 'alarm' or 'notice'. */
export const box = (kind, title, ...lines) =>
  html`<div class="box ${kind}"><h2>${title}</h2>${lines.map(line => html`<p>${line}</p>`)}</div>`;

export const row = (title, meaning, sat, tone = '') =>
  html`<div><dt>${title}<span>${meaning}</span></dt><dd class=${tone}>${btc(sat)}</dd></div>`;

// The statement counts a payday's funds as credited until its first transaction confirms. Showing nothing in flight
// during that time would be misleading.
export const sums = ({ provisional, credited, inFlight }) => html`
  ${row('Provisional', 'Operators can correct it until its payday is approved', provisional)}
  ${row('Credited', 'Not paid yet', credited)}
  ${inFlight ? row('In flight', 'Set aside for a payment', inFlight) : ''}`;
