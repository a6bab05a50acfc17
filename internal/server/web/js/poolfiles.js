// Verifies a pool's public files, as docs/spec/pool-files.md specifies them. Package pool does the same in Go, and a
// test compares the results. Amounts are numbers of satoshis.
import * as secp from '../third_party/@noble/secp256k1/index.js';
import * as ed from '../third_party/@noble/ed25519/index.js';
import { sha256, sha512 } from '../third_party/@noble/hashes/sha2.js';
import { bech32, bech32m, createBase58check } from '../third_party/@scure/base/index.js';

// Browsers offer crypto.subtle only over https.
secp.hashes.sha256 = sha256;
ed.hashes.sha512 = sha512;

const { hexToBytes, bytesToHex: hex, concatBytes: concat } = secp.etc;
const utf8 = text => new TextEncoder().encode(text);
const text = bytes => new TextDecoder().decode(bytes);
const u8 = (...values) => Uint8Array.of(...values);
const same = (a, b) => hex(a) === hex(b);
const isZero = bytes => bytes.every(b => b === 0);
const sum = numbers => numbers.reduce((a, b) => a + b, 0);
const MAX_MONEY = 21e14, NO_ROUTE = 255;

function tagged(tag, ...parts) {
  const prefix = sha256(utf8(tag));
  return sha256(concat(prefix, prefix, ...parts));
}
const poolHash = (name, ...parts) => tagged('frostfed/v1/pool/' + name, ...parts);
const bigEndian = (n, size) => hexToBytes(n.toString(16).padStart(2 * size, '0'));
const littleEndian = (n, size) => bigEndian(n, size).reverse();

/** A file is malformed, forged or inconsistent. Any other error means that a file could not be checked. */
export class Invalid extends Error {}

function must(condition, problem) {
  if (!condition) throw new Invalid(problem);
}

class Reader {
  constructor(data) { this.data = data; this.at = 0; }
  get done() { return this.at === this.data.length; }
  bytes(n) {
    must(n <= this.data.length - this.at, 'it ends too early');
    return this.data.subarray(this.at, this.at += n);
  }
  int(size) { return this.bytes(size).reduce((n, b) => 256 * n + b, 0); }
  little(size) { return this.bytes(size).reduceRight((n, b) => 256 * n + b, 0); }
  prefixed(size) { return this.bytes(this.int(size)); }
  expect(...values) { must(same(this.bytes(values.length), u8(...values)), 'it has an unknown format'); }
  list(size, item) {
    const items = [];
    for (let n = this.int(size); n > 0; n--) items.push(item());
    return items;
  }
  /** Returns the bytes that were read since a position. */
  since(start) { return this.data.subarray(start, this.at); }
}

/** Fetches a file of at most limit bytes from beside the page, and lets decode read all of it. */
async function load(name, limit, decode) {
  try {
    const response = await fetch(name, { signal: AbortSignal.timeout(60_000) });
    if (!response.ok) throw new Error(`the server answers with status ${response.status}`);
    const stream = response.body.getReader(), chunks = [];
    for (let size = 0, next; !(next = await stream.read()).done; chunks.push(next.value)) {
      if ((size += next.value.length) > limit) await stream.cancel();
      must(size <= limit, 'it is too large');
    }
    const r = new Reader(new Uint8Array(await new Blob(chunks).arrayBuffer())), value = decode(r);
    must(r.done, 'it has extra bytes');
    return value;
  } catch (e) {
    throw new (e instanceof Invalid ? Invalid : Error)(`${name}: ${e.message}`);
  }
}

/** Returns whether a library's check succeeds. The libraries throw for some malformed values. */
function holds(check) {
  try { return Boolean(check()); } catch { return false; }
}
const signs = (key, message, signature) => holds(() => secp.schnorr.verify(signature, message, key));

// Addresses and accounts

const networks = new Map([
  ['mainnet', { prefix: 'bc', p2pkh: 0, p2sh: 5 }], ['testnet4', { prefix: 'tb', p2pkh: 111, p2sh: 196 }],
  ['signet', { prefix: 'tb', p2pkh: 111, p2sh: 196 }], ['regtest', { prefix: 'bcrt', p2pkh: 111, p2sh: 196 }],
]);

/** The payable output scripts, each with its dust limit. */
const forms = [
  [/^76a914.{40}88ac$/, 546], [/^a914.{40}87$/, 540], [/^0014.{40}$/, 294], [/^(00|51)20.{64}$/, 330],
];
const dustLimit = script => forms.find(([pattern]) => pattern.test(hex(script)))?.[1];
const isTaproot = script => /^5120.{64}$/.test(hex(script));

