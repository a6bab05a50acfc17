// Small views shared by several sections. Text from other members is only ever bound as text, inside <bdi>, so it can't
// turn into markup or reorder the words around it.
import { html, svg } from '../../third_party/lit-html/lit-html.js';
import { btc, capital, plural } from '../format.js';
import { showMore, state } from './state.js';

/** Turns "payouts/week 47" into "week 47". */
export const idOf = name => name.slice(name.indexOf('/') + 1);

/** Turns "STATE_PARTLY_PAID" into "partly paid". */
export const enumText = value => (value ?? '').replace(/^[A-Z]+_/, '').replaceAll('_', ' ').toLowerCase();

export const hex = base64 => Array.from(atob(base64), c => c.charCodeAt(0).toString(16).padStart(2, '0')).join('');
export const sum = amounts => amounts.reduce((total, amount) => total + Number(amount), 0);

/** Characters that could render as blank space or overlap other rows. */
const UNSAFE = /[\p{C}\p{Zl}\p{Zp}\p{DI}\u2800\ufffc\u{13441}\u{13442}\u{1d159}]|(?<=^|\p{Zs}|\p{M}{3})\p{M}/v;

/** The exceptions: emoji, and joiners after a letter of a script that spells words with them, such as Persian. */
const NEEDED = /\p{RGI_Emoji}|(?<=[[\p{L}\p{M}]--[\p{scx=Latin}\p{scx=Greek}\p{scx=Cyrillic}]])[\u200c\u200d]/v;

const SPECIAL = new RegExp(`(${NEEDED.source})|${UNSAFE.source}`, 'gv');

const sanitize = text => String(text ?? '').replaceAll('\n', '↵')
  .replace(SPECIAL, (_, needed) => needed ?? '\ufffd')
  .replace(/(?<=\p{Zs}) |(?! )\p{Zs}/gu, '␣');

/** Shows text that came from someone else and may be malicious. */
export const foreign = text => html`<bdi>${sanitize(text)}</bdi>`;
export const quoted = text => html`“${foreign(text)}”`;
export const mono = text => html`<span class="mono break">${text}</span>`;

/** Formats member references like "erin, dave and bob". */
export function who(members) {
  const separatorBefore = i => {
    if (i === 0) return '';
    return i === members.length - 1 ? ' and ' : ', ';
  };
  return members.map((m, i) => html`${separatorBefore(i)}${foreign(m.displayName)}`);
}

/** Shows [term, value] pairs as a description list, skipping falsy pairs. */
export const facts = (...pairs) => html`<dl class="facts">${pairs.filter(Boolean).map(([term, value]) =>
  html`<dt>${term}</dt><dd>${value}</dd>`)}</dl>`;

/** Describes a wait: its subject, the event that will end it, and the members that need to act. */
export function until({ subject, endingEvent, members }) {
  const forWhat = subject ? html`for ${foreign(subject)} ` : '';
  const actors = members.length ? html` (${who(members)})` : '';
  return html`Waiting ${forWhat}until ${foreign(endingEvent)}${actors}.`;
}

/** Makes a long table scrollable. The wrapper is focusable so that it can be scrolled with the keyboard. */
export const scrolling = (label, table) =>
  html`<div class="rows" tabindex="0" role="group" aria-label=${label}>${table}</div>`;

/** Like scrolling, but shows every row, for a table that the operator has to check. */
export const whole = (label, table) =>
  html`<div class="rows whole" tabindex="0" role="group" aria-label=${label}>${table}</div>`;

const receiptNote = r => html`<small>Output ${mono(r.outpoint)}<br>Share of the fee: ${btc(r.feeSat)}</small>`;

/** Lists payees or receipts with their full addresses, because an attacker can match both ends of a shortened one. */
export const payeeTable = (label, payees, restAddress) => whole(label, html`<table class="table">
  <thead><tr><th scope="col">Address</th><th scope="col">BTC</th></tr></thead>
  <tbody>${payees.map(p => html`<tr><th scope="row">${mono(p.address)}${p.outpoint ? receiptNote(p) : ''}</th>
      <td>${btc(p.amountSat, false)}</td></tr>`)}
    ${restAddress ? html`<tr><th scope="row">${mono(restAddress)}</th><td class="warn">the rest</td></tr>` : ''}
  </tbody></table>`);

/** Describes the total of a payout order. */
export function orderAmount({ payees, restAddress }) {
  const rest = html`<b class="warn">all remaining funds</b> to 1 address`;
  if (!payees.length) return rest;
  return html`<b>${btc(sum(payees.map(p => p.amountSat)))}</b>
    to ${plural(payees.length, 'address', 'addresses')}${restAddress ? html`, and ${rest}` : ''}`;
}

/** Returns the rows to show from a list in state.rows. */
export const shownRows = list => state[list].slice(0, state.rows[list]);

/** Returns a "Show more" button if a list in state.rows has more rows. */
export const moreButton = list => state[list]?.length > state.rows[list]
  ? html`<button class="link more" @click=${() => showMore(list)}>Show more</button>` : '';

export const badge = (text, tone = '') => html`<span class="badge ${tone}">${capital(text)}</span>`;

/** Draws amounts as parts of a whole. Each part's key is the CSS class that sets its color. */
export function bar(parts) {
  const total = sum(parts.map(p => p.amount));
  let x = 0;
  const rects = parts.map(p => {
    const width = p.amount / total * 100;
    x += width;
    return svg`<rect class=${p.key} x=${x - width} width=${width} height="8"></rect>`;
  });
  return html`<svg class="bar" viewBox="0 0 100 8" preserveAspectRatio="none" aria-hidden="true">${rects}</svg>`;
}

/** Returns a button that copies text. If the clipboard isn't available, the button says so. */
export function copyButton(label, text) {
  async function copy({ currentTarget: button }) {
    try {
      await navigator.clipboard.writeText(text);
      button.dataset.result = 'copied';
    } catch {
      button.dataset.result = 'clipboard unavailable';
    }
    setTimeout(() => delete button.dataset.result, 2000);
  }

  return html`<button @click=${copy}>${label}</button>`;
}
