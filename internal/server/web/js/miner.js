// The miners' page. Balances come from poolfiles.js, which verifies them. The payment history is only the server's
// word, so it's labeled as such and never changes a verified amount.
import { html, render } from '../third_party/lit-html/lit-html.js';
import { btc, dateTime, int, plural, short, tick } from './format.js';
import { fetchHistory } from './history.js';
import { Invalid, accountOf, addressIn, checkAccount, threshold, verifyStatement } from './poolfiles.js';

/** Statements older than this get a warning. Members sign a new one at least every 144 blocks. */
const STALE_SECONDS = 2 * 86400;

/** A payment history whose last block is older than this gets a warning. See oldAfter in package history. */
const OLD_HISTORY_SECONDS = 4 * 3600;

/** The number of payments shown until the visitor asks for more. */
const PAYMENT_ROWS = 5;

/**
 * The URL fragment contains the federation ID, the pool address and the miner. The page fills it in after a check, so a
 * bookmarked link will detect a different federation or an older key.
 */
const link = () => new URLSearchParams(location.hash.slice(1));

/** Whether the federation ID came from the visitor's link rather than from the files. */
let isFederationInLink;

/** State of the current check: miner and abort, then statement or error, account, progress, report and history. */
let current;

const draw = () => render(view(), document.getElementById('page'));

/** Checks a miner's balance. The visitor can start another check meanwhile, so each one only writes its own state. */
async function check(miner) {
  current?.abort.abort(); // or stalled requests for the history could use up the browser's connections
  const mine = { miner: miner.trim(), abort: new AbortController() };
  current = mine;
  draw();

  try {
    mine.statement = await verifyStatement(link().get('federation'), link().get('pool'));
  } catch (error) {
    mine.error = error;
  }

  if (current === mine && mine.statement) {
    const { federation, address: pool, network } = mine.statement;
    history.replaceState(null, '', '#' + new URLSearchParams({ federation, pool, miner: mine.miner }));
    if (mine.miner) {
      mine.account = accountOf(network, mine.miner);
      if (mine.account) loadHistory(mine); // not awaited, so that it can't delay the verified figures
      mine.report = await checkAccount(mine.statement, mine.account, (done, all) => {
        mine.progress = `${int(done)} of ${plural(all, 'UTXO')}`;
        draw();
        return current === mine;
      });
    }
  }
  draw();
}

async function loadHistory(mine) {
  mine.history = await fetchHistory(addressIn(mine.miner), mine.abort.signal);
  draw();
}

// dated is a statement or a payment history.
const ageOf = dated => Date.now() / 1000 - dated.time;

/** A server that's stuck can't say that its history is old, so the page goes by the date. */
const isHistoryOld = () => current.history?.time > 0 && ageOf(current.history) > OLD_HISTORY_SECONDS;

function age(dated) {
  const minutes = Math.floor(ageOf(dated) / 60);
  if (minutes < 0) return 'dated in the future according to your clock';
  if (minutes < 120) return `${plural(minutes, 'minute')} old`;

  const hours = Math.floor(minutes / 60);
  if (hours < 48) return `${plural(hours, 'hour')} old`;
  return `${plural(Math.floor(hours / 24), 'day')} old`;
}

const total = r => r.provisional + r.credited + r.inFlight;
const hasFailed = u => u.balanceTable === 'failed' || u.fallback === 'failed';
const box = (kind, title, ...lines) =>
  html`<div class="box ${kind}"><h2>${title}</h2>${lines.map(line => html`<p>${line}</p>`)}</div>`;

function view() {
  const { statement, report } = current;
  if (current.error) return html`<main>${failure(current.error)}</main>`;
  if (!statement) return html`<main><section><h1 class="title">Checking the pool’s statement…</h1></section></main>`;

  const failed = report?.utxos.find(hasFailed);
  return html`
    <header>
      <b>${statement.name}</b>
      ${statement.network === 'mainnet' ? '' : html`<span class="tag">${statement.network}</span>`}
      <span class="soft">Statement at block ${int(statement.height)}, ${age(statement)}</span>
    </header>
    <main>
      ${form()}
      <div aria-live="polite">
        ${failed ? box('alarm', 'A check failed', html`<span class="mono">${failed.problem}</span>`,
          'Try another mirror. If you get the same result, contact the pool’s operators.') : ''}
        ${ageOf(statement) > STALE_SECONDS ? box('notice', `This statement is ${age(statement)}`,
          `Members sign a new statement about once a day. Try another mirror. If none of them has a newer one, the
          federation may have stopped, and watchtowers will broadcast the fallback payouts.`) : ''}
        ${current.miner ? '' : overview(statement)}
        ${report ? account(report, failed) : ''}
      </div>
      ${current.miner && !report ? html`<section><p class="soft">Checked ${current.progress}…</p></section>` : ''}
      ${report && current.account ? thresholds(current.account) : ''}
      ${checks(report)}
      ${notChecked(statement)}
      ${report ? utxos(report) : ''}
    </main>
    <footer class="soft">Bookmark this page. The link now includes this federation’s ID, so the page will reject files
      from any other federation. All balances are public, and this server sees the addresses you check.</footer>`;
}

