import { html, render } from '../lib/lit-html.js';
import { btc, sats, int, plural, moment, short, tick } from './format.js';
import * as check from './check.js';

const page = document.getElementById('page');
const link = new URLSearchParams(location.hash.slice(1));
const s = { address: link.get('a') ?? '', known: link.get('p'), checks: {} }; // known: an address that the pool had
const draw = () => render(view(), page);

async function get(path) {
  const r = await fetch(path, { cache: 'no-store' }); // what is checked is what the member says now
  if (!r.ok) throw Object.assign(new Error((await r.json().catch(() => ({}))).error ?? `status ${r.status}`), { status: r.status });
  return r.json();
}
const pause = ms => new Promise(then => setTimeout(then, ms));

async function start() {
  try { s.pool = await get('pool/coins'); } catch (e) { s.down = e.status ? e.message : ''; return draw(); }
  if (s.address) await look(); else { overall(); draw(); }
}

/** Without a miner: what is owed to all. */
function overall() { covered(s.pool.balance); signed(s.pool.signed, s.pool.balance); }

/** The members must have signed what this page shows, with a key of the pool that the link names. */
function signed(x, sum, root) {
  if (Number(sum) === 0) return;
  let known = true;
  if (x && s.known) try { known = check.leads(check.hex(check.script(s.known)).slice(4), x.signer, s.pool.certificates); } catch { known = false; }
  s.checks.signed = !x ? [null, 'They sign within a minute after each change, as soon as enough of them are there. Look again then.']
    : !known ? [false, 'This is not the pool that your link names.']
    : check.signed(x, sum, root, owned()) ? [true] : [false, 'The signature does not fit the balances.'];
  s.signed = s.checks.signed[0] ? { text: x.text, by: check.taproot(x.signer, s.pool.network) } : null;
}

const owned = () => s.pool.coins.filter(c => c.state === 'credited' || c.state === 'paying');

/** Coins whose owners are decided must hold what is owed. */
function covered(sum) {
  const coins = owned(), held = coins.reduce((n, c) => n + Number(c.amount), 0);
  s.checks.covered = held === Number(sum) ? [true, coins.length] : [false, `The coins hold ${int(held)} sat, and ${int(sum)} sat are owed.`];
}

async function look() {
  const address = check.plain(s.address), current = s.asked = {}; // a later question makes this one void
  let script, m;
  Object.assign(s, { error: '', miner: null, signed: null, checks: {}, wills: [] });
  try {
    script = check.script(address);
    for (let i = 0; ; i++) { // a block between two answers changes both
      m = await get(`pool/miners/${encodeURIComponent(address)}`);
      s.pool = await get('pool/coins');
      if (m.signed && m.signed.text === s.pool.signed?.text || Number(m.owed) === 0 || i === 3) break;
      await pause(500);
    }
  } catch (e) {
    s.error = e.status === 404 ? 'The pool owes nothing to this address, and never paid it. A new miner appears here minutes after the next block that the pool finds.'
      : e.status === 400 ? 'This address belongs to another network.' : e.status || e instanceof TypeError ? 'The pool does not answer. Try again in a minute.' : e.message;
  }
  if (s.asked !== current) return;
  if (s.error) { overall(); return draw(); }
  s.miner = m;
  s.owed = Number(m.owed);
  if (s.owed) { covered(m.sum); signed(m.signed, m.sum, m.root); } else overall();
  if (s.signed) s.known = s.signed.by;
  history.replaceState(null, '', '#' + new URLSearchParams({ ...(s.known && { p: s.known }), a: address }));
  if (s.owed) s.checks.owed = check.owed(script, s.owed, m.proof, Number(m.sum), m.root) ? [true] : [false, 'Your balance is not part of the sum that the pool owes.'];
  draw();
  if (s.owed) await readWills(m, script, current);
}

async function readWills(m, script, current) {
  const wills = [];
  let result;
  try {
    for (const c of m.coins.filter(c => c.will)) {
      const [rung] = (await get(`pool/wills/${c.outpoint}`)).rungs;
      const w = check.will(rung.transaction, rung.more, { outpoint: c.outpoint, sat: Number(c.amount), script: c.script }, script);
      wills.push({ ...w, from: c.height + w.wait, coin: c.outpoint, txs: [rung.transaction, ...rung.more] });
    }
    result = [true];
  } catch (e) { result = e.status || e instanceof TypeError ? [null, 'The pool did not give it. Look again in a minute.'] : [false, `The last will of a coin is not valid: ${e.message}.`]; }
  if (s.asked !== current) return;
  const missing = m.coins.filter(c => !c.will).length;
  s.wills = wills.filter(w => w.sat > 0);
  if (result[0] && !s.wills.length) result = [null, missing ? 'It is signed within minutes after the block. Look again then.' : 'Your part of the coins is still smaller than the fee to pay it.'];
  s.checks.will = result;
  draw();
}

