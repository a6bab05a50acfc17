// Verifies a pool's public files, as specified in docs/spec/funds/pool-files.md. Package pool does the same in Go, and
// a test compares the results. Amounts are in satoshis.
import * as secp from '../third_party/@noble/secp256k1/index.js';
import * as ed from '../third_party/@noble/ed25519/index.js';
import { sha256, sha512 } from '../third_party/@noble/hashes/sha2.js';
import { bech32, bech32m, createBase58check } from '../third_party/@scure/base/index.js';

// crypto.subtle is only available over HTTPS.
secp.hashes.sha256 = sha256;
ed.hashes.sha512 = sha512;

const { hexToBytes, bytesToHex: hex, concatBytes: concat } = secp.etc;
const utf8 = text => new TextEncoder().encode(text);
const text = bytes => new TextDecoder().decode(bytes);
const u8 = (...values) => Uint8Array.of(...values);
const same = (a, b) => hex(a) === hex(b);
const isZero = bytes => bytes.every(b => b === 0);
const sum = numbers => numbers.reduce((a, b) => a + b, 0);

export const MAX_MONEY = 21e14;
const NO_ROUTE = 255; // value of both route steps if no fallback payout covers the row's account

// Maximum size of each kind of file, in bytes.
const MAX_LATEST_SIZE = 128;
const MAX_STATEMENT_SIZE = 256 + 200_000 * 148; // 200,000 entries
const MAX_CHAIN_SIZE = 1 << 20;
const MAX_INDEX_SIZE = 11_267;
const MAX_SHARD_SIZE = 2 ** 29;
const MAX_PART_SIZE = 64 << 10;

// Limits on a fallback payout and its transactions.
const MAX_LEVEL = 2;
const MAX_FEE_TIERS = 5;
const MAX_OUTPUTS = 202;
const MAX_SCRIPT_SIZE = 34;
const MAX_RELATIVE_LOCK = 0xffff; // in blocks (BIP 68)

/** Computes a BIP 340 tagged hash. */
function tagged(tag, ...parts) {
  const prefix = sha256(utf8(tag));
  return sha256(concat(prefix, prefix, ...parts));
}

const poolHash = (name, ...parts) => tagged('frostfed/v1/pool/' + name, ...parts);
const bigEndian = (n, size) => hexToBytes(n.toString(16).padStart(2 * size, '0'));
const littleEndian = (n, size) => bigEndian(n, size).reverse();

/** Thrown if a file is malformed, forged or inconsistent. Any other error means the file couldn't be checked. */
export class Invalid extends Error {}

function must(condition, problem) {
  if (!condition) throw new Invalid(problem);
}

/** Reads the fields of a file in order, and throws Invalid if the file is too short. All sizes are in bytes. */
class Reader {
  constructor(data) {
    this.data = data;
    this.at = 0;
  }

  get done() {
    return this.at === this.data.length;
  }

  bytes(n) {
    must(n <= this.data.length - this.at, 'unexpected end of file');
    const start = this.at;
    this.at += n;
    return this.since(start);
  }

  /** Reads a big-endian integer. */
  int(size) {
    return this.bytes(size).reduce((n, b) => 256 * n + b, 0);
  }

  /** Reads a little-endian integer. */
  little(size) {
    return this.bytes(size).reduceRight((n, b) => 256 * n + b, 0);
  }

  /** Reads a length of the given size, and then that many bytes. */
  prefixed(size) {
    return this.bytes(this.int(size));
  }

  /** Reads bytes that must have the given values. */
  expect(...values) {
    const actual = this.bytes(values.length);
    must(same(actual, u8(...values)), 'unknown format');
  }

  /** Reads a count of the given size, then calls item that many times and returns the results. */
  list(size, item) {
    const items = [];
    for (let n = this.int(size); n > 0; n--) items.push(item());
    return items;
  }

  /** Returns the bytes read since position start. */
  since(start) {
    return this.data.subarray(start, this.at);
  }
}

