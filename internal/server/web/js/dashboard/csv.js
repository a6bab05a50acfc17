// CSV export of the ledger. It matches package ledgercsv byte for byte, which a browser test checks.

const HEADER = ['number', 'time', 'height', 'account', 'kind', 'in_btc', 'out_btc', 'fee_btc', 'reference', 'label',
  'address', 'txid', 'approved_by', 'reversal', 'outpoint'];

/** Escapes a cell that another member controls, so that spreadsheets don't evaluate any part of it as a formula. */
function text(cell) {
  let out = '';
  let atStart = true;
  for (const c of cell.replace(/[\p{Cc}\u2028-\u202e\u2066-\u2069]/gu, '\ufffd')) {
    const startsFormula = atStart && '=+-@＝＋－＠'.includes(c);
    out += startsFormula ? `'${c}` : c;

    // A spreadsheet may start a new cell at either separator, and may skip quotes, spaces and invisible characters.
    const isSeparator = ';,'.includes(c);
    const isSkipped = atStart && /["\p{Zs}\p{Cf}]/u.test(c);
    atStart = isSeparator || isSkipped;
  }
  return out;
}

function btc(sat) {
  const digits = sat.replace('-', '').padStart(9, '0');
  return `${sat < 0 ? '-' : ''}${digits.slice(0, -8)}.${digits.slice(-8)}`;
}

const kind = e => e.kind.replace('KIND_', '').toLowerCase();

/** Returns an entry's receipts or, if it has none, the entry's own values in the same form. */
export const lines = e => e.receipts.length ? e.receipts : [{ ...e, amountSat: e.outSat }];

const cells = (e, line) => [
  e.number,
  e.blockTime?.replace(/\.\d+/, '') ?? '', // in whole seconds
  String(e.height),
  text(e.account),
  text(kind(e)),
  btc(e.inSat),
  btc(line.amountSat),
  btc(line.feeSat),
  text(e.reference),
  text(e.label),
  line.address,
  e.txid,
  text(e.approvers.map(m => m.displayName).join(' ')),
  String(e.reversal),
  line.outpoint,
];

/** Quotes the same cells as Go's encoding/csv. */
const quote = cell => /[,"]|^\p{Zs}|^\\\.$/u.test(cell) ? `"${cell.replaceAll('"', '""')}"` : cell;

export function ledgerCSV(entries) {
  const rows = [HEADER, ...entries.flatMap(e => lines(e).map(line => cells(e, line)))];
  return rows.map(row => row.map(quote).join(',') + '\n').join('');
}
