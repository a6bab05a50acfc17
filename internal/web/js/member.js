import { html, svg, render, nothing } from '../lib/lit-html.js';
import { btc, coin, sats, int, plural, word, capital, names, ago, moment, short, pips } from './format.js';
import { judge, money, story, wish, differences, isOpen, isOutdone, isPaid } from './judge.js';
import { call, enter, events as stream } from './api.js';

const page = document.getElementById('page'), confirm = document.getElementById('confirm');
const a = { events: [], kept: new Set(), rows: {} }; // answers of the API; kept: lists and rewards that no longer wait for the operator; rows: payees by list, which never change
let all = false, answered = Date.now(), over = null; // over: why the session ended

/* Old news must never look like good news: without an answer for 10 s the page says so and takes no clicks. */
const silent = () => { const s = Math.floor((Date.now() - answered) / 1000); return s >= 10 ? s : 0; };
const height = () => a.status.tip?.height ?? 0;

function draw() {
  render(over ? ended() : a.status ? view() : silent() ? lost() : html`<main class="lost"><p class="soft">Asking the member…</p></main>`, page);
  document.title = over || !a.status || silent() ? 'No answer · frostfed' : `${judge(a).can.text.replace('.', '')} · ${a.status.self.name}`;
}

async function ask(method, message) {
  try {
    const answer = await call(method, message);
    answered = Date.now();
    return answer;
  } catch (e) {
    if (e.code === 'unauthenticated') over = e;
    throw e;
  }
}

async function load() {
  const optional = p => p.catch(e => { if (e.code === 'failed_precondition') return null; throw e; }); // without bonds there are no epochs, without a key no pool
  const [status, { members }, { keys }, { coins }, { lists }, { evidence }, membership, pool] = await Promise.all([ask('GetStatus'), ask('ListMembers'), ask('ListKeys'), ask('ListCoins'),
    ask('ListPayoutLists'), ask('ListEvidence'), optional(ask('GetMembership')), optional(ask('GetPool'))]);
  Object.assign(a, { status, members, keys, coins, lists, evidence, membership, pool });
  for (const d of judge(a).decisions) for (const l of [d.l, d.mine]) if (l) a.rows[l.id] ??= (await ask('GetPayoutList', { listId: l.id })).payees;
}

/* Events say that something changed; the answers say what. They are asked for at most once a second. */
let loading = false, again = false;
async function refresh() {
  if (loading) { again = true; return; }
  loading = true;
  do {
    again = false;
    try { await load(); } catch { /* the heartbeat tells */ }
    draw();
    await new Promise(then => setTimeout(then, 1000));
  } while (again && !over);
  loading = false;
}

async function follow() {
  let since = '';
  while (!over) {
    try {
      for await (const e of stream(since ? { since } : { recent: 200 })) {
        since = e.cursor;
        if (e.keepAlive) continue;
        if (!e.opened) { a.events.push(e); a.events.splice(0, a.events.length - 200); }
        refresh();
      }
    } catch (e) { if (e.code === 'unauthenticated') { over = e; draw(); return; } }
    await new Promise(then => setTimeout(then, 1000));
  }
}

async function beat() {
  if (over) return;
  const old = silent();
  try {
    const status = await ask('GetStatus'), moved = status.log?.position !== a.status?.log?.position; // not all that the log brings is an event
    if (a.status) a.status = status;
    if (old || moved || !a.status) refresh();
  } catch { /* silent() counts */ }
  draw();
}