const hours = blocks => { const h = Math.round(blocks / 6); return h < 1 ? 'within the hour' : h < 48 ? `in about ${plural(h, 'hour')}` : `in about ${Math.round(h / 24)} days`; };

function view() {
  if (!s.pool) return html`<main><h1>The pool does not answer.</h1><p>${s.down}</p><p>Try again in a minute, or ask another member. What you are owed does not depend on this page.</p></main>`;
  const failed = Object.values(s.checks).some(c => c[0] === false);
  return html`
    <header><b>${s.pool.federationName}</b><span class="soft">paid by ${plural(s.pool.n, 'member')}, ${s.pool.t} must sign</span>${s.pool.network === 'mainnet' ? '' : html`<span class="tag">${s.pool.network}</span>`}</header>
    <main>
      <form role="search" @submit=${e => { e.preventDefault(); s.address = new FormData(e.target).get('a'); look(); }}>
        ${s.miner ? '' : html`<h1>What does the pool owe you?</h1>`}
        <label for="a">${s.miner ? 'Your address' : 'Enter the address that you mine to'}</label>
        <div class="field"><input id="a" name="a" .value=${s.address} placeholder="bc1q…" autocomplete="off" autocapitalize="off" spellcheck="false" aria-describedby="e" aria-invalid=${s.error ? 'true' : 'false'} ?autofocus=${!s.address}><button class=${s.miner ? '' : 'main'}>Look up</button></div>
        <p id="e" class="error" role="alert">${s.error}</p>
      </form>
      ${failed ? html`<div class="alarm" role="alert"><h2>Do not rely on this page.</h2><p>A check failed. Ask another member of the pool for the same page, and tell them what it says here.</p></div>` : ''}
      ${s.miner ? balance(s.miner, failed) : s.error ? '' : overview()}
      ${checks()}
      ${s.miner ? paid(s.miner) : ''}
      ${s.miner && !failed ? keep() : ''}
    </main>
    <footer class="soft">As of block ${int(s.pool.height)}. Everything here is public: addresses, balances and payments.</footer>`;
}

const balance = (m, failed) => html`<section class="owed" aria-live="polite">
  <h1><span>${failed ? 'This page claims that you are owed' : 'You are owed'}</span><strong class=${failed ? 'void' : ''}>${int(s.owed)} <small>sat</small></strong></h1>
  ${failed ? '' : s.owed ? when(m) : html`<p>All that you earned so far is paid.</p>`}</section>`;

function when(m) {
  const paying = m.coins.find(c => c.state === 'paying');
  if (paying) return html`<p>A payday is on its way: transaction ${short(paying.payday, 8, 4)} waits for a block.</p>`;
  const due = m.coins.map(c => Math.max(c.ripe, s.pool.payday, s.pool.height)), first = Math.min(...due), last = Math.max(...due);
  return html`<p>Paid ${hours(first - s.pool.height)}, from block ${int(first)} on.${last > first ? html` What newer blocks earned follows ${hours(last - s.pool.height)}.` : ''}</p>
    <p class="soft">The fee is at most 1 % of it. If fees are higher, it waits for a cheaper day, and nothing is lost.</p>`;
}

const overview = () => html`<dl class="pool">
  <div><dt>Owed now</dt><dd>${btc(s.pool.balance)}</dd></div><div><dt>Miners</dt><dd>${int(s.pool.accounts)}</dd></div><div><dt>Next payday</dt><dd>${hours((s.pool.nextPayday?.height ?? s.pool.payday) - s.pool.height)}</dd></div></dl>`;

