// Descriptions of each kind of proposal, with everything an operator needs to review it.
import { html } from '../../third_party/lit-html/lit-html.js';
import { btc, capital, int, plural } from '../format.js';
import { fundsService } from '../api.js';
import { refresh, state } from './state.js';
import { facts, foreign, hex, idOf, mono, payeeTable, quoted, scrolling, sum } from './parts.js';
import { SUITES } from './federation.js';

/** Shows bytes as text if they're printable UTF-8, and as hex otherwise. */
function bytes(base64) {
  const text = new TextDecoder().decode(Uint8Array.from(atob(base64), c => c.charCodeAt(0)));
  const isBinary = /[\p{C}\ufffd]/u.test(text.replaceAll('\n', ''));
  const shown = isBinary ? mono(hex(base64)) : quoted(text);
  return text.length > 400 ? scrolling('Attached data', shown) : shown;
}

function member(name) {
  const known = state.members.find(m => m.name === name);
  return foreign(known?.displayName ?? idOf(name));
}

/** Returns a fact about what our Bitcoin node knows about a payout or payment beyond the log, if anything. */
function nodeFact(p) {
  const description = p?.nodeConfirmation?.description;
  return description && ['Bitcoin node', foreign(description)];
}

const hasEnded = proposal => proposal.state !== 'STATE_OPEN';

const LOOKUP_INTERVAL_MS = 60000;
const lookups = new Map(); // proposal name -> the lookup's latest view and start time

/** Shows proposal details that take an extra API call. The call is repeated every minute as the chain advances. */
function lookUp(proposal, view) {
  if (hasEnded(proposal)) return ''; // only its title is shown

  const entry = lookups.get(proposal.name) ?? { view: html`<span class="soft">Loading…</span>`, began: 0 };
  if (Date.now() - entry.began > LOOKUP_INTERVAL_MS) {
    entry.began = Date.now();
    lookups.set(proposal.name, entry);
    view().catch(e => html`<span class="bad">Not verified: ${e.message}.</span>`).then(result => {
      entry.view = result;
      refresh();
    });
  }
  return entry.view;
}

const list = (label, items) => scrolling(label, html`<ul>${items.map(item => html`<li>${mono(item)}</li>`)}</ul>`);

/** Maps easily confused payout IDs, such as "Week-10" and "week lO", to the same string. */
const normalize = text => text.toLowerCase().replace(/[^a-z0-9]/g, '').replace(/o/g, '0').replace(/[il]/g, '1');

const proposedAmount = p => sum(p.createPayout.order?.payees?.map(x => x.amountSat) ?? []);

/** Warns about other payouts with a similar ID or the same amount, since a faulty member could duplicate a list. */
export function lookAlikes(own, total) {
  const approved = [...state.openPayouts, ...state.payouts.payouts ?? []]
    .filter(p => p.state !== 'STATE_CANCELED');
  const others = [
    ...state.proposals.filter(p => p.createPayout).map(p => [p.createPayout.payoutId, proposedAmount(p)]),
    ...approved.map(p => [idOf(p.name), Number(p.amountSat)]),
  ].filter(([id]) => id !== own);

  const alike = others.filter(([id, amount]) => {
    const hasSimilarId = normalize(id) === normalize(own);
    const hasSameAmount = total > 0 && amount === total;
    return hasSimilarId || hasSameAmount;
  });
  const ids = [...new Set(alike.map(([id]) => id))];
  if (!ids.length) return null;
  return ['Similar to', html`<b class="warn">${ids.map(id => html`${quoted(id)} `)}</b><br>
    Same amount or a similar payout ID. Both could be paid.`];
}

/** Returns the row for a payout's estimated fee, if there is one. Proposers and approvers see the same text. */
export const feeFact = ({ feeSat } = {}) => Number(feeSat) &&
  ['Fee', html`about ${btc(feeSat)} initially, paid by the federation`];

/** Warns if the treasury can't cover a payout yet. */
export const missingFunds = ({ missingSat } = {}) => !Number(missingSat) ? '' : html`<p class="warn">The treasury is
  ${btc(missingSat)} short of covering this payout and all queued payouts. If approved, it may wait for funds.</p>`;