function view() {
  const j = judge(a), now = new Date(), quiet = silent();
  return html`
    <a class="skip" href="#waits">Skip to what waits for you</a>
    <header class="top">
      <b>${a.status.federationName}</b><span class="soft">${a.status.self.name}’s member</span>
      ${a.status.network === 'mainnet' ? '' : html`<span class="tag">${a.status.network}</span>`}
      <span class="live soft">${a.status.chainReady ? 'block' : 'last block seen'} <span class="num">${int(height())}</span></span>
    </header>
    <main class="grid">
      <div class="now">
        <h1 aria-live="polite">
          ${quiet ? html`<span class="bad">No answer for ${quiet} s.</span><span class="soft">What you see is old.</span>` : html`<span class=${j.can.ok === null ? '' : j.can.ok ? 'good' : 'bad'}>${j.can.text}</span>
          <span class=${j.health.ok ? 'soft' : j.health.bad ? 'bad' : 'warn'}>${j.health.text}</span>
          <span class=${j.waits.ok ? 'soft' : 'act'}>${j.waits.text}</span>`}
        </h1>
        ${quiet ? html`<p class="again">This page goes on asking. On the machine of this member, <code>frostfed doctor</code> says what is wrong. After a restart, <code>frostfed open</code> opens a new page.</p>` : ''}
        <div ?inert=${quiet}>
        ${j.wrong.length ? html`<ul class="wrong">${j.wrong.map(w => problem(w, j.wrong.length > 1))}</ul>` : ''}
        <section id="waits" tabindex="-1" aria-label="Waits for you">
          ${j.decisions.map(d => d.kind === 'list' ? proposed(d, j) : d.kind === 'refused' ? refused(d)
            : d.kind === 'reward' ? reward(d) : d.kind === 'bond' ? bond(d.f) : proposal(d.p))}
        </section>
        ${payouts(j)}
        </div>
      </div>
      <aside ?inert=${quiet}>
        <section aria-labelledby="fed-h">
          <div class="head"><h2 id="fed-h">Federation</h2><span class="soft">${pips(j.here, 0, a.members.length, a.status.t)} ${j.here} of ${a.members.length} here, ${a.status.t} sign</span></div>
          ${federation(now)}
        </section>
        ${a.keys.some(k => k.active) && !a.membership?.founding ? balances() : ''}
        ${a.membership ? epoch(a.membership) : ''}
      </aside>
      ${events(quiet)}
    </main>`;
}

const problem = (w, titled) => html`<li class=${w.bad ? 'bad-box' : 'warn-box'}>
  ${titled ? html`<h2>${w.title}</h2>` : ''}${w.text ? html`<p>${w.text}</p>` : ''}<p class="soft">${capital(w.action).replace(/\.?$/, '.')}</p>${w.raw ? html`<p class="mono soft">${w.raw}</p>` : ''}</li>`;

const lost = () => html`<main class="lost"><h1><span class="bad">The member does not answer.</span></h1>
  <p>This page asks again every few seconds. Coins cannot be lost by waiting.</p>
  <p class="soft">On the machine of this member, <code>frostfed doctor</code> says what is wrong, also when the daemon does not run.</p></main>`;

const ended = () => html`<main class="lost"><h1><span class="bad">This page has no access.</span></h1>
  <p>${capital(over.message)}.</p><p>Sessions end after 12 hours, and when the member restarts. Run <code>frostfed open</code> on the machine of this member: it opens a new page.</p></main>`;

/* Decisions */

const agreed = ({ consenting: c }) => c.length > 8 ? `${c.length} members consent` : c.length ? `${names(c.map(m => m.name))} ${c.length === 1 ? 'consents' : 'consent'}` : 'Nobody consents yet';
const since = l => l.proposed ? ` Open since ${moment(l.proposed)}.` : '';

const amounts = (caption, rows, show) => html`<div class="rows" tabindex="0"><table class="paid"><caption class="sr">${caption}</caption><tbody>${rows.map(p => html`<tr><th scope="row" class="mono break">${p.address} ${p.label ?? ''}</th><td>${show(p)}</td></tr>`)}</tbody></table></div>`;
const change = sat => html`<span class="amt">${sat > 0 ? '+' : '−'}${int(Math.abs(sat))} <small>sat</small></span>`;

