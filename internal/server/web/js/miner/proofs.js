// The proofs and caveats, which stay collapsed until the visitor asks for them. Since most visitors never do, a check
// that failed or couldn't run must also be reported outside this section.
import { html } from '../../third_party/lit-html/lit-html.js';
import { btc, int, plural, tick } from '../format.js';
import { hasFailed, row, sums, total } from './parts.js';

export const proofs = ({ statement, report, miner }, isFederationInLink) => html`<details class="proofs">
  <summary>What’s verified, and what isn’t</summary>
  ${report && total(report) ? breakdown(report) : ''}
  ${checks(report, isFederationInLink)}
  ${notChecked(statement, miner)}
  ${report ? utxos(report) : ''}
</details>`;

const breakdown = r => html`<section><h2>What’s in your balance</h2>
  <p class="soft">Unpaid amounts can still change. If a payday is canceled, its rewards become undecided again. Paydays
    skip you if the fee for your output would be more than 1% of your balance, or 10% if you haven’t been credited for a
    long time (six months by default) or the pool is closed.</p>
  <dl class="sums">${sums(r)}${coverage(r)}</dl></section>`;

/** Shows the amount without a fallback payout, apart from any whose fallback payout couldn't be fetched. */
function coverage({ uncovered, unchecked }) {
  const atRisk = uncovered - unchecked;
  const meaning = 'The part that isn’t covered if the members disappear';
  const known = row('No fallback payout', meaning, atRisk, atRisk ? 'warn' : '');
  if (!unchecked) return known;
  return html`${atRisk ? known : ''}
    ${row('Fallback payout not checked', 'Its files couldn’t be fetched', unchecked, 'warn')}`;
}

/** Shows one check. mark is 'good', 'bad', or 'open' if it has neither passed nor failed. */
const item = (mark, title, text) => html`<li>
  ${mark === 'open' ? html`<span class="open" aria-hidden="true">!</span>` : tick(mark)}
  <div><h3>${title}</h3><p class="soft">${text}</p></div></li>`;

const checks = (r, isFederationInLink) => html`<section><h2>Checked in this browser</h2><ul class="checks">
  ${isFederationInLink
    ? item('good', 'The statement is signed', 'The signing key traces back to the federation in your link.')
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
    `Checked the total and your share in ${plural(count('passed'), 'table')}.`);
}

function fallbackCheck(r) {
  const mine = r.utxos.filter(u => u.amount);
  const covered = mine.filter(u => u.fallback === 'passed');
  const has = verdict => mine.some(u => u.fallback === verdict);
  if (!mine.length) return '';
  if (has('failed')) {
    return item('bad', 'A fallback payout is invalid', html`${btc(r.uncovered)} has no verified fallback payout.`);
  }

  const paid = pick => btc(covered.reduce((sat, u) => sat + pick(...u.tierAmounts), 0));
  // This is only a lower bound: fee tiers unlock one at a time, after any root transaction has confirmed (pool-14).
  const earliest = covered.reduce((height, u) => Math.max(height, u.opens), 0);
  const pays = covered.length ? html`If the members disappear, presigned transactions can pay you between
    ${paid(Math.min)} and ${paid(Math.max)}, depending on fees. They can’t pay all of it before block
    ${int(earliest)}. ` : '';
  const scope = r.unverified ? 'the verified part' : 'your balance';
  if (!r.uncovered) return item('good', `Fallback payouts cover ${scope}`, pays);

  const reason = has('not checked')
    ? 'Couldn’t fetch a fallback payout. Try again in a minute, or use another mirror.'
    : 'Small amounts, and rewards that were divided late, may not have one.';
  return item('open', html`${btc(r.uncovered)} has no verified fallback payout`, html`${pays}${reason}`);
}

function notChecked(statement, login) {
  // The login and the path may come from someone else's link, so keep shell syntax out of the command below.
  const miner = /^[\w.]+$/.test(login) ? login : 'MINER';
  const { href } = new URL('.', location);
  const mirror = /^[\w.:/%~[\]-]+$/.test(href) ? href : 'URL';
  return html`<section><h2>Not checked</h2><ul class="notes soft">
    <li>That this federation is your pool’s. Its ID is <code>${statement.federation}</code></li>
    <li>That the UTXOs exist and are unspent, and that this is the latest statement.</li>
    <li>The next payday and your activity, which the server doesn’t sign.</li>
    <li>That the pool counted your shares correctly, that the members won’t steal, or that anyone will broadcast a
      fallback payout.</li>
    <li>That this page is honest, since it comes from the same server as the files. The following command doesn’t rely
      on this page, and checks the UTXOs against your own Bitcoin node:
      <code class="command">frostfed verify balance ${miner} <span>--mirror</span> ${mirror}
        <span>--federation</span> ${statement.federation} <span>--node</span></code></li></ul></section>`;
}

function utxos(r) {
  const shown = r.utxos.filter(u => u.amount || u.balanceTable !== 'passed')
    .toSorted((a, b) => b.entry.height - a.entry.height);
  if (!shown.length) return '';
  return html`<section><h2>Details for ${plural(shown.length, 'UTXO')}</h2>
    <ul class="utxos">${shown.map(u => html`<li>
      <p class="line"><span class="mono">${u.entry.outpoint}</span>${
        u.balanceTable === 'passed' ? btc(u.amount) : 'share unknown'}</p>
      <p class="soft">Block ${int(u.entry.height)}, ${u.entry.state}.
        Balance table: ${u.balanceTable}. Fallback payout: ${u.fallback}.</p>
      ${u.problem ? html`<p class="mono ${hasFailed(u) ? 'bad' : 'warn'}">${u.problem}</p>` : ''}</li>`)}
    </ul></section>`;
}