function payout({ payoutId, order = {} }, p) {
  const payees = order.payees ?? [];
  const total = sum(payees.map(x => x.amountSat));
  return {
    title: html`Pay ${quoted(payoutId)}`,
    isSpend: true,
    effect: 'A payment can’t be reversed once it’s signed.',
    body: html`${facts(
      order.context && ['Context', bytes(order.context)], // first, so that it can't push the amount out of view
      ['Amount', html`<b>${btc(total)}</b> to ${plural(payees.length, 'address', 'addresses')}`],
      order.restAddress && ['Plus', html`<b class="warn">the rest of the treasury</b>
        to ${mono(order.restAddress)}`],
      feeFact(p.payoutEstimate),
      lookAlikes(payoutId, total))}
      ${missingFunds(p.payoutEstimate)}`,
    rows: payeeTable(`Payees of ${p.name}`, payees, order.restAddress),
  };
}

function admissionTitle({ replaces, spare }) {
  if (replaces) return html`Replace ${member(replaces)} with a new member`;
  return spare ? 'Admit a spare' : 'Admit a new member';
}

/** Maps each field of Proposal.change to a function of its value c and the proposal p. See describe for the result. */
const CHANGES = {
  createPayout: payout,
  admitMember: (c, p) => ({
    title: admissionTitle(c),
    effect: c.spare ? 'If a member fails, the spare will get its vote and a share of every key.'
      : 'The new member will get a vote and a share of every key.',
    body: html`<p><b>${foreign(capital(p.description))}</b></p>
      <p class="soft">Anyone can pick any name. Over a channel you trust, have the new member read you the
        fingerprint printed by <code>frostfed admin card</code>.</p>
      <details><summary>Full member card</summary>${mono(c.card)}</details>`,
  }),
  closePool: () => ({
    title: 'Close the pool',
    body: html`<p>All future paydays will also pay out small balances.</p>`,
  }),
  closeFederation: c => ({
    title: 'Close the federation',
    effect: 'A final transaction will refund all bonds.',
    body: facts(['Fee reserve goes to', mono(c.reserveAddress)]),
  }),
  removeMember: c => ({
    title: html`Remove ${member(c.member)}`,
    effect: 'The remaining members will get new shares.',
    body: facts(['Peer ID', mono(idOf(c.member))]),
  }),
  rotateShares: () => ({
    title: 'Rotate all key shares',
    body: html`<p>The current members will get new shares of every key.
      ${state.wallet ? 'They’ll also generate a new treasury key, so give payers new addresses.' : ''}</p>`,
  }),
  createKey: c => ({
    title: html`Create key ${quoted(c.keyId)}`,
    effect: 'The key will sign whatever enough members’ validators approve.',
    body: facts(['Scheme', SUITES[c.suite] ?? c.suite]),
  }),
  retireKey: c => ({
    title: html`Retire key ${quoted(idOf(c.key))}`,
  }),
  upgradeModule: c => {
    const own = state.status.modules.find(m => m.module === c.module);
    return {
      title: html`Run version ${c.version} of the ${quoted(c.module)} module`,
      effect: 'Any member whose binary doesn’t support this version will stop following the log.',
      body: facts(['Your binary', Number(own?.newest) >= Number(c.version) ? 'supports this version'
        : html`<span class="bad">doesn’t support this version</span>`]),
    };
  },
  cancel: c => {
    if (c.target.startsWith('payments/')) {
      const payment = state.payments.find(p => p.name === c.target);
      return {
        title: `Cancel payment ${idOf(c.target)}`,
        effect: 'The original transaction may still confirm.',
        body: facts(['Purpose', payment?.purpose ?? 'no longer unconfirmed'], nodeFact(payment)),
      };
    }

    const target = state.openPayouts.find(p => p.name === c.target);
    return {
      title: html`Cancel payout ${quoted(idOf(c.target))}`,
      effect: 'Payees that are already in a transaction may still be paid.',
      body: target && facts(['Amount', btc(target.amountSat)], ['Not yet in a transaction', btc(target.queuedSat)],
        nodeFact(target)),
    };
  },
  resumeSpending: c => ({
    title: 'Resume spending after an unrecognized spend',
    body: facts(['Transaction', mono(c.txid)]),
  }),
  abandonPayment: c => ({
    title: `Abandon payment ${idOf(c.payment)}`,
    body: html`<p>A reorg removed its input.</p>`,
  }),
  bumpFee: (c, p) => ({
    title: `Bump the fee of payment ${idOf(c.payment)}`,
    effect: 'The fee will increase by at least 50%, within the members’ limits.',
    body: facts(['New rate', `${c.feeRateSatPerKvb / 1000} sat/vB`], ['Current fee', lookUp(p, async () => {
      const payment = await fundsService.call('GetPayment', { name: c.payment });
      const { feeSat, weight } = payment.attempts.at(-1);
      return html`${btc(feeSat)}, or ${(feeSat * 4 / weight).toFixed(1)} sat/vB`;
    })], nodeFact(state.payments.find(payment => payment.name === c.payment))),
  }),
  importOutputs: c => ({
    title: `Import ${plural(c.outputs.length, 'output')}`,
    effect: 'Each member will look up the outputs on its own Bitcoin node. Nothing is spent.',
    body: list('Outputs', c.outputs.map(o => `${o.outpoint} at /${o.branch}/${o.index}`)),
  }),
  raiseAddressQuota: c => ({
    title: 'Raise the receiving address limits',
    body: facts(
      ['Gap limit', `${int(c.gapLimit)} (currently ${int(state.wallet?.addressQuota.gapLimit)})`],
      ['Unpaid per member', `${int(c.unpaid)} (currently ${int(state.wallet?.addressQuota.unpaid)})`]),
  }),
  sweep: c => ({
    title: `Sweep ${plural(c.outpoints.length, 'UTXO')} to the current key`,
    isSpend: true,
    body: facts(['Leaves the treasury', html`only the fee, about ${btc(c.feeSat)} at the current fee rate`]),
    rows: list('UTXOs', c.outpoints),
  }),
  payday: (c, p) => ({
    title: `Pay ${plural(c.payeeCount, 'miner')}`,
    isSpend: true,
    body: facts(['Amount', html`<b>${btc(c.amountSat)}</b>, including all fees`],
      ['Proposed at', `block ${int(c.height)}`]),
    rows: lookUp(p, async () => {
      const rows = await fundsService.listAll('ListBalanceTableRows', 'balanceTableRows', { parent: p.name });
      return payeeTable('Miners', rows.map(r => ({ address: r.miner, amountSat: r.amountSat })));
    }),
  }),
};