function proposed({ l, mine }, j) {
  const theirs = a.rows[l.id], yours = mine && a.rows[mine.id], rows = theirs && yours ? differences(yours, theirs) : [], shown = rows.slice(0, 8);
  return html`<article class="card">
    <h2>${mine ? `Your list for ${l.reference} differs in ${rows.length === 1 ? 'one row' : plural(rows.length, 'row')}` : `${l.reference} waits for your consent`}</h2>
    <p class="soft">${mine ? 'Others want' : 'Other members want'} to pay ${plural(l.payees, 'address', 'addresses')} ${btc(l.total)}.${mine ? ' The other rows are equal.' : ' You have not added a list with this name.'}${since(l)}</p>
    ${shown.length ? html`<table class="diff">
      <thead><tr><th scope="col">Payee</th><th scope="col">Your list</th><th scope="col">Proposed</th><th scope="col">Difference</th></tr></thead>
      <tbody>${shown.map(r => html`<tr><th scope="row">${r.label} ${short(r.address, 9, 6)}</th><td data-l="Your list">${sats(r.yours)}</td><td data-l="Proposed">${sats(r.theirs)}</td><td data-l="Difference" class="warn">${change(r.theirs - r.yours)}</td></tr>`)}</tbody>
    </table>${rows.length > shown.length ? html`<p class="soft">And ${plural(rows.length - shown.length, 'more row', 'more rows')}.</p>` : ''}` : ''}
    <p>${pips(l.consents, 0, a.members.length, l.needed)} ${agreed(l)}. ${l.consents + 1 === l.needed ? j.spare < 0 ? `Yours is enough, once ${word(l.needed)} are here.` : 'With yours it is paid.' : `${capital(word(l.needed))} must.`}</p>
    <div class="row"><button ?disabled=${!theirs?.length} @click=${() => consent(l, mine)}>Read the list and consent…</button><button class="plain" @click=${() => { a.kept.add(l.id); decided(); }}>${mine ? 'Keep mine' : 'Not now'}</button></div>
  </article>`;
}

function refused({ l, refusal }) {
  return html`<article class="card">
    <h2>Your member’s policy does not allow ${l.reference || 'a list'}</h2>
    <p class="soft">You added this list to pay ${plural(l.payees, 'address', 'addresses')} ${btc(l.total)}.
      The member keeps it, and consents if the reason passes.
      <code>frostfed payouts remove ${l.id.slice(0, 12)}</code> takes it back.</p>
    <p><code>${refusal.rule}</code> ${refusal.reason}</p>
    <div class="row">
      <button class="plain" @click=${() => { a.kept.add(l.id); decided(); }}>Not now</button>
    </div>
  </article>`;
}

function proposal(p) {
  const left = p.expires - height();
  const title = wish(p);
  return html`<article class="card">
    <h2>${title}</h2>
    ${p.kind === 'join' ? html`<p class="soft">A bond of ${coin(p.bond)} is locked on the chain. The name is the applicant’s own word.</p>` : ''}
    <dl class="facts">
      ${p.about ? html`<dt>Member</dt><dd>${short(p.about.peerId, 12, 8)}</dd>` : ''}
      ${p.deposit ? html`<dt>Deposit</dt><dd>${short(p.deposit, 12, 8)}</dd>` : ''}
      ${p.about && p.nextN ? html`<dt>Then</dt><dd class="num">${p.nextT} of ${p.nextN} members sign</dd>` : ''}
      <dt>Open until</dt><dd class="num">block ${int(p.expires)}, ${plural(left, 'block')} from now</dd>
    </dl>
    <p>${pips(p.approved.length, p.rejected.length, a.status.n, p.needed)} ${p.approved.length ? `Approved by ${names(p.approved.map(m => m.name))}. ${capital(word(p.needed))} must.` : `Nobody has approved. ${capital(word(p.needed))} must.`}</p>
    <div class="row"><button @click=${() => vote(p, title, true)}>Approve…</button><button @click=${() => vote(p, title, false)}>Reject…</button></div>
  </article>`;
}

const said = tables => `${names(tables.map(t => t.member.name))} ${tables.length === 1 ? 'says' : 'say'}`;