function failure(error) {
  if (error instanceof Invalid) {
    return html`<section><h1 class="title">Don’t trust this mirror</h1></section>
      ${box('alarm', 'The pool’s statement is not valid', html`<span class="mono">${error.message}</span>`,
        'Check your link and try another mirror. If you get the same result, contact the pool’s operators.')}`;
  }
  return html`<section><h1 class="title">Couldn’t run any checks</h1></section>
    ${box('notice', 'Couldn’t fetch the pool’s statement', html`<span class="mono">${error.message}</span>`,
      'Try again in a minute, or use another mirror. Your balance doesn’t depend on this page.')}`;
}

function form() {
  const submit = event => {
    event.preventDefault();
    check(new FormData(event.target).get('miner'));
  };
  return html`<form role="search" @submit=${submit}>
    ${current.report ? '' : html`<h1 class="title">Check your balance</h1>`}
    <label for="miner">Your mining address or login</label>
    <div class="field">
      <input id="miner" name="miner" .value=${current.miner} placeholder="bc1q…" autocomplete="off" autocapitalize="off"
        spellcheck="false" ?autofocus=${!current.miner}>
      <button class=${current.report ? '' : 'main'}>Check</button>
    </div>
  </form>`;
}

const row = (title, meaning, sat, tone = '') =>
  html`<div><dt>${title}<span>${meaning}</span></dt><dd class=${tone}>${btc(sat)}</dd></div>`;

// The statement counts a payday's funds as credited until its first transaction confirms. Showing nothing in flight
// during that time would be misleading.
const sums = ({ provisional, credited, inFlight }) => html`
  ${row('Provisional', 'Operators can still correct it until its payday', provisional)}
  ${row('Credited', 'Final, but not paid yet', credited)}
  ${inFlight ? row('In flight', 'Being paid by a payday', inFlight) : ''}`;

function overview({ entries }) {
  // An entry with height 0 is only expected so far, and its funds are still listed in other entries.
  const confirmed = entries.filter(e => e.height > 0);
  const sumOf = state => confirmed.filter(e => e.state === state).reduce((sat, e) => sat + e.value, 0);
  return html`<section><h2>Totals for all miners</h2><dl class="sums">
    ${row('Undecided', 'Rewards not yet assigned to miners', sumOf('undecided'))}
    ${sums({ provisional: sumOf('provisional'), credited: sumOf('carry'), inFlight: sumOf('batch') })}</dl></section>`;
}

function account(r, failed) {
  if (current.account) return html`${balance(r, failed)}${payments(r)}`;

  const { network } = current.statement;
  return html`<section><h1 class="title">That isn’t a valid address</h1>
    <p>This login doesn’t start with a ${network} address, so check it for typos. If your mining device really uses it,
      fix the login there: it earns nothing, and its share of each reward goes to the other miners.</p></section>`;
}

const verifiedLabel = () => isFederationInLink
  ? html`<p class="source">${tick('good')} Verified in this browser</p>`
  : html`<p class="source soft">Verified in this browser, except for the federation’s identity (see below)</p>`;

const balance = (r, failed) => html`<section class="owed">
  <h1>${r.unverified ? 'The verified part of your balance' : 'Your balance'} at block ${int(current.statement.height)}
    <strong class=${failed || r.unverified ? 'void' : ''}>${btc(total(r))}</strong></h1>
  ${failed || r.unverified ? '' : verifiedLabel()}
  ${failed ? '' : html`<p>${outlook(r)}</p>`}
  ${r.undecided ? box('notice', html`${btc(r.undecided)} in rewards is undecided`,
    'The members haven’t agreed on how to split it yet, and part of it may be yours. It has no fallback payout.') : ''}
  ${total(r) ? html`<dl class="sums">${sums(r)}
    ${coverage(r)}</dl>` : ''}
</section>`;

/** Shows the amount without a fallback payout, apart from any whose fallback payout couldn't be fetched. */
function coverage({ uncovered, unchecked }) {
  const atRisk = uncovered - unchecked;
  const known = row('No fallback payout', 'The amount at risk if the members disappear', atRisk, atRisk ? 'warn' : '');
  if (!unchecked) return known;
  return html`${atRisk ? known : ''}
    ${row('Fallback payout not checked', 'Its files couldn’t be fetched', unchecked, 'warn')}`;
}

