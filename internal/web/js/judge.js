// What the API's answers mean for a person. Pure functions: no page, no clock.
import { names, plural, word, capital } from './format.js';

const is = (l, ...states) => states.some(s => l.state === 'REQUEST_STATE_' + s);
export const isPaid = l => is(l, 'CONFIRMED');
export const isOpen = l => is(l, 'WAITING', 'REFUSED', 'APPROVED', 'SIGNED');
/** Is another list with this reference signed or paid? Then this one never will be. */
export const isOutdone = (l, lists) => lists.some(m => m.id !== l.id && m.reference === l.reference && is(m, 'SIGNED', 'CONFIRMED'));

export function judge(a) {
  const { status, members, membership } = a, self = status.self.peerId;
  const away = members.filter(m => !m.self && !m.up), here = members.length - away.length, spare = here - status.t;
  const decisions = [], wrong = [];

  for (const l of a.lists) {
    if (l.own || !is(l, 'WAITING', 'REFUSED') || a.kept.has(l.id) || isOutdone(l, a.lists)) continue;
    // This member's policy judges only the lists that its operator added.
    const refusal = l.against.find(v => v.member.peerId === self && v.verdict.rule !== 'list_differs')?.verdict;
    if (refusal) decisions.push({ kind: 'refused', l, refusal });
    else decisions.push({ kind: 'list', l, mine: a.lists.find(m => m.own && m.reference === l.reference) });
  }
  for (const p of membership?.proposals ?? [])
    if (p.open && ![...p.approved, ...p.rejected].some(m => m.peerId === self)) decisions.push({ kind: 'proposal', p });
  for (const c of disputed(a)) {
    const own = c.tables.find(t => t.member.peerId === self)?.owners, others = new Map();
    for (const t of c.tables) if (t.owners !== own) others.set(t.owners, [...others.get(t.owners) ?? [], t]);
    if (others.size && !a.kept.has(c.outpoint))
      decisions.push({ kind: 'reward', c, same: c.tables.filter(t => t.owners === own), others: [...others.values()].sort((x, y) => y.length - x.length) }); // members by table, most first
  }
  const founding = membership?.founding;
  if (founding?.stage === 'depositing' && !founding.founders.find(f => f.member.peerId === self)?.deposit) decisions.push({ kind: 'bond', f: founding });

  for (const u of status.unready) if (u.check !== 'members' && !(u.check === 'key' && founding)) wrong.push({ bad: true, title: titles[u.check] ?? capital(u.reason), raw: titles[u.check] && u.reason, action: u.action });
  if (away.length) wrong.push({ bad: spare < 0, title: `${names(away.map(m => m.member.name))} ${away.length > 1 ? 'are' : 'is'} away`,
    text: `${capital(word(here))} of ${word(members.length)} ${here === 1 ? 'is' : 'are'} here, and ${word(status.t)} must sign. ${spare < 0 ? `${capital(word(-spare))} must come back.` : spare === 0 ? 'If one more goes, nothing is paid.' : ''}`,
    action: 'Ask by another channel whether the machine runs.' });
  for (const e of a.evidence) wrong.push({ bad: true, title: `There is proof against ${e.culprit.name}`, text: e.kind.replaceAll('_', ' '), action: "'frostfed evidence' says more" });
  wrong.push(...coinsInTrouble(a, decisions));

  let can = status.ready ? { ok: true, text: 'Ready to sign.' } : { ok: false, text: 'Cannot sign.' };
  if (founding) can = { ok: null, text: 'Not founded yet.' };
  const w = decisions.length;
  return { can, wrong, decisions, away, here, spare,
    health: wrong.length === 0 ? { ok: true, text: 'Nothing is wrong.' } : { ok: false, bad: wrong.some(x => x.bad), text: wrong.length === 1 ? wrong[0].title + '.' : `${capital(word(wrong.length))} things are wrong.` },
    waits: w ? { ok: false, text: `${capital(word(w))} ${w === 1 ? 'decision waits' : 'decisions wait'} for you.` } : { ok: true, text: 'Nothing waits for you.' } };
}

const titles = { chain: 'The Bitcoin node does not answer', tip: 'The Bitcoin node is behind', key: 'There is no key yet', log: 'This member does not vote on payments yet' };

/** Rewards on whose owners the members still do not agree after they have tried to settle it. */
const disputed = ({ pool, status }) => (pool?.coins ?? []).filter(c => c.state === 'open' && status.tip?.height > c.height + 72);