function reward({ c, same, others }) {
  const friends = same.filter(t => t.member.peerId !== a.status.self.peerId), block = int(c.height);
  return html`<article class="card">
    <h2>Who worked for block ${block}?</h2>
    <p class="soft">Its reward is ${btc(c.amount)}. ${same.length ? 'These members give a part of it to other miners than you do' : 'These members say who did'}:</p>
    <table class="diff">
      <thead><tr><th scope="col">Members</th><th scope="col">Differs by</th><th scope="col"><span class="sr">Decide</span></th></tr></thead>
      <tbody>${others.map(tables => html`<tr><th scope="row">${names(tables.map(t => t.member.name))}</th><td data-l="Differs by">${+tables[0].differs ? btc(tables[0].differs) : 'not known'}</td><td><button @click=${() => accept(c, tables)}>Compare and accept…</button></td></tr>`)}</tbody>
    </table>
    <p>${pips(same.length, 0, a.status.n, a.status.t)} ${!same.length ? 'This member does not know who worked for it' : friends.length ? `${said(friends)} the same as you` : 'Nobody says the same as you'}. ${capital(word(a.status.t))} must agree.</p>
    <div class="row"><button class="plain" @click=${() => { a.kept.add(c.outpoint); decided(); }}>${same.length ? 'Keep mine' : 'Not now'}</button></div>
  </article>`;
}

const bond = f => html`<article class="card"><h2>Pay your bond</h2>
  <p>Send exactly ${btc(f.depositAmount)} in one output to</p><p class="mono break">${f.depositAddress}</p>
  <p class="soft">It stays yours: if the federation is not founded, it comes back to you.</p>
  <div class="row"><button @click=${e => copy(e, f.depositAddress)}>Copy the address</button></div></article>`;

const decided = () => { draw(); document.getElementById('waits')?.focus(); }; // the button that had the focus is gone

/* Each decision takes a second step, which says what it does and begins on "Not now". */
function decide(title, text, verb, method, message, done = () => {}) {
  let error = '', busy = false;
  const show = () => render(html`<h2 id="confirm-title">${title}</h2>${text}
    ${error ? html`<p class="bad" role="alert">${capital(error.message)}. ${error.hint ? capital(error.hint) + '.' : ''}</p>` : ''}
    <div class="row"><button autofocus @click=${() => confirm.close()}>Not now</button><button class="main" ?disabled=${busy} @click=${go}>${verb}</button></div>`, confirm);
  const go = async () => {
    if (busy) return;
    if (silent()) { error = new Error('The member does not answer, so this may be old'); return show(); }
    busy = true; show();
    try { await ask(method, message); done(); await load(); confirm.close(); decided(); } catch (e) { error = e.code ? e : new Error('The member did not answer. Look at the page before you try again'); busy = false; show(); }
  };
  show();
  confirm.showModal();
}

const consent = (l, mine) => decide(`Consent to pay ${l.reference}?`, html`<p class="soft">${btc(l.total)} go to ${plural(l.payees, 'address', 'addresses')}, as soon as ${word(l.needed)} ${l.needed === 1 ? 'member consents' : 'members consent'} to this list.
  ${mine ? 'It replaces your own list with this name. ' : ''}You can take your consent back until the payment is signed.</p>${amounts('All payees', a.rows[l.id], p => sats(p.amount))}`, 'Consent', 'Pay', { listId: l.id });
const vote = (p, title, approve) => decide(`${approve ? 'Approve' : 'Reject'}: ${title}?`, html`<p class="soft">${!approve ? '' : p.kind === 'join' ? 'With the next epoch the new member holds a share of the key and signs payouts. ' : 'It takes effect with the next epoch. '}You have one vote, and cannot change it.</p>`,
  approve ? 'Approve' : 'Reject', 'Vote', { proposal: p.id, approve });