/** Explains whether the balance qualifies for a payday. It doesn't say when, because the files don't promise a date. */
function outlook(r) {
  const script = current.account;
  const waiting = r.provisional + r.credited;
  if (r.unverified) return html`Couldn’t verify who owns ${btc(r.unverified)}, so your balance may be higher.`;
  if (!total(r)) return 'This address has no unpaid balance.';
  if (!waiting) return 'This balance is being paid. The transaction hadn’t confirmed as of this statement.';
  if (current.history?.inFlight && !isHistoryOld()) {
    return 'According to the server, a payment to you is in flight.';
  }
  if (waiting < threshold(script, 1)) {
    return html`Your unpaid balance is below the payout threshold, which is ${btc(threshold(script, 1))} at 1 sat/vB.
      It will stay in the pool until it reaches the threshold.`;
  }

  const highestRate = Math.floor(waiting / threshold(script, 1));
  const when = highestRate >= 1000 ? 'at any typical fee rate' : `while fees are at most ${highestRate} sat/vB`;
  return `Your unpaid balance meets the payout threshold ${when}. A reward counts once it’s 100 blocks deep.`;
}

const payments = r => html`<section class="payments">
  <h2>Payments <span class="tag">Reported by the server, not verified</span></h2>
  ${historyDate()}${paymentList(r)}</section>`;

function historyDate() {
  const { height, time } = current.history ?? {};
  if (height === undefined) return '';

  const date = `As of block ${int(height)}${time ? `, mined ${dateTime(time * 1000)}` : ''}.`;
  if (!isHistoryOld()) return html`<p class="soft">${date}</p>`;
  return box('notice', `This history is ${age(current.history)}`,
    `${date} Later payments may be missing, so check your wallet or try another mirror.`);
}

function paymentList(r) {
  const message = text => html`<p class="soft">${text}</p>`;
  if (!current.history) return message('Loading…');

  const { status, startHeight, inFlight, payments: paid } = current.history;
  if (status === 'absent') {
    return message(`Couldn’t find a payment history on this server, which may not keep one. To see what you’ve been
      paid, use the pool’s own site or check your wallet.`);
  }
  if (status === 'no_history') {
    return message(`This server has no payment history right now. It may be starting, or it may have left the
      federation, in which case the balance above is no longer updated. Try another mirror, or check your wallet.`);
  }
  if (status === 'unavailable') {
    return message(`Couldn’t load the payment history. This doesn’t affect your balance. Try again in a minute, or check
      your wallet.`);
  }

  const gap = startHeight ? message(`This server may be missing payments from before block ${int(startHeight)}.`) : '';
  if (!inFlight && !paid.length) {
    if (isHistoryOld()) return html`${message('This server has no record of a recent payment.')}${gap}`;

    const isUnknown = status === 'unknown_miner' && !total(r) && !r.unverified;
    const advice = r.undecided
      ? 'It may own part of an undecided reward, so check again later.'
      : 'Check that it’s the one you mine to. If you’ve just started, you’ll be credited when the pool finds a block.';
    return html`${message(isUnknown
      ? `This server has no balance or recent payments for this address. ${advice}`
      : 'No recent payments.')}${gap}`;
  }

  const older = paid.slice(PAYMENT_ROWS);
  const isStatementBehind = total(r) > 0 && paid.some(p => p.height > current.statement.height);
  return html`<ul>${inFlight ? inFlightRow(inFlight) : ''}${paid.slice(0, PAYMENT_ROWS).map(paymentRow)}</ul>
    ${older.length ? html`<details><summary>${plural(older.length, 'older payment')}</summary>
      <ul>${older.map(paymentRow)}</ul></details>` : ''}
    ${isStatementBehind ? message('Your balance predates your latest payment, so it may still include it.') : ''}
    ${paid.length ? message('Paid amounts are after fees. Look for each txid in your wallet to confirm it.') : ''}
    ${gap}`;
}

const inFlightRow = sat => html`<li><p class="line"><b class="act">In flight</b>${btc(sat)}</p>
  <p class="soft">Approved, but not confirmed yet. It’s part of the balance above, and your share of the fees will be
    deducted.</p></li>`;

const paymentRow = p => html`<li>
  <p class="line"><b>${p.isFallback ? 'Fallback payout' : 'Paid'}</b>${btc(p.amount)}</p>
  <p class="soft">${dateTime(p.time * 1000)}, block ${int(p.height)}</p>
  <p class="txid mono soft">${p.txid}</p></li>`;

const thresholds = script => html`<section><h2>Payout threshold</h2>
  <p class="soft">Paydays skip you as long as the fee for your output would be more than 1% of your balance.</p>
  <dl class="rates">${[1, 5, 20, 100].map(rate =>
    html`<div><dt>At ${rate} sat/vB</dt><dd>${btc(threshold(script, rate))}</dd></div>`)}</dl>
  <p class="soft">If you aren’t credited for a long time (six months by default), the limit rises to 10%.</p>
  ${current.statement.minCredit ? html`<p class="soft">Your account opens with the first block that earns you
    ${btc(current.statement.minCredit)}. Until then, your part goes to the other miners.</p>` : ''}
</section>`;

