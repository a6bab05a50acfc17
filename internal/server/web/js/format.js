// Formatting of amounts, times and counts, shared by both pages.
import { html, svg } from '../third_party/lit-html/lit-html.js';

export const int = n => Number(n).toLocaleString('en');

/** Formats the numbers in an API message like the rest of the page. */
export const groupDigits = text => text.replace(/\b\d{4,}\b/g, int);
export const plural = (n, one, many = one + 's') => `${int(n)} ${Number(n) === 1 ? one : many}`;
export const capital = text => text.charAt(0).toUpperCase() + text.slice(1);

/** Turns an API message into a sentence by capitalizing it and adding a period. */
export const sentence = text => text ? capital(text).replace(/[.]?$/, '.') : '';

/** Formats a time like "27 Dec 2026, 09:15", in the browser's time zone. */
export const dateTime = time => new Date(time).toLocaleString('en-GB', { dateStyle: 'medium', timeStyle: 'short' });

/** Formats satoshis as BTC, grouped like 0.00 000 000. A Number can represent 21 million BTC in satoshis exactly. */
export function btc(sat, unit = true) {
  const digits = Math.abs(Number(sat)).toString().padStart(9, '0');
  const decimals = digits.slice(-8);
  const first = `${sat < 0 ? '−' : ''}${int(digits.slice(0, -8))}.${decimals.slice(0, 2)}`;
  const suffix = unit ? html` <small>BTC</small>` : '';
  return html`<span class="amt">${first}<i>${decimals.slice(2, 5)}</i><i>${decimals.slice(5)}</i>${suffix}</span>`;
}

/** Shortens a hash. Never shorten an address that someone has to check: an attacker can match both ends. */
export const short = (text, head = 10, tail = 6) =>
  html`<span class="mono" title=${text}>${text.slice(0, head)}…${text.slice(-tail)}</span>`;

const MAX_PIPS = 12; // larger committees are drawn as a single bar

/**
 * Draws a pip for each of n members, with a line after the first t. Screen readers skip the drawing, so the text next
 * to it must give the same information.
 */
export function pips(yes, no, n, t) {
  if (n > MAX_PIPS) {
    const part = (kind, from, count) =>
      svg`<rect class=${kind} x=${from / n * 96} y="5" width=${count / n * 96} height="5"></rect>`;
    return html`<svg class="pips" viewBox="0 0 96 15" aria-hidden="true">
      ${part('', 0, n)}${part('yes', 0, yes)}${part('no', n - no, no)}
      <rect class="mark" x=${t / n * 96 - .75} width="1.5" height="15"></rect></svg>`;
  }

  const voteAt = i => {
    if (i < yes) return 'yes';
    return i >= n - no ? 'no' : '';
  };
  const pip = (_, i) => html`${i === t ? html`<span class="mark"></span>` : ''}
    <span class=${voteAt(i)}></span>`;
  return html`<span class="pips" aria-hidden="true">${Array.from({ length: n }, pip)}</span>`;
}

const TICKS = { good: 'M6 10.3l2.7 2.7L14 7.4', bad: 'M7 7l6 6M13 7l-6 6', wait: 'M10 6v4.2l2.6 1.6' };

/** Draws the result of a check: "good", "bad" or "wait". */
export const tick = kind => html`<svg class="tick ${kind}" viewBox="0 0 20 20" aria-hidden="true">
  <circle cx="10" cy="10" r="9.5"></circle><path d=${TICKS[kind]}></path></svg>`;
