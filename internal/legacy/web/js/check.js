// What a browser can check by itself. Every function throws or returns; none of them asks the pool.
import * as secp from '../lib/secp256k1.js';
import { sha256 } from '../lib/hashes/sha2.js';
import { bech32, bech32m, createBase58check } from '../lib/base.js';

secp.hashes.sha256 = sha256; // crypto.subtle exists on https and localhost only
const { hexToBytes, bytesToHex, concatBytes } = secp.etc;
export const hex = bytesToHex, bytes = hexToBytes;
const utf8 = s => new TextEncoder().encode(s);
const tagged = (tag, ...parts) => { const t = sha256(utf8(tag)); return sha256(concatBytes(t, t, ...parts)); };
const sha256d = b => sha256(sha256(b));
const le = (n, size) => { const b = new Uint8Array(size); for (let i = 0, v = BigInt(n); i < size; i++, v >>= 8n) b[i] = Number(v & 255n); return b; };
const be = n => le(n, 8).reverse();
const same = (a, b) => hex(a) === hex(b);

/** An address as people paste it: perhaps with the scheme and the parameters of a payment link. */
export const plain = text => text.trim().replace(/^bitcoin:/i, '').split('?')[0];

/** The output script of an address, of whatever network: the pool knows its own. */
export function script(address) {
  const typo = new Error('This address has a typing error.');
  if (/^(bc|tb|bcrt)1/i.test(address)) {
    for (const [code, ok] of [[bech32, v => v === 0], [bech32m, v => v > 0]]) {
      try {
        const { words } = code.decode(address), program = code.fromWords(words.slice(1));
        if (ok(words[0])) return concatBytes(Uint8Array.of(words[0] ? 0x50 + words[0] : 0, program.length), program);
      } catch { /* the other one, or neither */ }
    }
    throw typo;
  }
  let b;
  try { b = createBase58check(sha256).decode(address); } catch { throw /^[123mn]/.test(address) ? typo : new Error('This is no Bitcoin address.'); }
  if (b.length === 21 && (b[0] === 0 || b[0] === 111)) return concatBytes(Uint8Array.of(0x76, 0xa9, 20), b.slice(1), Uint8Array.of(0x88, 0xac));
  if (b.length === 21 && (b[0] === 5 || b[0] === 196)) return concatBytes(Uint8Array.of(0xa9, 20), b.slice(1), Uint8Array.of(0x87));
  throw new Error('This is no Bitcoin address.');
}

/** Is this balance one of those that add up to the sum? A Merkle-sum tree: see internal/legacy/pool/tree.go. */
export function owed(script, sat, proof, sum, root) {
  try {
    let x = { sum: sat, hash: tagged('frostfed/v1/balance leaf', be(sat), Uint8Array.of(script.length), script) };
    const node = (l, r) => ({ sum: l.sum + r.sum, hash: tagged('frostfed/v1/balance node', be(l.sum), l.hash, be(r.sum), r.hash) });
    for (const p of proof) {
      const o = { sum: Number(p.sum), hash: bytes(p.hash) };
      if (!(o.sum >= 0 && o.sum < 2 ** 51) || o.hash.length !== 32) return false;
      x = p.right ? node(x, o) : node(o, x);
    }
    return x.sum === sum && hex(x.hash) === root;
  } catch { return false; } // what is no number or no hash proves nothing
}

const verify = (signature, hash, key) => { try { return secp.schnorr.verify(bytes(signature), hash, bytes(key)); } catch { return false; } };

/** Did the members sign this sum, these coins and, if it is given, this root? That takes as many of them as a payment does. See internal/legacy/pool/statement.go. */
export function signed({ text, signer, signature }, sum, root, coins) {
  return verify(signature, tagged('frostfed/v1/pool/balances', utf8(text)), signer) && text.includes(`\nowed ${sum} ${root ? root + '\n' : ''}`)
    && coins.every(c => text.includes(`\ncoin ${c.outpoint} ${c.amount} ${c.script}\n`));
}

/** Do certificates lead from one key of the pool to another? See internal/legacy/pool/certificate.go. */
export function leads(from, to, certificates) {
  for (let i = 0; i < certificates.length && from !== to; i++) {
    from = certificates.find(c => c.signer === from && c.key !== from && verify(c.signature, tagged('frostfed/v1/pool/address', bytes(c.key), le(c.from, 4).reverse(), le(c.until, 4).reverse()), from))?.key;
  }
  return from === to;
}

/** The address of a key of the pool, on a network as the member names it. */
export const taproot = (key, network) => bech32m.encode({ mainnet: 'bc', regtest: 'bcrt' }[network] ?? 'tb', [1, ...bech32m.toWords(bytes(key))]);

/** Reads a transaction that spends one taproot coin by key; throws if it does not, or is not signed. BIP 68, 341. */
export function spend(text, coin) {
  const b = bytes(text); let i = 0;
  const take = n => { if (i + n > b.length) throw new Error('it is cut off'); return b.slice(i, i += n); };
  const num = n => take(n).reduce((v, x, k) => v + x * 2 ** (8 * k), 0);
  const size = () => { const n = num(1); return n < 253 ? n : num(n === 253 ? 2 : 4); };
  const version = take(4); take(2);
  if (size() !== 1) throw new Error('it spends several coins');
  const point = take(36), empty = size(), sequence = take(4), from = i, n = size(), start = i, outputs = [];
  for (let k = 0; k < n; k++) outputs.push({ sat: num(8), script: hex(take(size())) });
  const counted = b.slice(from, i), raw = b.slice(start, i), items = size(), signature = take(size()), lock = take(4);
  const [txid, index] = coin.outpoint.split(':');
  if (empty || !same(point, concatBytes(bytes(txid).reverse(), le(index, 4)))) throw new Error('it spends another coin');
  const key = bytes(coin.script), hash = tagged('TapSighash', Uint8Array.of(0, 0), version, lock, sha256(point), sha256(le(coin.sat, 8)),
    sha256(concatBytes(Uint8Array.of(key.length), key)), sha256(sequence), sha256(raw), Uint8Array.of(0), le(0, 4));
  if (items !== 1 || signature.length !== 64 || key.length !== 34 || !secp.schnorr.verify(signature, hash, key.slice(2))) throw new Error('its signature is wrong');
  const id = sha256d(concatBytes(version, Uint8Array.of(1), point, Uint8Array.of(0), sequence, counted, lock));
  return { txid: hex(id.reverse()), outputs, wait: sequence[0] + 256 * sequence[1] };
}

/** What a last will pays a script, and after how many blocks. With many owners the first transaction splits the coin among others. */
export function will(first, more, coin, script) {
  const top = spend(first, coin), outputs = [...top.outputs];
  for (const tx of more) {
    const index = top.outputs.findIndex((o, i) => { try { outputs.push(...spend(tx, { outpoint: `${top.txid}:${i}`, ...o }).outputs); return true; } catch { return false; } });
    if (index < 0) throw new Error('one of its transactions is wrong');
  }
  return { sat: outputs.filter(o => o.script === hex(script)).reduce((n, o) => n + o.sat, 0), wait: top.wait };
}