/** Shows one check. mark is 'good', 'bad', or 'open' if it has neither passed nor failed. */
const item = (mark, title, text) => html`<li>
  ${mark === 'open' ? html`<span class="open" aria-hidden="true">!</span>` : tick(mark)}
  <div><h3>${title}</h3><p class="soft">${text}</p></div></li>`;

const checks = r => html`<section><h2>Checked in this browser</h2><ul class="checks">
  ${isFederationInLink
    ? item('good', 'The statement is signed', 'The signing key is certified by the federation in your link.')
    : item('open', 'The statement is signed, but by whom?',
      'Your link didn’t specify a federation. Compare the ID below with the one your pool publishes.')}
  ${r ? [balanceTableCheck(r), fallbackCheck(r)] : ''}</ul></section>`;

function balanceTableCheck({ utxos }) {
  const count = verdict => utxos.filter(u => u.balanceTable === verdict).length;
  if (count('failed')) return item('bad', 'A balance table is invalid', 'Its amounts aren’t included in your balance.');
  if (count('not checked')) {
    return item('open', 'Couldn’t fetch a balance table', 'Try again in a minute, or use another mirror.');
  }
  if (!count('passed')) return '';
  return item('good', 'The balance tables match the statement',
    `${plural(count('passed'), 'table')} checked. Each adds up to its UTXO’s value and shows whether you own a share.`);
}

function fallbackCheck(r) {
  const mine = r.utxos.filter(u => u.amount);
  const covered = mine.filter(u => u.fallback === 'passed');
  const has = verdict => mine.some(u => u.fallback === verdict);
  if (!mine.length) return '';
  if (has('failed')) {
    return item('bad', 'A fallback payout is invalid', html`${btc(r.uncovered)} has no valid fallback payout.`);
  }

  const paid = pick => btc(covered.reduce((sat, u) => sat + pick(...u.tierAmounts), 0));
  const allOpenAt = covered.reduce((height, u) => Math.max(height, u.opens), 0);
  const pays = covered.length ? html`If the members disappear, presigned transactions will pay you between
    ${paid(Math.min)} and ${paid(Math.max)}, depending on fees. All of them are valid from block
    ${int(allOpenAt)}. ` : '';
  const scope = r.unverified ? 'the verified part' : 'your balance';
  if (!r.uncovered) return item('good', `Fallback payouts cover ${scope}`, pays);

  const reason = has('not checked')
    ? 'Couldn’t fetch a fallback payout. Try again in a minute, or use another mirror.'
    : 'Amounts too small to cover their fees don’t get a fallback payout.';
  return item('open', html`${btc(r.uncovered)} has no verified fallback payout`, html`${pays}${reason}`);
}

function notChecked(statement) {
  // The login may come from someone else's link, so don't let it inject shell syntax into the command below.
  const miner = /^[\w.]+$/.test(current.miner) ? current.miner : 'MINER';
  return html`<section><h2>Not checked</h2><ul class="notes soft">
    <li>That this federation is your pool’s. Its ID is <code>${statement.federation}</code></li>
    <li>That the UTXOs exist and are unspent, and that this is the latest statement.</li>
    <li>The payment history, which isn’t signed.</li>
    <li>That the pool counted your shares correctly, that the members won’t steal, or that anyone will broadcast a
      fallback payout.</li>
    <li>That this page is honest, since it comes from the same server as the files. The following command doesn’t rely
      on this page, and checks the UTXOs against your own Bitcoin node:
      <code class="command">frostfed verify balance ${miner} <span>--mirror</span> ${new URL('.', location).href}
        <span>--federation</span> ${statement.federation} <span>--node</span></code></li></ul></section>`;
}

function utxos(r) {
  const shown = r.utxos.filter(u => u.amount || u.balanceTable !== 'passed');
  if (!shown.length) return '';
  return html`<details><summary>Details for ${plural(shown.length, 'UTXO')}</summary>
    <ul class="utxos">${shown.map(u => html`<li>
      <p class="line">${short(u.entry.outpoint, 10, 8)}${
        u.balanceTable === 'passed' ? btc(u.amount) : 'share unknown'}</p>
      <p class="soft">Block ${int(u.entry.height)}, ${u.entry.state}.
        Balance table: ${u.balanceTable}. Fallback payout: ${u.fallback}.</p>
      ${u.problem ? html`<p class="mono ${hasFailed(u) ? 'bad' : 'warn'}">${u.problem}</p>` : ''}</li>`)}
    </ul></details>`;
}

function start() {
  isFederationInLink = Boolean(link().get('federation'));
  check(link().get('miner') ?? '');
}

addEventListener('hashchange', start);
start();
