// The next payday and the miner's activity. Both are only the server's word, so they share one labeled panel.
import { html } from '../../third_party/lit-html/lit-html.js';
import { btc, capital, dateTime, groupDigits, int, sentence } from '../format.js';
import { csvLink, isOld } from '../history.js';
import { addressIn } from '../poolfiles.js';
import { age, box, isStatementBehind, total } from './parts.js';

/** The number of rows shown at first, and the number that each click adds. */
const FIRST_ROWS = 5;
const MORE_ROWS = 100;

const PAYDAY_TONES = new Map([['held', 'warn'], ['unknown', 'warn'], ['overdue', 'bad']]);

/** What to say instead of the history, by status. */
const PROBLEMS = {
  absent: `Couldn’t find a payment history on this server, which may not keep one. To see what you’ve been paid, use
    the pool’s own site or check your wallet.`,
  no_history: `This server has no payment history right now. It may be starting, or it may have left the federation, in
    which case the balance above is no longer updated. This page will keep trying, or you can use another mirror.`,
  unavailable: 'Couldn’t load the payment history. This doesn’t affect your balance, and this page will keep trying.',
};

const note = text => html`<p class="note soft">${text}</p>`;

/** Shows the panel for the current check. draw redraws the page. */
export const activity = (current, draw) => html`<section class="payments">
  <p class="source soft">Reported by the server, not verified</p>
  ${contents(current, draw)}</section>`;

function contents(current, draw) {
  const { history } = current;
  if (!history) return note('Loading…');
  if (PROBLEMS[history.status]) return note(PROBLEMS[history.status]);

  const download = html`<a href=${csvLink(addressIn(current.miner))} download>Download CSV</a>`;
  return html`${payday(history)}
    <div class="heading"><h2>Activity</h2>${history.activity.length ? download : ''}</div>
    ${unrecognizedSpend(history)}
    ${noRecords(current)}
    ${list(current, draw)}
    ${note([history.fees ? html`You’ve paid ${btc(history.fees)} in transaction fees so far. ` : '', scope(history)])}`;
}

/** Shows the member's own wording, so that every client says the same thing. */
function payday(history) {
  const isOutdated = history.freshness === 'behind' && history.nextPayday.reason !== 'behind';
  const { state, summary, explanation } = isOutdated ? { state: 'unknown', summary: 'unknown' } : history.nextPayday;
  const warning = box('notice', `This history is ${age(history)}`,
    `The next payday may be out of date, and later activity may be missing. Check again, try another mirror, or look in
    your wallet.`);
  return html`<div class="payday"><h2>Pool’s next payday (may not include you)</h2>
    <p class="when ${PAYDAY_TONES.get(state) ?? ''}">${capital(groupDigits(summary))}</p>
    ${explanation ? html`<p class="soft">${sentence(groupDigits(explanation))}</p>` : ''}
    ${isOld(history) ? warning : ''}</div>`;
}

/** The statement's theft warning ends when the operators resume, but the credits are still listed after that. */
function unrecognizedSpend({ unrecognizedSpendHeight: height }) {
  if (!height) return '';
  return box('notice', 'Some credits may never be paid', `An unrecognized transaction spent pool funds in block
    ${int(height)}, so credits that were still unpaid may be lost. Ask the pool’s operators.`);
}

/**
 * Explains a lack of records. The address may well be right, and it may never earn the minimum credit, so this neither
 * blames it nor promises anything.
 */
function noRecords({ history, report, statement }) {
  const isUnknown = history.status === 'unknown_miner' && !total(report) && !report.unverified;
  const isEmpty = !history.inFlight && !history.activity.length;
  // Canceling a payday hides its credits, so the address may have had one.
  if (!isUnknown || history.hasCanceled) return isEmpty ? note('No activity in this server’s records.') : '';

  const minimum = note(html`A new address that earns less than ${btc(statement.minCredit)} from a block isn’t always
    credited. If it isn’t, the amount goes to the other miners.`);
  return html`<p class="note">This server has no record of a credit or payment for this address.</p>
    ${note(`Its records only cover blocks that paid this federation, including their coinbase payments, and the
      federation’s own payments. They don’t cover mining shares.`)}
    ${statement.minCredit ? minimum : ''}`;
}

