// The ledger, shown exactly as the node reports it. The dashboard doesn't derive any movements of funds itself, so it
// can't mistake a change output for income.
import { html } from '../../third_party/lit-html/lit-html.js';
import { btc, capital, dateTime, int, sentence, short } from '../format.js';
import { fundsService } from '../api.js';
import { state } from './state.js';
import { badge, enumText, mono, moreButton, quoted, shownRows, sum, who } from './parts.js';
import { closeButton, search, show } from './dialog.js';
import { ACCOUNTS } from './wallet.js';
import { ledgerCSV, lines } from './csv.js';
import { noneKnown, outOfDateNote } from './outofdate.js';

/** Shows the address that received a deposit, or those that a payout paid. */
function addresses(e) {
  if (e.account !== 'treasury') return ''; // the other accounts' addresses are only shown while they should be paid

  const paid = lines(e).filter(line => line.address).map(line => html`<small>To ${mono(line.address)}</small>`);
  return paid.length > 1 ? html`<details><summary>${int(paid.length)} addresses</summary>${paid}</details>` : paid;
}

function row(e) {
  const kind = enumText(e.kind);
  const name = e.reference || e.label;
  const fee = sum(lines(e).map(line => line.feeSat)); // e.feeSat puts a batch's whole fee on its first payout
  const cell = (column, amount, tone = '') => Number(amount)
    ? html`<td data-column=${column} class=${e.reversal ? '' : tone}>${btc(amount, false)}</td>`
    : html`<td data-column=${column} class="empty"></td>`;

  return html`<tr class=${Number(e.reversedBy) ? 'reversed' : ''}>
    <th scope="row"><b class=${e.kind === 'KIND_UNRECOGNIZED_SPEND' ? 'bad' : ''}>${capital(kind)}</b>
      ${name ? quoted(name) : ''}
      ${e.account === 'treasury' ? '' : badge(ACCOUNTS[e.account] ?? e.account)}
      ${e.retired ? badge('retired key', 'warn') : ''}
      ${e.reversal ? badge('reversed by a reorg', 'warn') : ''}
      <small>${e.blockTime ? `${dateTime(e.blockTime)}, ` : ''}block ${int(e.height)}
        ${e.txid ? html`· ${short(e.txid, 8, 4)}` : ''}</small>
      ${e.approvers.length ? html`<small>Approved by ${who(e.approvers)}</small>` : ''}${addresses(e)}</th>
    ${cell('In', e.inSat, 'good')}${cell('Out', e.outSat)}${cell('Fee', fee, 'soft')}</tr>`;
}

const table = entries => html`<table class="table stacked ledger">
  <thead><tr><th scope="col">Newest first, amounts in BTC</th>
    <th scope="col">In</th><th scope="col">Out</th><th scope="col">Fee</th></tr></thead>
  <tbody>${entries.map(row)}</tbody></table>`;

const searchLedger = () => search({
  title: 'Ledger entries',
  method: 'ListLedgerEntries',
  field: 'ledgerEntries',
  hint: 'Part of a payout ID, label, transaction ID or address. Only incoming funds and receipts have addresses.',
  textsOf: e => [e.reference, e.label, e.txid, ...lines(e).map(line => line.address)],
  list: table,
  none: () => noneKnown('matching entries', 'No entry matches.'),
});

async function download() {
  try {
    const entries = await fundsService.listAll('ListLedgerEntries', 'ledgerEntries', { hideReversed: true });
    const href = URL.createObjectURL(new Blob([ledgerCSV(entries)], { type: 'text/csv' }));

    const link = document.createElement('a');
    link.href = href;
    link.download = 'ledger.csv';
    link.click();
    setTimeout(() => URL.revokeObjectURL(href), 60000);
  } catch (e) {
    show('Couldn’t download the ledger', () => html`<p role="alert">${sentence(e.message)}
      Try again, or run <code>frostfed wallet history --csv</code></p>
      <div class="row">${closeButton()}</div>`, { usesLog: false });
  }
}

function noEntries() {
  if (!state.ledger) return html`<p class="none">This node needs to fetch the ledger from the other members.</p>`;

  const none = noneKnown('confirmed payments', 'No confirmed payments to or from the federation yet.');
  return html`<p class="none">${none}</p>`;
}

export function ledger() {
  if (!state.balance) return '';
  const entries = state.ledger ? shownRows('ledger') : [];
  return html`<section id="ledger" aria-labelledby="ledger-title">
    <div class="head"><h2 id="ledger-title">Ledger</h2>
      ${entries.length ? html`<div class="row"><button @click=${searchLedger}>Search…</button>
        <button @click=${download}>Download CSV</button></div>` : ''}</div>
    ${outOfDateNote()}
    ${entries.length ? table(entries) : noEntries()}
    ${moreButton('ledger')}</section>`;
}
