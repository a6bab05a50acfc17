// The dialog that shows a payout's payees, transactions and receipts.
import { html } from '../../third_party/lit-html/lit-html.js';
import { btc, int, plural, sentence } from '../format.js';
import { call, fundsService } from '../api.js';
import { badge, enumText, facts, foreign, idOf, mono, payeeTable, quoted, who } from './parts.js';
import { cancellation, isMined, nodeBadge } from './cancel.js';
import { decide } from './dialog.js';

const TONES = { STATE_QUEUED: 'act', STATE_PAYING: 'act', STATE_CONFIRMED: 'good', STATE_PAID: 'good' };

/** Shows the state of a payout, or of one of its parts. */
export const payoutBadge = state => badge(enumText(state), TONES[state]);

/**
 * Returns the payout with its order, or with the reason why the order is missing. A payout that ended before version 3
 * of the treasury dropped its order. Only its proposal has it, until the node prunes the proposal.
 */
async function load(name) {
  const payout = await fundsService.call('GetPayout', { name });
  if (payout.order) return { payout, order: payout.order };

  try {
    const order = (await call('GetProposal', { name: payout.proposal })).createPayout?.order;
    if (order) return { payout, order };
    return { payout, missing: 'This node didn’t keep the list: it was too long, or the node missed the vote.' };
  } catch (e) {
    if (e.reason !== 'REASON_NOT_FOUND') throw e;
    return { payout, missing: 'The payout’s proposal has been pruned, so this node no longer has the list.' };
  }
}

/** Shows the given rows of an order. Rows are numbered from 0, and restAddress counts as the last row. */
function rowTable(label, { payees = [], restAddress }, includes) {
  const selected = payees.filter((_, row) => includes(row));
  const rest = includes(payees.length) ? restAddress : '';
  return selected.length || rest ? payeeTable(label, selected, rest) : '';
}

const contains = (part, row) => part.firstRow <= row && row < part.firstRow + part.rowCount;

function partView(part, order, { receipts, cancellation: outcome }) {
  const hasTransaction = part.txid && part.state !== 'STATE_CANCELED';
  const label = `Payees from row ${part.firstRow + 1}`;
  const paid = receipts.filter(r => contains(part, r.row));
  const isReplaced = part.state === 'STATE_PAYING' && /_(SUCCEEDED|PARTIAL)$/.test(outcome);
  const recorded = isReplaced ? badge('replaced') : payoutBadge(part.state);
  return html`<div class="part">
    <p>${isMined(part) ? '' : recorded} ${nodeBadge(part)}
      ${btc(part.amountSat)} to ${plural(part.rowCount, 'address', 'addresses')}</p>
    ${hasTransaction ? facts(['Transaction', mono(part.txid)], part.height && ['Block', int(part.height)]) : ''}
    ${part.nodeConfirmation?.description
      ? html`<p>${foreign(sentence(part.nodeConfirmation.description))}</p>` : ''}
    ${paid.length ? payeeTable(label, paid) : order && rowTable(label, order, row => contains(part, row))}</div>`;
}

function details({ payout, order, missing }) {
  const unsent = order && rowTable('Unsent payees', order, row => !payout.parts.some(part => contains(part, row)));
  const unsentState = cancellation(payout) ? 'STATE_CANCELED' : 'STATE_QUEUED'; // a cancellation empties the queue
  const hasTransactions = payout.parts.some(part => part.txid && part.state !== 'STATE_CANCELED');
  return html`
    <p class="soft">Proposal ${idOf(payout.proposal)}${payout.author ? html` by ${who([payout.author])}` : ''}</p>
    ${missing ? html`<p class="note" role="status">${missing}
      ${hasTransactions ? 'Look up the transactions below to see who was paid.' : ''}</p>` : ''}
    ${payout.outcome === 'OUTCOME_ACCEPTED' ? '' : html`<p>${sentence(payout.outcomeDescription)}</p>`}
    ${payout.parts.map(part => partView(part, order, payout))}
    ${unsent ? html`<div class="part"><p>${payoutBadge(unsentState)}</p>${unsent}</div>` : ''}`;
}

export const showPayees = name => decide({
  title: html`Payout ${quoted(idOf(name))}`,
  load: () => load(name),
  describe: loaded => ({ body: details(loaded) }),
});