function list(current, draw) {
  const { activity: items, inFlight } = current.history;
  if (!inFlight && !items.length) return '';

  const rows = current.rows ?? FIRST_ROWS;
  const showMore = () => {
    current.rows = rows + MORE_ROWS;
    draw();
  };
  const more = html`<button class="plain more" @click=${showMore}>Show older activity</button>`;

  // A pool finds several blocks between paydays, and they mustn't push the last payment out of sight.
  const lastPayment = items.find(i => i.kind === 'payday' || i.kind === 'fallback');
  const isHidden = items.indexOf(lastPayment) >= rows;
  return html`
    ${isStatementBehind(current) ? note('Your balance predates the latest activity, and may not reflect it yet.') : ''}
    <ul>${inFlight ? inFlightRow(inFlight) : ''}${items.slice(0, rows).map(itemRow)}
      ${isHidden ? itemRow({ ...lastPayment, title: 'Last federation payment' }) : ''}</ul>
    ${items.length > rows ? more : ''}`;
}

/** Says where the list ends and starts. */
function scope({ height, time, startHeight, creditsStartHeight }) {
  const missing = (what, start) => start ? ` ${what} before block ${int(start)} may be missing.` : '';
  return `As of block ${int(height)}${time ? `, mined ${dateTime(time * 1000)}` : ''}.` +
    missing('Block rewards and coinbase payments', creditsStartHeight) +
    missing('Payments from the federation', startHeight);
}

/** The icons' paths. None of them is a check mark, which the page reserves for what it has verified. */
const ICONS = {
  earned: 'M14 9.5v9M9.5 14h9',
  paid: 'M14 9v10M10 15l4 4 4-4',
  pending: 'M14 9v5.2l3.4 2',
  unknown: 'M11.2 11.6a2.8 2.8 0 1 1 4.2 2.4c-.9.5-1.4 1-1.4 1.8M14 18.8v.1',
  lost: 'M10.5 10.5l7 7M17.5 10.5l-7 7',
};

const entry = (icon, title, amount, details) => html`<li class=${icon}>
  <svg viewBox="0 0 28 28" aria-hidden="true"><circle cx="14" cy="14" r="14"></circle>
    <path d=${ICONS[icon]}></path></svg>
  <div><p class="line"><b>${title}</b> ${amount}</p>${details}</div></li>`;

const detail = text => html`<p class="soft">${text}</p>`;

const inFlightRow = sat => entry('pending', 'In flight', btc(sat),
  detail('Approved, but not confirmed in the pool’s records yet. It’s part of your balance, and your share of the ' +
    'fees will be deducted.'));

const TITLES = {
  credit: 'Block reward',
  coinbase: 'Paid in the coinbase',
  payday: 'Paid, after fees',
  fallback: 'Fallback payout',
  orphaned: 'Orphaned block',
};

const UNKNOWN_REASONS = {
  undecided: 'The members haven’t divided this reward yet, or have to divide it again.',
  missing: 'This server doesn’t have the record.',
};

function itemRow({ kind, height, time, txid, amount, isProvisional, unknown, title = TITLES[kind] }) {
  const date = time ? ` · ${dateTime(time * 1000)}` : '';
  const block = detail(`Block ${int(height)}${date}${isProvisional ? ' · provisional' : ''}`);

  if (kind === 'orphaned') {
    const lost = amount === undefined ? '' : html`<span class="soft">Lost <s>${btc(amount)}</s></span>`;
    return entry('lost', title, lost, [block, detail('A reorganization removed this block, so it pays nothing.')]);
  }
  if (unknown) {
    // The amount could be zero, so the title mustn't say that the miner was paid.
    return entry('unknown', kind === 'credit' ? title : 'Possible payment', html`<span class="soft">Unknown</span>`,
      [block, detail(UNKNOWN_REASONS[unknown])]);
  }
  if (kind === 'credit') return entry('earned', title, html`<span class="amt">+${btc(amount)}</span>`, block);
  return entry('paid', title, btc(amount), [block, html`<p class="txid mono soft" title="Transaction ID">${txid}</p>`]);
}