/** Returns the script of a payable address of the network, or undefined. */
function scriptOf(network, address) {
  const { prefix, p2pkh, p2sh } = networks.get(network);
  for (const [version, code] of [bech32, bech32m].entries()) {
    const decoded = code.decodeUnsafe(address);
    const program = decoded?.prefix === prefix && decoded.words[0] === version &&
      code.fromWordsUnsafe(decoded.words.slice(1));
    if (!program) continue;
    const script = concat(u8(version && 0x51, program.length), program);
    const isOnCurve = !version || holds(() => secp.Point.fromBytes(concat(u8(2), program)));
    return dustLimit(script) && isOnCurve ? script : undefined;
  }
  let payload;
  if (!holds(() => (payload = createBase58check(sha256).decode(address)).length === 21)) return undefined;
  if (payload[0] === p2pkh) return concat(u8(0x76, 0xa9, 20), payload.subarray(1), u8(0x88, 0xac));
  if (payload[0] === p2sh) return concat(u8(0xa9, 20), payload.subarray(1), u8(0x87));
  return undefined;
}

/** Returns the script of a login's address, which is its first run of letters and digits, or undefined. */
export const accountOf = (network, login) => scriptOf(network, /[0-9A-Za-z]+/.exec(login)?.[0] ?? '');

/** Returns the smallest balance that a payday pays to a script, at a fee rate in sat/vB. */
export const threshold = (script, rate) =>
  Math.max(100 * Math.ceil(rate * (9 + script.length)), Math.ceil(1.5 * dustLimit(script)));

// Statement and key chain

/**
 * Verifies the newest statement, and returns it with its charter's name and network, and the pool's address.
 * federation is the expected ID in hexadecimal, and knownAddress the pool's address at an earlier visit. Both may be
 * missing, and then nothing shows whose statement it is.
 */
export async function verifyStatement(federation, knownAddress) {
  const id = await load('latest', 128, r => {
    const pointer = text(r.bytes(r.data.length)).trim().toLowerCase();
    must(/^[0-9a-f]{64}$/.test(pointer), 'it holds no hash');
    return pointer;
  });
  const statement = await load('statements/' + id, 256 + 200_000 * 148, r => readStatement(r, id));
  must(!federation || hex(statement.federation) === federation.toLowerCase(),
    'the files belong to another federation than your link names');
  const { name, network, keys } = await load('keys/' + hex(statement.signer), 1 << 20, r => readChain(r, statement));
  const known = knownAddress && scriptOf(network, knownAddress);
  must(!knownAddress || known && isTaproot(known) && keys.some(key => same(key, known.subarray(2))),
    'the statement’s key does not descend from the pool address in your link, so the statement is old or forged');
  const address = bech32m.encode(networks.get(network).prefix, [1, ...bech32m.toWords(statement.signer)]);
  return { ...statement, federation: hex(statement.federation), name, network, address };
}

function readStatement(r, id) {
  r.expect(1);
  const federation = r.bytes(32), signer = r.bytes(32);
  r.bytes(8); // the number
  const height = r.int(4), block = hex(r.bytes(32).toReversed()), time = r.int(8), minCredit = r.int(8);
  const entries = r.list(4, () => readEntry(r));
  const hash = poolHash('statement of UTXOs', r.since(0));
  must(hex(hash) === id && signs(signer, hash, r.bytes(64)), 'its hash or its signature is wrong');
  must(entries.every((e, i) => i === 0 || entries[i - 1].order < e.order), 'a UTXO is repeated or out of order');
  must(sum(entries.map(e => e.height && e.value)) <= MAX_MONEY, 'its amounts are impossible');
  return { federation, signer, height, block, time, minCredit, entries };
}

function readEntry(r) {
  const txid = r.bytes(32), output = r.int(4), value = r.int(8), script = r.prefixed(1), height = r.int(4);
  const state = [undefined, 'undecided', 'provisional', 'carry', 'batch'][r.int(1)];
  const index = r.bytes(32), will = r.bytes(32), isUndecided = state === 'undecided';
  must(state && value <= MAX_MONEY && isTaproot(script), 'an entry is impossible');
  must(isUndecided === isZero(index) && (!isUndecided || isZero(will)), 'an entry contradicts its state');
  const order = hex(txid) + hex(bigEndian(output, 4)), outpoint = `${hex(txid.toReversed())}:${output}`;
  return { txid, output, order, outpoint, value, script, height, state, index, will };
}

