// Canceling payouts, sweeps and paydays. The status labels match cmd/node/internal/pay/cancel.go.
import { html } from '../../third_party/lit-html/lit-html.js';
import { call, may } from '../api.js';
import { isMember, state } from './state.js';
import { badge, enumText } from './parts.js';
import { confirm } from './dialog.js';

const CANCELLATIONS = {
  CANCELLATION_PENDING: ['being canceled, but may still be paid', 'warn'],
  CANCELLATION_SUCCEEDED: ['original ruled out, final after 100 blocks', 'good'],
  CANCELLATION_FAILED: ['canceled too late', 'bad'],
  CANCELLATION_PARTIAL: ['canceled in time for only some rows', 'warn'],
};

const NODE_BADGES = {
  STATE_CONFIRMED: ['confirmed by your Bitcoin node', 'good'],
  STATE_REPLACED: ['replaced, according to your Bitcoin node', 'warn'],
  STATE_CONFLICTED: ['conflicted, according to your Bitcoin node', 'bad'],
  STATE_UNKNOWN: ['can’t tell whether it has confirmed', 'warn'],
  STATE_REORGANIZED: ['your Bitcoin node has replaced its block', 'warn'],
};

/** Whether our Bitcoin node has a block that decides a payout, part or payment, which the log hasn't recorded. */
export const isMined = p => Boolean(p.nodeConfirmation?.txid);

/** Returns a badge for what our Bitcoin node knows beyond the log, or ''. */
export function nodeBadge(p) {
  const found = NODE_BADGES[p.nodeConfirmation?.state];
  return found ? badge(...found) : '';
}

/** Returns the cancellation badge for a payout or payment, or '' if there's no cancellation. */
export function cancellation(p) {
  if (p.cancellation === 'CANCELLATION_PENDING' && isMined(p)) return badge('cancellation approved');
  return p.cancellation in CANCELLATIONS ? badge(...CANCELLATIONS[p.cancellation]) : '';
}

export const isReplaced = p => p.cancellation === 'CANCELLATION_SUCCEEDED';

export function paymentBadges(p) {
  const recorded = isReplaced(p) ? badge('replaced') : badge(enumText(p.state), 'act');
  return html`${isMined(p) ? '' : recorded} ${nodeBadge(p)} ${cancellation(p)}`;
}

export function mayCancel(p) {
  const isProposed = state.proposals.some(open => open.cancel?.target === p.name);
  const isPaid = p.nodeConfirmation?.state === 'STATE_CONFIRMED';
  return may('ACCESS_LEVEL_APPROVE') && isMember() && !cancellation(p) && !isProposed && !isPaid;
}

export const proposeCancellation = (p, subject, warning) => confirm({
  title: html`Cancel ${subject}?`,
  verb: 'Propose cancellation',
  style: 'danger',
  body: html`<p class="soft">${state.status.committee.threshold} members must approve. ${warning}</p>`,
  change: () => call('Approve', { proposal: { cancel: { target: p.name } } }),
});