async function accept(c, tables) {
  let diff, why;
  try { diff = await ask('DiffReward', { outpoint: c.outpoint, member: tables[0].member.peerId }); } catch (e) { why = e.code ? e.message : 'the member did not answer'; }
  if (over || confirm.open) return draw(); // another question was asked meanwhile
  const behind = Number(diff?.behind ?? 0);
  decide(`Accept what ${said(tables)} about block ${int(c.height)}?`, html`<p class="soft">As soon as ${word(a.status.t)} members agree on this table, the pool owes ${btc(c.amount)} to its miners, and nobody can change that. Until then you can accept another one.</p>
    ${diff ? html`<p>${behind ? `The pool node of ${behind > 0 ? diff.member.name : 'this member'} had counted ${plural(Math.abs(behind), 'share')} less. ` : ''}${plural(diff.miners.length, 'miner')} of ${int(diff.accounts)} would get more or less than by your table:</p>
      ${amounts('Differences', diff.miners, m => change(m.difference))}` : html`<p class="warn">There is nothing to compare: ${why}.</p>`}`,
  'Accept', 'AcceptReward', { outpoint: c.outpoint, owners: tables[0].owners }, () => a.kept.add(c.outpoint)); // the others see it a moment later
}

const copy = async (e, text) => { const b = e.target; await navigator.clipboard.writeText(text); b.textContent = 'Copied'; };

/* Payouts */

function payouts(j) {
  const open = a.lists.filter(l => isOpen(l) && !isOutdone(l, a.lists) && !j.decisions.some(d => d.l === l || d.mine === l)).reverse(), done = a.lists.filter(isPaid).sort((x, y) => y.height - x.height);
  if (!a.lists.length) return a.membership?.founding ? '' : html`<section class="list"><h2>Payouts</h2><p class="soft">None yet. Each member adds the same list with <code>frostfed payouts add week-1.csv</code>.</p></section>`;
  return html`<section class="list"><h2>Payouts</h2>
    ${open.length ? html`<ul>${open.map(l => flight(l, j))}</ul>` : html`<p class="soft none">None under way.</p>`}
    <table class="paid"><caption class="sr">Paid</caption><tbody>${done.slice(0, 8).map(l => html`<tr><th scope="row">${l.reference}</th><td class="soft wide">${plural(l.payees, 'address', 'addresses')}</td><td>${btc(l.total)}</td><td class="soft">${l.confirmed ? html`${moment(l.confirmed)}, ` : ''}${plural(Math.max(0, height() - l.height + 1), 'block')} deep</td></tr>`)}</tbody></table>
  </section>`;
}

function flight(l, j) {
  const step = { REQUEST_STATE_SIGNED: 2, REQUEST_STATE_APPROVED: 1 }[l.state] ?? 0, stuck = step < 2 && j.spare < 0;
  const steps = [step ? 'Consent' : `${l.consents} of ${l.needed} consent`, 'Signatures', 'Mempool', 'Block'];
  return html`<li class="flight">
    <div class="head"><h3>${l.reference}</h3><span>${btc(l.total)}</span></div>
    <ol class="steps" aria-label="Progress">${steps.map((t, i) => html`<li class=${i < step ? 'done' : i === step ? (stuck ? 'stuck' : 'doing') : ''} aria-current=${i === step ? 'step' : nothing}>${t}</li>`)}</ol>
    <p class="soft">${l.own ? '' : 'You do not consent to this list. '}${step === 2 ? 'In the mempool, waits for a block.' : stuck ? html`<span class="bad">Stuck:</span> too few members are here. It continues by itself when one comes back.` : !step && l.consenting.length ? `${agreed(l)}. ${capital(word(l.needed))} must.` : l.waits ? `Waits: ${l.waits.replace(/\d+(?= sat)/g, int)}.` : step ? 'Enough consent. Being signed.' : 'Waits for the consent of more members.'}</p>
    ${l.against.map(v => html`<p class="soft">${v.member.name}: ${v.verdict.reason || v.verdict.rule}</p>`)}
  </li>`;
}

/* The federation as a picture: lines are the ways that messages take */