function readChain(r, { federation, signer }) {
  r.expect(1);
  const charter = r.prefixed(4);
  must(same(tagged('frostfed/v1/charter/7', charter), federation), 'its charter is not that of the federation');
  const { name, network, founders } = readCharter(new Reader(charter));
  const message = (generation, key) => poolHash('key', federation, bigEndian(generation, 4), key);
  const keys = [r.bytes(32)], unused = new Set(founders);
  const endorsements = r.list(1, () => {
    const identity = r.bytes(32), signature = r.bytes(64);
    const isValid = holds(() => ed.verify(signature, message(0, keys[0]), identity, { zip215: false }));
    must(unused.delete(hex(identity)) && isValid, 'an endorsement is repeated, wrong, or not a founder’s');
  });
  must(3 * endorsements.length >= 2 * founders.length, 'too few founders endorse the first key');
  r.list(2, () => {
    const key = r.bytes(32);
    must(signs(keys.at(-1), message(keys.length, key), r.bytes(64)), 'a certificate has a wrong signature');
    keys.push(key);
  });
  must(same(keys.at(-1), signer), 'it does not end with the statement’s signer');
  return { name, network, keys };
}

function readCharter(r) {
  r.expect(7);
  const name = text(r.prefixed(1)), network = text(r.prefixed(1));
  const founders = r.list(1, () => {
    if (r.int(1) === 2) { // the card has a signed refund address
      r.prefixed(1);
      r.bytes(64);
    }
    r.prefixed(1); // its name
    const identity = r.bytes(32);
    r.bytes(105); // other keys and the date
    r.list(1, () => r.prefixed(1)); // addresses
    r.bytes(192); // signatures
    return hex(identity);
  });
  must(networks.has(network) && founders.length > 0, 'its charter is impossible');
  return { name, network, founders };
}

// Tables

/** Returns the account's row in an entry's table, or undefined if the table proves that there is none. */
async function findRow(entry, account = u8()) {
  const folder = 'tables/' + hex(entry.index);
  const shards = await load(folder + '/index', 11_267, r => {
    must(same(poolHash('index', r.data), entry.index), 'it is not the index that the statement names');
    r.expect(1);
    const list = r.list(2, () => ({ hash: r.bytes(32), sum: r.int(8), size: r.int(4) }));
    must([1, 256].includes(list.length) && list.every(s => s.size <= 2 ** 29 && !s.size === !s.sum), 'it is malformed');
    must(sum(list.map(s => s.sum)) === entry.value, 'its shards do not add up to the UTXO’s value');
    return list;
  });
  const shardOf = id => shards.length === 1 ? 0 : poolHash('account', id)[0];
  const number = shardOf(account), shard = shards[number];
  if (!shard.size) return undefined;
  return load(`${folder}/${hex(u8(number))}`, shard.size, r => {
    must(same(poolHash('shard', r.data), shard.hash), 'it is not the shard that the index names');
    let found, total = 0;
    for (let previous = ''; !r.done;) {
      const id = r.prefixed(1), row = { amount: r.int(8), credited: r.int(4), route: r.bytes(2) };
      must(dustLimit(id) && row.amount > 0 && hex(id) > previous && shardOf(id) === number, 'a row is malformed');
      if (same(id, account)) found = row;
      previous = hex(id);
      total += row.amount;
    }
    must(total === shard.sum, 'its rows do not add up to the sum in the index');
    return found;
  });
}

// Wills

/** Reads a transaction of a will, and verifies that it validly spends an output that comes from outside the file. */
function readTransaction(r, spent) {
  const version = u8(3, 0, 0, 0), lockTime = u8(0, 0, 0, 0);
  r.expect(...version, 0, 1); // with the marker and flag of BIP 144
  const start = r.at;
  r.expect(1);
  const outpoint = r.bytes(36);
  r.expect(0);
  const lock = r.little(4), outputsStart = r.at + 1;
  const outputs = r.list(1, () => ({ value: r.little(8), script: r.prefixed(1) }));
  const body = r.since(start), outputBytes = r.since(outputsStart);
  r.expect(1, 64);
  const signature = r.bytes(64);
  r.expect(...lockTime);
  must(lock <= 0xffff && outputs.length > 0 && outputs.length <= 202 && outputs.every(o => o.script.length <= 34),
    'a transaction is malformed');
  must(same(outpoint, concat(spent.txid, littleEndian(spent.output, 4))), 'it spends another output');
  must(sum(outputs.map(o => o.value)) <= spent.value, 'it pays more than its input holds');
  const committed = [ // BIP 341, SIGHASH_DEFAULT
    outpoint, littleEndian(spent.value, 8), concat(u8(spent.script.length), spent.script), littleEndian(lock, 4),
    outputBytes,
  ].map(part => sha256(part));
  const sighash = tagged('TapSighash', u8(0, 0), version, lockTime, ...committed, u8(0, 0, 0, 0, 0));
  must(isTaproot(spent.script) && signs(spent.script.subarray(2), sighash, signature), 'its signature is wrong');
  return { txid: sha256(sha256(concat(version, body, lockTime))), lock, outputs };
}