function checks() {
  const c = s.checks;
  const line = (r, good, text, bad) => html`<li>${tick(!r || r[0] === null ? 'wait' : r[0] ? 'good' : 'bad')}<div><h3>${r && !r[0] ? bad : good}</h3><p class=${r?.[0] === false ? 'bad' : 'soft'}>${!r ? 'Checking…' : r[0] ? text : r[1]}</p></div></li>`;
  return html`<section><h2>Checked in this browser</h2><ul class="checks">
    ${s.owed && s.miner ? line(c.owed, 'Your balance is counted', html`It is part of the ${btc(s.miner.sum)} that the pool says it owes.`, 'Your balance is not counted') : ''}
    ${c.signed ? line(c.signed, html`Signed by ${s.pool.t} of ${plural(s.pool.n, 'member')}`, s.miner && s.owed ? 'They count the same balance for you, and for all others.' : 'They count the same balances.', c.signed[0] === false ? 'Not signed by the members' : 'Not signed yet') : ''}
    ${line(c.covered, 'Coins cover all balances', html`${plural(s.pool.accounts, 'miner')} ${s.pool.accounts === 1 ? 'is' : 'are'} owed ${btc(s.pool.balance)}, and ${plural(c.covered[1], 'coin')} ${c.covered[1] === 1 ? 'holds' : 'hold'} exactly that.`, 'Coins do not cover all balances')}
    ${s.owed && s.miner ? line(c.will, 'Your last will is signed', html`If all members vanish, ${int(s.wills.reduce((n, w) => n + w.sat, 0))} sat are yours from block ${int(Math.max(0, ...s.wills.map(w => w.from)))} on. Anybody who saved it can send it. The next payday voids it. <button class="plain" @click=${saveWills}>Save it</button>`, c.will?.[0] === false ? 'No valid last will' : 'No last will yet') : ''}
  </ul>
  <details><summary>What this browser did not check</summary>
    <ul class="notes">
    ${s.signed ? html`<li>That this is your pool: its blocks pay <code>${s.signed.by}</code>${s.signed.by === s.pool.nextAddress ? ` from block ${int(s.pool.goodUntil + 1)} on` : ''}. The link of this page names that address, and the page compares it when you come back.</li>`
      : s.miner?.root ? html`<li>That the other members count the same balances. Their pages must show the same root at the same block: <code>${s.miner.root}</code></li>` : ''}
    <li>That the coins exist. Any Bitcoin node knows: ${s.pool.coins.map(x => html`<code>gettxout ${x.outpoint.replace(':', ' ')}</code>`)}</li>
    <li>That this page is honest: it comes from one member. Save the file below, and <code>frostfed pool check FILE</code> checks it without the page.</li></ul></details>
  ${s.signed ? html`<details><summary>Read what they signed</summary><pre tabindex="0">${s.signed.text}</pre></details>` : ''}</section>`;
}

const paid = m => html`<section><div class="head"><h2>Paid so far</h2>${m.times ? html`<span>${sats(m.paid)} <span class="soft">in ${plural(m.times, 'payment')}</span></span>` : ''}</div>
  ${m.times ? html`<table><tbody><tr><th scope="row">Last payment</th><td class="soft">${m.lastTime ? `${moment(m.lastTime)}, ` : ''}block ${int(m.lastHeight)}</td><td class="soft">${short(m.lastTxid, 8, 4)}</td></tr></tbody></table>` : html`<p class="soft">Nothing yet.</p>`}</section>`;

const keep = () => html`<section><h2>Keep this link</h2><p class="soft">It names your address${s.known ? ' and the pool’s' : ''}. Other members have the same page.</p>
  <div class="field"><input readonly aria-label="Link" .value=${location.href} @focus=${e => e.target.select()}><button @click=${copy}>Copy</button></div>
  ${s.owed ? html`<p><button class="plain" @click=${() => save(JSON.stringify(s.miner), 'what-i-am-owed.json')}>Save balance and proof as a file</button></p>` : ''}</section>`;

async function copy(e) {
  const button = e.target, field = button.previousElementSibling;
  field.select();
  try { await navigator.clipboard.writeText(field.value); button.textContent = 'Copied'; }
  catch { button.textContent = 'Selected'; } // there is no clipboard without https
}

const saveWills = () => save(s.wills.map(w => `# coin ${w.coin}: nodes accept this from block ${w.from} on\n${w.txs.join('\n')}\n`).join(''), 'last-will.txt');

function save(text, name) {
  const a = document.createElement('a'); a.href = URL.createObjectURL(new Blob([text])); a.download = name; a.click();
  setTimeout(() => URL.revokeObjectURL(a.href), 1000);
}

start();