/**
 * Matches the start of HTML or JSON, such as a gateway's error page, which says nothing about the mirror's files. A
 * valid file starts with a hex digit, a version number or the length of a payable script.
 */
const ERROR_PAGE = /^\s*[<{]/;

/**
 * Returns a response's body. Mirrors aren't trusted, so the download stops once it exceeds limit bytes. The caller must
 * reject a result that's longer than that.
 */
export async function readBody(response, limit) {
  const stream = response.body.getReader();
  const chunks = [];
  let size = 0;
  while (size <= limit) {
    const { value, done } = await stream.read();
    if (done) break;

    size += value.length;
    chunks.push(value);
  }
  if (size > limit) await stream.cancel();
  return new Uint8Array(await new Blob(chunks).arrayBuffer());
}

/** Fetches a file of at most limit bytes, relative to the page, and passes it to decode, which must consume it all. */
async function load(name, limit, decode, cache = 'default') {
  let response;
  try {
    response = await fetch(name, { cache, signal: AbortSignal.timeout(60_000) });
    if (!response.ok) throw new Error(`server returned status ${response.status}`);
    const data = await readBody(response, limit);
    if (ERROR_PAGE.test(text(data.subarray(0, 1024)))) {
      throw new Error('got a web page or an error message instead of the file');
    }
    must(data.length <= limit, 'file is too large');

    const r = new Reader(data);
    const value = decode(r);
    must(r.done, 'unexpected trailing data');
    return value;
  } catch (e) {
    // The browser may have cached a damaged copy, which the mirror has repaired since.
    if (response?.ok && cache === 'default') return load(name, limit, decode, 'reload');
    const message = `${name}: ${e.message}`;
    throw e instanceof Invalid ? new Invalid(message) : new Error(message);
  }
}

/** Runs a library check, treating an exception as failure. The libraries throw on some malformed values. */
function succeeds(check) {
  try {
    return Boolean(check());
  } catch {
    return false;
  }
}

const verifySchnorr = (key, message, signature) => succeeds(() => secp.schnorr.verify(signature, message, key));

// Addresses and accounts

const networks = new Map([
  ['mainnet', { prefix: 'bc', p2pkh: 0, p2sh: 5 }],
  ['testnet4', { prefix: 'tb', p2pkh: 111, p2sh: 196 }],
  ['signet', { prefix: 'tb', p2pkh: 111, p2sh: 196 }],
  ['regtest', { prefix: 'bcrt', p2pkh: 111, p2sh: 196 }],
]);

/** The payable output scripts, each with its dust limit. */
const scriptTypes = [
  { pattern: /^76a914.{40}88ac$/, dust: 546 }, // P2PKH
  { pattern: /^a914.{40}87$/, dust: 540 }, // P2SH
  { pattern: /^0014.{40}$/, dust: 294 }, // P2WPKH
  { pattern: /^(00|51)20.{64}$/, dust: 330 }, // P2WSH and P2TR
];
const dustLimit = script => scriptTypes.find(({ pattern }) => pattern.test(hex(script)))?.dust;
const isPayable = script => dustLimit(script) !== undefined;
const isTaproot = script => /^5120.{64}$/.test(hex(script));

/** Returns the output script for a payable address on the network, or undefined. */
function scriptOf(network, address) {
  const { prefix, p2pkh, p2sh } = networks.get(network);

  // Witness version 0 is encoded in Bech32, and version 1 in Bech32m (BIP 350).
  for (const [version, code] of [[0, bech32], [1, bech32m]]) {
    const decoded = code.decodeUnsafe(address);
    if (decoded?.prefix !== prefix || decoded.words[0] !== version) continue;
    const program = code.fromWordsUnsafe(decoded.words.slice(1));
    if (!program) continue;

    const opcode = version === 0 ? 0x00 : 0x51; // OP_0 or OP_1
    const script = concat(u8(opcode, program.length), program);
    const isOnCurve = version === 0 || succeeds(() => secp.Point.fromBytes(concat(u8(2), program)));
    return isPayable(script) && isOnCurve ? script : undefined;
  }

  let payload; // version byte and 20-byte hash
  try {
    payload = createBase58check(sha256).decode(address);
  } catch {
    return undefined;
  }
  if (payload.length !== 21) return undefined;
  if (payload[0] === p2pkh) return concat(u8(0x76, 0xa9, 20), payload.subarray(1), u8(0x88, 0xac));
  if (payload[0] === p2sh) return concat(u8(0xa9, 20), payload.subarray(1), u8(0x87));
  return undefined;
}

/** Returns the part of a login that should be an address: its first run of letters and digits. */
export const addressIn = login => /[0-9A-Za-z]+/.exec(login)?.[0] ?? '';

/** Returns the script for the address in a login, or undefined. */
export const accountOf = (network, login) => scriptOf(network, addressIn(login));

/** Returns the minimum balance a payday will pay to a script, given a fee rate in sat/vB. */
export function threshold(script, rate, maxFeePercent = 1) {
  const outputSize = 9 + script.length; // including the amount and script length
  const fee = Math.ceil(rate * outputSize);
  return Math.max(100 / maxFeePercent * fee, Math.ceil(1.5 * dustLimit(script)));
}

// Statement and key chain

/**
 * Verifies the latest statement and returns it, along with the charter's name and network and the pool address.
 * federation is the expected ID in hex, and knownAddress is the pool address from an earlier visit. Both are optional,
 * but without them there's no way to tell whose statement it is.
 */
export async function verifyStatement(federation, knownAddress) {
  const id = await load('latest', MAX_LATEST_SIZE, r => {
    const pointer = text(r.bytes(r.data.length)).trim().toLowerCase();
    must(/^[0-9a-f]{64}$/.test(pointer), 'not a hash');
    return pointer;
  });
  const statement = await load('statements/' + id, MAX_STATEMENT_SIZE, r => readStatement(r, id));
  must(!federation || hex(statement.federation) === federation.toLowerCase(),
    'the files belong to a different federation than the one in your link');

  const chainFile = 'keys/' + hex(statement.signer);
  const { name, network, keys } = await load(chainFile, MAX_CHAIN_SIZE, r => readChain(r, statement));

  // A quorum of former members can still sign with their old key, and could use it to certify a fake successor. To
  // detect that, require the chain to contain the key the visitor saw before.
  if (knownAddress) {
    const known = scriptOf(network, knownAddress);
    const isInChain = known && isTaproot(known) && keys.some(key => same(key, known.subarray(2)));
    must(isInChain, 'the statement’s key doesn’t descend from the pool address in your link');
  }

  const address = bech32m.encode(networks.get(network).prefix, [1, ...bech32m.toWords(statement.signer)]);
  return { ...statement, federation: hex(statement.federation), name, network, address };
}

function readStatement(r, id) {
  r.expect(1);
  const federation = r.bytes(32);
  const signer = r.bytes(32);
  const number = r.int(8);
  const height = r.int(4);
  const block = hex(r.bytes(32).toReversed());
  const time = r.int(8);
  const minCredit = r.int(8);
  const theftFlag = r.int(1);
  must(theftFlag <= 1, 'unknown format');
  const entries = r.list(4, () => readEntry(r));

  const hash = poolHash('statement of UTXOs', r.since(0));
  const problem = 'invalid hash or signature';
  must(hex(hash) === id, problem);
  const signature = r.bytes(64);
  must(verifySchnorr(signer, hash, signature), problem);

  must(entries.every((e, i) => i === 0 || entries[i - 1].order < e.order), 'duplicate or unsorted UTXO');
  // An entry with height 0 is only expected so far, and its funds are still listed in other entries.
  const confirmed = entries.filter(e => e.height > 0);
  must(sum(confirmed.map(e => e.value)) <= MAX_MONEY, 'total amount is out of range');
  return { id, federation, signer, number, height, block, time, minCredit, theftWarning: theftFlag === 1, entries };
}

const STATES = { 1: 'undecided', 2: 'provisional', 3: 'carry', 4: 'batch' };

function readEntry(r) {
  const txid = r.bytes(32);
  const output = r.int(4);
  const value = r.int(8);
  const script = r.prefixed(1);
  const height = r.int(4);
  const state = STATES[r.int(1)];
  const index = r.bytes(32);
  const fallback = r.bytes(32);

  must(state && value <= MAX_MONEY && isTaproot(script), 'invalid entry');
  // An undecided UTXO has neither a balance table nor a fallback payout. Every other UTXO has a balance table.
  const fitsState = state === 'undecided' ? isZero(index) && isZero(fallback) : !isZero(index);
  must(fitsState, 'entry is inconsistent with its state');

  const order = hex(txid) + hex(bigEndian(output, 4));
  const outpoint = `${hex(txid.toReversed())}:${output}`;
  return { txid, output, order, outpoint, value, script, height, state, index, fallback };
}

/** Reads a key chain and verifies that it leads from the federation's charter to the statement's signer. */
function readChain(r, { federation, signer }) {
  r.expect(1);
  const charter = r.prefixed(4);
  must(same(tagged('frostfed/v1/charter/7', charter), federation), 'charter doesn’t match the federation ID');
  const { name, network, founders } = readCharter(new Reader(charter));
  const message = (generation, key) => poolHash('key', federation, bigEndian(generation, 4), key);

  // Two-thirds of the founders must endorse the first key, and each founder only counts once.
  const keys = [r.bytes(32)];
  const unused = new Set(founders);
  const endorsements = r.list(1, () => {
    const identity = r.bytes(32);
    const signature = r.bytes(64);
    const isValid = succeeds(() => ed.verify(signature, message(0, keys[0]), identity, { zip215: false }));
    const isNewFounder = unused.delete(hex(identity));
    must(isNewFounder && isValid, 'endorsement is a duplicate, invalid, or not from a founder');
  });
  must(3 * endorsements.length >= 2 * founders.length, 'too few founders endorsed the first key');

  // Each key certifies its successor.
  r.list(2, () => {
    const key = r.bytes(32);
    const signature = r.bytes(64);
    must(verifySchnorr(keys.at(-1), message(keys.length, key), signature), 'invalid certificate signature');
    keys.push(key);
  });
  must(same(keys.at(-1), signer), 'key chain doesn’t end with the statement’s signer');
  return { name, network, keys };
}

function readCharter(r) {
  r.expect(7);
  const name = text(r.prefixed(1));
  const network = text(r.prefixed(1));
  const founders = r.list(1, () => readCard(r));
  must(networks.has(network) && founders.length > 0, 'invalid charter');
  return { name, network, founders };
}

/** Reads a founder's card and returns its identity key in hex. */
function readCard(r) {
  const hasRefundAddress = r.int(1) === 2;
  if (hasRefundAddress) {
    r.prefixed(1); // the address
    r.bytes(64); // its signature
  }

  r.prefixed(1); // the name
  const identity = r.bytes(32);
  r.bytes(105); // other keys and the date
  r.list(1, () => r.prefixed(1)); // addresses
  r.bytes(192); // signatures
  return hex(identity);
}

// Balance tables

/** Verifies the index of an entry's balance table, and returns each shard's hash, sum and size. */
function readIndex(r, entry) {
  must(same(poolHash('index', r.data), entry.index), 'index doesn’t match the statement');
  r.expect(1);
  const shards = r.list(2, () => ({ hash: r.bytes(32), sum: r.int(8), size: r.int(4) }));

  const isWellFormed = s => s.size <= MAX_SHARD_SIZE && (s.size === 0) === (s.sum === 0);
  must([1, 256].includes(shards.length) && shards.every(isWellFormed), 'malformed index');
  must(sum(shards.map(s => s.sum)) === entry.value, 'shards don’t add up to the UTXO’s value');
  return shards;
}

/** Returns the account's row in an entry's balance table, or undefined if the table proves there isn't one. */
async function findRow(entry, account = u8()) {
  const dir = 'balances/' + hex(entry.index);
  const shards = await load(dir + '/index', MAX_INDEX_SIZE, r => readIndex(r, entry));

  const shardOf = id => shards.length === 1 ? 0 : poolHash('account', id)[0];
  const number = shardOf(account);
  const shard = shards[number];
  if (!shard.size) return undefined; // An empty shard has no file.

  return load(`${dir}/${hex(u8(number))}`, shard.size, r => {
    must(same(poolHash('shard', r.data), shard.hash), 'shard doesn’t match the index');

    let found;
    let total = 0;
    let previous = '';
    while (!r.done) {
      const id = r.prefixed(1);
      const row = { amount: r.int(8), credited: r.int(4), route: r.bytes(2) };
      const isInPlace = hex(id) > previous && shardOf(id) === number;
      must(isPayable(id) && row.amount > 0 && isInPlace, 'malformed row');

      if (same(id, account)) found = row;
      previous = hex(id);
      total += row.amount;
    }
    must(total === shard.sum, 'rows don’t add up to the sum in the index');
    return found;
  });
}

// Fallback payouts

/**
 * Reads a fallback transaction and verifies that it validly spends the given output. The caller gets that output from
 * the statement or the parent part, because the file's own claims aren't trusted.
 */
function readTransaction(r, spent) {
  const version = u8(3, 0, 0, 0);
  const lockTime = u8(0, 0, 0, 0);
  r.expect(...version, 0, 1); // with the marker and flag of BIP 144
  const start = r.at;
  r.expect(1); // one input
  const outpoint = r.bytes(36);
  r.expect(0); // its script is empty
  const lock = r.little(4); // its sequence
  const outputsStart = r.at + 1; // after their count
  const outputs = r.list(1, () => ({ value: r.little(8), script: r.prefixed(1) }));
  const body = r.since(start);
  const outputBytes = r.since(outputsStart);
  r.expect(1, 64); // a witness with one 64-byte item
  const signature = r.bytes(64);
  r.expect(...lockTime);

  const countFits = outputs.length > 0 && outputs.length <= MAX_OUTPUTS;
  const scriptsFit = outputs.every(o => o.script.length <= MAX_SCRIPT_SIZE);
  must(lock <= MAX_RELATIVE_LOCK && countFits && scriptsFit, 'malformed transaction');
  must(same(outpoint, concat(spent.txid, littleEndian(spent.output, 4))), 'transaction spends the wrong output');
  must(sum(outputs.map(o => o.value)) <= spent.value, 'outputs exceed the input’s value');

  // The BIP 341 signature hash for a key-path spend with SIGHASH_DEFAULT.
  const epochAndHashType = u8(0, 0);
  const committed = [
    outpoint,
    littleEndian(spent.value, 8),
    concat(u8(spent.script.length), spent.script),
    littleEndian(lock, 4),
    outputBytes,
  ].map(part => sha256(part));
  const spendTypeAndInputIndex = u8(0, 0, 0, 0, 0);
  const sighash = tagged('TapSighash', epochAndHashType, version, lockTime, ...committed, spendTypeAndInputIndex);
  must(isTaproot(spent.script) && verifySchnorr(spent.script.subarray(2), sighash, signature), 'invalid signature');

  return { txid: sha256(sha256(concat(version, body, lockTime))), lock, outputs };
}

/** Fetches one part of a fallback payout, and verifies that it has the given ID and spends the given output. */
const loadPart = (name, id, spent, maxLevel) => load(name, MAX_PART_SIZE, r => {
  r.expect(1);
  const level = r.int(1);
  const txs = r.list(1, () => readTransaction(r, spent));
  const children = r.list(1, () => r.bytes(32));

  if (level === 0) {
    // A leaf contains the fee tiers for one batch output.
    must(txs.length >= 1 && txs.length <= MAX_FEE_TIERS && !children.length, 'malformed part');
  } else {
    // A root or branch contains one transaction, and child i spends its output i.
    must(txs.length === 1 && children.length > 0 && children.length <= txs[0].outputs.length, 'malformed part');
  }

  const hash = poolHash('will part', u8(level, txs.length), ...txs.map(t => t.txid), u8(children.length), ...children);
  must(same(hash, id) && level <= maxLevel, 'part doesn’t belong to the statement’s fallback payout');
  return { level, txs, children };
});

/**
 * Follows a row's route through the fallback payout. Returns the amount each fee tier pays the account, and the height
 * at which its first transaction unlocks.
 */
async function findTierAmounts(entry, account, route) {
  let name = `fallbacks/${hex(entry.fallback)}/root`;
  let part = await loadPart(name, entry.fallback, entry, MAX_LEVEL);
  const opens = entry.height + part.txs[0].lock;

  for (let step = 0; part.level > 0; step++) {
    const output = route[step];
    const [{ txid, outputs }] = part.txs;
    must(output < part.children.length, 'fallback payout is missing the batch output in the balance table');
    name += `-${output}`;
    const spent = { txid, output, ...outputs[output] };
    part = await loadPart(name, part.children[output], spent, part.level - 1);
  }

  const payments = part.txs.map(tx => tx.outputs.find(o => same(o.script, account)));
  must(payments.every(Boolean), `${name} doesn’t pay the account, although the balance table points to it`);
  return { opens, tierAmounts: payments.map(o => o.value) };
}

// One miner

/**
 * Returns an account's amount in one UTXO, and verdicts on the UTXO's balance table and fallback payout. A verdict is
 * 'passed', 'failed', 'absent' or 'not checked'.
 */
async function checkEntry(entry, account) {
  if (entry.state === 'undecided') return { entry, amount: 0, balanceTable: 'absent', fallback: 'absent' };

  const result = { entry, amount: 0, balanceTable: 'not checked', fallback: 'not checked' };
  try {
    const row = await findRow(entry, account);
    result.balanceTable = 'passed';
    result.amount = row?.amount ?? 0;

    const hasRoute = row && row.route.some(step => step !== NO_ROUTE);
    if (!hasRoute || isZero(entry.fallback)) return { ...result, fallback: 'absent' };
    const { opens, tierAmounts } = await findTierAmounts(entry, account, row.route);
    return { ...result, opens, tierAmounts, fallback: 'passed' };
  } catch (e) {
    if (e instanceof Invalid) {
      // The fallback payout is only checked once the balance table has passed.
      if (result.balanceTable === 'passed') {
        result.fallback = 'failed';
      } else {
        result.balanceTable = 'failed';
      }
    }
    return { ...result, problem: e.message };
  }
}

/**
 * Verifies an account's amounts and fallback payouts in the statement's UTXOs, and adds them up. Expected UTXOs are
 * skipped, because their funds are still in other entries. progress is called with the number of UTXOs checked and the
 * total, and can return false to stop the check.
 */
export async function checkAccount(statement, account, progress = () => true) {
  const entries = statement.entries.filter(e => e.height > 0);
  const utxos = [];

  // Use four workers so that downloads overlap.
  let next = 0;
  let done = 0;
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
    uncovered: owned(u => u.fallback !== 'passed'),
    unchecked: owned(u => u.fallback === 'not checked'), // part of uncovered
    undecided: whole(u => u.balanceTable === 'absent'),
    unverified: whole(u => u.balanceTable === 'failed' || u.balanceTable === 'not checked'),
  };
}
