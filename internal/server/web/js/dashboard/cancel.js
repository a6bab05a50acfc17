// Canceling payouts, sweeps and paydays. The status labels match cmd/node/internal/pay/cancel.go.
import { html } from '../../third_party/lit-html/lit-html.js';
import { btc, plural } from '../format.js';
import { call, fundsService, may } from '../api.js';
import { isMember, state } from './state.js';
import { badge, enumText, facts, foreign, mono, orderAmount, payeeTable } from './parts.js';
import { decide, obstacleNote } from './dialog.js';
import { miners, summary } from './review.js';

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
  STATE_CHECKING: ['checking the latest blocks'],
  STATE_MIXED: ['your Bitcoin node has decided some rows', 'warn'],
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

/** Loads the payout or payment with the given name. Returns null for a payment that has ended. */
export const loadTarget = async name => name.startsWith('payouts/') ? fundsService.call('GetPayout', { name })
  : state.payments.find(p => p.name === name) ?? null;

/** Shows who the target of a cancellation pays, and how much. */
export function targetView(target) {
  if (target?.order) {
    const { order } = target;
    return html`${payeeTable('Payees', order.payees, order.restAddress)}${facts(['Amount', orderAmount(order)])}`;
  }
  if (!target?.attempts) return '';

  const payday = state.pool?.recentPaydays.find(p => p.payment === target.name);
  const { txid, feeSat } = target.attempts.at(-1);
  return html`${payday ? miners({ name: payday.proposal }) : ''}${facts(
    payday && ['Amount', html`<b>${btc(payday.amountSat)}</b> to ${plural(payday.payeeCount, 'miner')}, with fees`],
    ['Transaction', mono(txid)],
    !payday && ['Fee', btc(feeSat)])}`;
}

export function proposeCancellation({ name }, subject, advice) {
  const proposal = { cancel: { target: name } };

  async function load() {
    const target = await loadTarget(name);
    // If the node refuses the preview, then it will also refuse the proposal, and say why.
    const { review, preview } = await call('CreateProposal', { proposal, previewOnly: true }).catch(e => {
      if (!e.reason) throw e;
      return {};
    });
    return { target, review, preview };
  }

  function obstacle(target) {
    if (!target || target.ended) return obstacleNote('It has ended, so it can’t be canceled');
    if (cancellation(target)) return obstacleNote('The members have already approved a cancellation');
  }

  const describe = ({ target, review, preview }) => ({
    verb: 'Propose cancellation',
    style: 'danger',
    body: html`${targetView(target)}
      ${review ? summary({ review, preview }) : ''}
      <p class="soft">${state.status.committee.threshold} members must approve. ${foreign(review?.effect)}
        ${advice}</p>`,
    obstacle: obstacle(target),
    change: () => call('Approve', { proposal }),
  });
  decide({ title: html`Cancel ${subject}?`, load, describe });
}