function federation(now) {
  const others = a.members.filter(m => !m.self), W = 360, H = 252, cx = W / 2, cy = H / 2, at = {};
  others.forEach((m, i) => { const r = (i + .5) / others.length * 2 * Math.PI - Math.PI / 2; at[m.member.peerId] = [cx + 126 * Math.cos(r), cy + 78 * Math.sin(r)]; });
  const here = id => at[id] ?? [cx, cy];
  const gone = m => m.lastSeen ? ago(m.lastSeen, now) : 'now';
  const way = m => !m.up ? (gone(m) === 'now' ? 'away' : 'away for ' + gone(m)) : m.route === 'members' ? `over ${names(m.hops.map(h => h.name)) || 'members'}` : m.route === 'relayed' ? `relayed${m.relay ? ' by ' + m.relay.name : ''}` : 'direct';
  const rtt = m => m.up ? (m.rttMs < 1 ? '< 1 ms' : Math.round(m.rttMs) + ' ms') : '';
  const line = m => {
    if (!m.up) return nothing;
    const [x, y] = here(m.member.peerId), [fx, fy] = m.route === 'members' && m.hops.length ? here(m.hops.at(-1).peerId) : [cx, cy];
    if (m.route !== 'members') return svg`<path class=${m.route === 'relayed' ? 'relayed' : 'direct'} d="M${fx} ${fy}L${x} ${y}"></path>`;
    const mx = (x + fx) / 2, my = (y + fy) / 2, far = Math.hypot(mx - cx, my - cy), [ox, oy] = far > 1 ? [(mx - cx) / far, (my - cy) / far] : [0, 1], bend = far > 40 ? 34 : 84;
    return svg`<path class="over" d="M${fx} ${fy}Q${mx + ox * bend} ${my + oy * bend} ${x} ${y}"></path>`; // around the centre
  };
  const node = m => {
    const [x, y] = here(m.member.peerId), up = y < cy + 1 ? -1 : 1, base = up < 0 ? y - 38 : y + 36;
    return svg`<g class=${m.up ? 'node' : 'node away'}><circle cx=${x} cy=${y} r="17"></circle><text class="letter" x=${x} y=${y + 4.5}>${(m.member.name[0] ?? '?').toUpperCase()}</text>
      <text class="name" x=${x} y=${base}>${m.member.name}</text><text class="way" x=${x} y=${base + 15}>${[way(m) === 'direct' ? '' : way(m), rtt(m)].filter(Boolean).join(', ')}</text></g>`;
  };
  if (!others.length) return '';
  if (others.length > 6) return table(others, way, rtt);
  return html`<svg class="fed" viewBox="0 0 ${W} ${H}" aria-hidden="true">${others.map(line)}${others.map(node)}
      <g class="node self"><circle cx=${cx} cy=${cy} r="21"></circle><text class="letter" x=${cx} y=${cy + 4.5}>you</text></g></svg>
    <ul class="sr">${others.map(m => html`<li>${m.member.name}: ${way(m)} ${rtt(m)}</li>`)}</ul>`;
}
function table(others, way, rtt) { // of many, only those that are not just fine
  const direct = others.filter(m => m.up && way(m) === 'direct'), odd = others.filter(m => !direct.includes(m)).sort((x, y) => x.up - y.up);
  const ms = direct.map(m => m.rttMs).sort((x, y) => x - y);
  return html`<table class="paid"><tbody>${odd.map(m => html`<tr><th scope="row">${m.member.name}</th><td class=${m.up ? 'soft' : 'warn'}>${way(m)}</td><td>${rtt(m)}</td></tr>`)}
    <tr><th scope="row">${odd.length ? `${direct.length} others` : 'All'}</th><td class="soft">direct</td><td>${ms.length ? `up to ${Math.round(ms.at(-1))} ms` : ''}</td></tr></tbody></table>`;
}

/* Money and epoch */

function balances() {
  const m = money(a), W = 360, parts = [['spendable', m.spendable], ['bound', m.bound], ['immature', m.immature]].filter(p => p[1] > 0);
  let x = 0;
  if (!m.total) return html`<section aria-labelledby="money-h"><h2 id="money-h">Balance</h2><p class="soft">No coins yet. <code>frostfed address new</code> shows where to send them.</p></section>`;
  return html`<section aria-labelledby="money-h"><div class="head"><h2 id="money-h">Balance</h2></div>
    <p class="total">${btc(m.total)}</p>
    <svg class="bar" viewBox="0 0 ${W} 8" preserveAspectRatio="none" aria-hidden="true">${parts.map(([k, v]) => { const w = Math.max(4, v / m.total * (W - 2 * (parts.length - 1))), r = svg`<rect class=${k} x=${x} width=${w} height="8"></rect>`; x += w + 2; return r; })}</svg>
    <dl class="sums">
      <dt class="spendable">Can be spent</dt><dd>${btc(m.spendable, false)}</dd>
      ${m.bound ? html`<dt class="bound">Bound to payouts<small>what is left over returns as change</small></dt><dd>${btc(m.bound, false)}</dd>` : ''}
      ${m.immature ? html`<dt class="immature">Too young<small>rewards, the first can be spent in ${plural(m.ripe, 'block')}</small></dt><dd>${btc(m.immature, false)}</dd>` : ''}
    </dl></section>`;
}