/** Coins that do not reach their owners by themselves, as 'frostfed doctor' sees them. */
function coinsInTrouble(a, decisions) {
  const coins = a.pool?.coins ?? [], { lost = [], waiting = [] } = a.membership ?? {}, late = disputed(a);
  const blocks = list => list.length === 1 ? `block ${list[0].height.toLocaleString('en')}` : plural(list.length, 'block');
  return [
    { list: late, title: l => `Nobody is paid for ${blocks(l)}`, text: 'The members do not agree on who worked for it.', bad: true,
      action: late.every(c => decisions.some(d => d.c === c)) ? 'Decide below' : "'frostfed pool' shows what they say. People decide with 'frostfed pool accept'" },
    { list: coins.filter(c => c.state === 'unknown'), title: l => `${plural(l.length, 'coin')} of the pool without an owner`, text: 'No block of the pool made it.',
      action: "Find out whom it was meant for. 'frostfed pool accept --shares' names them" },
    { list: coins.filter(c => c.outdated), title: l => `An old address of the pool was paid by ${blocks(l)}`, text: 'Its miners are paid, but later coins there will be lost.',
      action: "Find the pool node that has it in its configuration. 'frostfed pool address' prints the new one" },
    { list: waiting, title: l => `${plural(l.length, 'coin')} of past epochs not moved yet`, text: 'Nobody can spend them when the next epoch begins.', bad: true, action: "Start the members of those epochs that are away, and ask them to run 'frostfed doctor'" },
    { list: lost, title: l => `${plural(l.length, 'coin')} lost at old addresses`, text: 'Somebody paid to an address of a past epoch.', bad: true, action: "Find out who, and give them a new one with 'frostfed address new'" },
  ].filter(x => x.list.length).map(({ list, title, ...x }) => ({ ...x, title: title(list), raw: list[0].outpoint }));
}

/** Rows that two lists do not share, the largest difference first. */
export function differences(mine, theirs) {
  const rows = new Map(mine.map(p => [p.address, { address: p.address, label: p.label, yours: Number(p.amount), theirs: 0 }]));
  for (const p of theirs) rows.set(p.address, { yours: 0, label: p.label, ...rows.get(p.address), address: p.address, theirs: Number(p.amount) });
  return [...rows.values()].filter(r => r.yours !== r.theirs).sort((x, y) => Math.abs(y.theirs - y.yours) - Math.abs(x.theirs - x.yours));
}

/** Satoshi that can be spent now, are bound to payouts, or are too young. */
export function money(a) {
  const young = a.coins.filter(c => c.coinbase && c.confirmations < 100), immature = young.reduce((s, c) => s + Number(c.amount), 0);
  const total = a.keys.reduce((s, k) => s + Number(k.balance), 0), bound = a.keys.reduce((s, k) => s + Number(k.pending), 0);
  return { total, immature, bound, spendable: Math.max(0, total - bound - immature), ripe: young.length ? 100 - Math.max(...young.map(c => c.confirmations)) : 0 };
}

/** What somebody proposes about the members. */
export const wish = p => ({ join: `${p.name} wants to join`, leave: `${p.about?.name} wants to leave`, remove: `Expel ${p.about?.name}: ${p.reason}`, refresh: 'Begin a new epoch with the same members' })[p.kind];

/** One sentence per event worth a person's time, the newest first. */
export function story(a) {
  const name = id => a.lists.find(l => l.requestId === id)?.reference || 'a request', own = new Set(a.lists.map(l => l.txid)), out = [], told = new Set();
  const votes = new Map(a.events.filter(e => e.proposalChanged).map(e => [e.proposalChanged.proposal.id, e])); // the newest on each proposal
  for (const e of a.events) {
    const k = Object.keys(e).find(k => typeof e[k] === 'object'), v = e[k], add = (text, kind = '', more = '') => out.push({ time: e.time, text, kind, more, sat: v.amount });
    if (k !== 'peerChanged' && k !== 'proposalChanged') { const same = k + JSON.stringify(v); if (told.has(same)) continue; told.add(same); } // some come again after a restart
    if (k === 'requestProposed') add(`${v.proposer.name} wants ${name(v.requestId)}`);
    if (k === 'requestSigned') add(`${name(v.requestId)} is signed`);
    if (k === 'requestConfirmed') add(`${name(v.requestId)} is paid`, 'good', 'block ' + v.height.toLocaleString('en'));
    if (k === 'coinReceived' && !own.has(v.txid)) add('Coin received', 'good', 'block ' + v.height.toLocaleString('en')); // change is no news
    if (k === 'peerChanged') add(v.connected ? `${v.peer.name} is connected` : `${v.peer.name} went away`, v.connected ? '' : 'warn');
    if (k === 'evidenceFound') add(`Proof against ${v.culprit.name}`, 'bad', v.kind.replaceAll('_', ' '));
    if (k === 'proposalChanged' && votes.get(v.proposal.id) === e) add(wish(v.proposal), '', `${v.proposal.approved.length} of ${v.proposal.needed} approve`);
    if (k === 'epochActive') add(`Epoch ${v.epoch} begins`, 'good', `${plural(v.n, 'member')}, ${v.t} sign`);
  }
  return out.reverse();
}