const kindOf = proposal => Object.keys(CHANGES).find(field => proposal[field]);

/** Returns the title of an open or finished proposal, or null if the node or the page can't read its content. */
export function titleOf(proposal) {
  const kind = kindOf(proposal);
  return kind ? CHANGES[kind](proposal[kind], proposal).title : null;
}

function forgetEndedLookups() {
  for (const name of lookups.keys()) {
    if (!state.proposals.some(p => p.name === name)) lookups.delete(name);
  }
}

/**
 * Describes a proposal. Only title is always set. The other fields are:
 * - body: details, shown on both the card and the dialog.
 * - rows: a long table, shown in the dialog and collapsed on the card.
 * - effect: a sentence about the consequences, shown only in the dialog.
 * - isSpend: true for a payout, sweep or payday.
 * - isUnreadable: true if the dashboard doesn't recognize this kind of proposal, so it doesn't offer to approve it.
 */
export function describe(proposal) {
  forgetEndedLookups();

  const kind = kindOf(proposal);
  if (kind) return CHANGES[kind](proposal[kind], proposal);
  return {
    title: html`Proposal for the ${quoted(proposal.module)} module`,
    isUnreadable: true,
    body: html`<p>${foreign(proposal.description ?? '')}</p>
      <p class="warn">The dashboard can’t display this proposal. Run
        <code>frostfed proposal show ${idOf(proposal.name)}</code>.</p>`,
  };
}