const loadPart = (name, id, spent, maxLevel) => load(name, 64 << 10, r => {
  r.expect(1);
  const level = r.int(1), txs = r.list(1, () => readTransaction(r, spent)), children = r.list(1, () => r.bytes(32));
  must(level === 0 ? txs.length >= 1 && txs.length <= 5 && !children.length
    : txs.length === 1 && children.length > 0 && children.length <= txs[0].outputs.length, 'it is malformed');
  const hash = poolHash('will part', u8(level, txs.length), ...txs.map(t => t.txid), u8(children.length), ...children);
  must(same(hash, id) && level <= maxLevel, 'it does not belong to the will that the statement names');
  return { level, txs, children };
});

/** Follows a row's route through the will. Returns what each rung pays the account, and when the will opens. */
async function findRungs(entry, account, route) {
  let name = `wills/${hex(entry.will)}/root`, part = await loadPart(name, entry.will, entry, 2);
  const opens = entry.height + part.txs[0].lock;
  for (let step = 0; part.level > 0; step++) {
    const output = route[step], [{ txid, outputs }] = part.txs;
    must(output < part.children.length, 'the will lacks the batch output that the table names');
    name += `-${output}`;
    part = await loadPart(name, part.children[output], { txid, output, ...outputs[output] }, part.level - 1);
  }
  const rungs = part.txs.map(tx => tx.outputs.find(o => same(o.script, account)));
  must(rungs.every(Boolean), `${name} does not pay the account, although the table names that batch output`);
  return { opens, rungs: rungs.map(o => o.value) };
}

// One miner

/** The verdicts table and will are 'passed', 'failed', 'absent' or 'not checked'. */
async function checkEntry(entry, account) {
  if (entry.state === 'undecided') return { entry, amount: 0, table: 'absent', will: 'absent' };
  const result = { entry, amount: 0, table: 'not checked', will: 'not checked' };
  try {
    const row = await findRow(entry, account);
    Object.assign(result, { table: 'passed', amount: row?.amount ?? 0 });
    if (!row || row.route.every(step => step === NO_ROUTE) || isZero(entry.will)) return { ...result, will: 'absent' };
    return { ...result, ...await findRungs(entry, account, row.route), will: 'passed' };
  } catch (e) {
    if (e instanceof Invalid) result[result.table === 'passed' ? 'will' : 'table'] = 'failed';
    return { ...result, problem: e.message };
  }
}

/**
 * Verifies an account's amounts and wills in the statement's UTXOs, and adds them up. Expected UTXOs are left out,
 * because their money is still in other entries. progress gets the numbers of finished and of all UTXOs, and stops the
 * check by returning false.
 */
export async function checkAccount(statement, account, progress = () => true) {
  const entries = statement.entries.filter(e => e.height > 0), utxos = [];
  let next = 0, done = 0;
  const work = async () => {
    while (next < entries.length && progress(done, entries.length)) {
      const i = next++;
      utxos[i] = await checkEntry(entries[i], account);
      done++;
    }
  };
  await Promise.all([work(), work(), work(), work()]);
  const owned = match => sum(utxos.filter(match).map(u => u.amount));
  const whole = match => sum(utxos.filter(match).map(u => u.entry.value));
  return {
    utxos,
    provisional: owned(u => u.entry.state === 'provisional'),
    credited: owned(u => u.entry.state === 'carry'),
    inFlight: owned(u => u.entry.state === 'batch'),
    uncovered: owned(u => u.will !== 'passed'),
    undecided: whole(u => u.table === 'absent'),
    unverified: whole(u => u.table === 'failed' || u.table === 'not checked'),
  };
}