function epoch(e) {
  if (e.founding) return html`<section><div class="head"><h2>Founding</h2></div><dl class="sums">${e.founding.founders.map(f => html`<dt class=${f.ripe ? 'spendable' : 'immature'}>${f.member.name}</dt><dd class="soft">${f.ripe ? 'bond is locked' : f.deposit ? plural(f.confirmations, 'block') + ' deep' : f.signed ? 'bond not seen yet' : 'getting ready'}</dd>`)}</dl></section>`;
  const self = a.status.self.peerId, voted = e.proposals.filter(p => p.open && [...p.approved, ...p.rejected].some(m => m.peerId === self));
  const stages = { generating: 'its key is being made', sealed: 'being signed', signed: 'waits for a block', mined: plural(e.confirmations, 'block') + ' deep' };
  const same = new Set(e.members.map(m => m.bond)).size === 1, sum = e.members.reduce((s, m) => s + +m.bond, 0), tip = height();
  return html`<section aria-labelledby="epoch-h"><div class="head"><h2 id="epoch-h">Epoch ${e.epoch}</h2><span class="soft num">since block ${int(e.since)}</span></div>
    <dl class="sums plain">
      <dt>Bonds<small>${same ? html`${plural(e.members.length, 'member')}, ${coin(e.members[0].bond)} each` : ''}</small></dt><dd>${btc(sum, false)}</dd>
      <dt>Pot, for fees</dt><dd>${btc(e.pot, false)}</dd>
      ${voted.map(p => html`<dt>${{ join: `${p.name} joins`, leave: `${p.about?.name} leaves`, remove: `${p.about?.name} is expelled`, refresh: 'Renewal' }[p.kind]}<small>you ${p.approved.some(m => m.peerId === self) ? 'approved' : 'rejected'}</small></dt><dd>${p.approved.length} of ${p.needed} approve</dd>`)}
      ${stages[e.stage] ? html`<dt>Next epoch</dt><dd>${stages[e.stage]}</dd>` : ''}
      <dt>Renewed before<small>else each may take its bond and go</small></dt><dd class=${e.exitHeight - tip < 144 ? 'warn' : ''}>block ${int(e.exitHeight)}</dd>
    </dl></section>`;
}

function events(quiet) {
  const list = story(a), shown = all ? list : list.slice(0, 7);
  if (!list.length) return '';
  return html`<section class="log" ?inert=${quiet} aria-labelledby="log-h"><h2 id="log-h">What happened</h2>
    <ol>${shown.map(e => html`<li class=${e.kind}><time datetime=${e.time} title=${e.time}>${moment(e.time)}</time><span>${e.text}${e.more ? html` <small class="soft">${e.more}</small>` : ''}</span>${e.sat ? html`<span class="sum">+ ${btc(e.sat)}</span>` : ''}</li>`)}</ol>
    ${list.length > 7 ? html`<button class="plain" aria-expanded=${all} @click=${() => { all = !all; draw(); }}>${all ? 'Show less' : `Show ${list.length - 7} more`}</button>` : ''}</section>`;
}

draw();
try { await enter(); } catch (e) { over = e.code ? e : new Error('The member did not answer'); }
draw();
if (!over) {
  refresh(); follow();
  setInterval(beat, 5000);
  setInterval(() => { if (silent()) draw(); }, 1000);
  document.addEventListener('visibilitychange', () => { if (!document.hidden) beat(); }); // browsers slow the timers of hidden pages
}
