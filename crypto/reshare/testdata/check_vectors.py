#!/usr/bin/env python3
"""Recompute the resharing vectors for Bitcoin keys from docs/spec/resharing.md.

    python3 check_vectors.py vectors.json absent_vectors.json

This is our own second implementation, not an outside review. It shares no code with the Go package, and takes its curve
arithmetic and decryption from recover_keys.py. docs/security/vectors.md lists what it doesn't cover.
"""

import json
import sys
from collections import Counter
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[3] / "docs" / "operations"))
from recover_keys import G, ORDER, P, add, ecdh, lagrange, multiply, number, resharing_shares
from recover_keys import sha256, tagged_bytes, tagged_hash, u32, u256

TAG = "frostfed/v1/reshare "
BITCOIN_SUITE = 0
unhex = bytes.fromhex
checked = Counter()


def check(ceremony, kind, ours, expected_hex):
    if ours.hex() != expected_hex:
        sys.exit(f"{ceremony['name']}: {kind} mismatch")
    checked[kind] += 1


def sign(prefix, secret, message):
    """Return a BIP 340 signature, with zeros as auxiliary randomness."""
    public = multiply(secret, G)
    d = secret if public[0] == 2 else ORDER - secret
    masked = u256(d ^ number(tagged_bytes(prefix + "/aux", bytes(32))))
    k = tagged_hash(prefix + "/nonce", masked + public[1:] + message)
    r = multiply(k, G)
    e = tagged_hash(prefix + "/challenge", r[1:] + public[1:] + message)
    return r[1:] + u256(((k if r[0] == 2 else -k) + e * d) % ORDER)


def weighted_sum(terms):
    total = None
    for weight, point in terms:
        point = multiply(weight, point)
        x = number(point[1:])
        y = pow(x**3 + 7, (P + 1) // 4, P)
        total = add(total, (x, y if y % 2 == point[0] % 2 else P - y))
    return bytes([2 + total[1] % 2]) + u256(total[0])


def deal(session, i, secret, shares, t, hosts):
    """Return dealer i's dealing (spec resharing-2)."""
    seed = tagged_bytes(TAG + "seed", secret + session)
    nu = tagged_hash(TAG + "nonce", seed)
    nonce = multiply(nu, G)

    body = nonce
    for k, share in enumerate(shares):
        a = [number(share)] + [tagged_hash(TAG + "coefficient", seed + u32(k) + u32(m)) for m in range(1, t)]
        body += b"".join(multiply(c, G) for c in a[1:])
        for j, host in enumerate(hosts):
            pad = tagged_hash(TAG + "pad", ecdh(nu, host) + session + nonce + u32(i) + u32(j) + u32(k))
            body += u256((pad + sum(c * (j + 1) ** m for m, c in enumerate(a))) % ORDER)
    return body + sign(TAG + "nonce pok", nu, session + u32(i) + sha256(body))


def combine(keys, dealings, t, n):
    """Return the part of the transcript that follows the session ID (spec resharing-5)."""
    out = b"".join(u32(i) + dealing[:33] for i, dealing in dealings.items())
    for k, key in enumerate(keys):
        # A dealing omits the constant term, which is the dealer's old public share (spec resharing-3).
        start = 33 + k * (33 * (t - 1) + 32 * n)
        parts = [(lagrange(i, dealings), unhex(key["pubshares"][i]) + d[start:]) for i, d in dealings.items()]
        out += b"".join(weighted_sum((w, p[33 * m :][:33]) for w, p in parts) for m in range(t))
        out += b"".join(u256(sum(w * number(p[33 * t + 32 * j :][:32]) for w, p in parts) % ORDER) for j in range(n))
    return out


def check_shares(ceremony, record, key, secrets, expected):
    _, shares = resharing_shares(record, unhex(key), secrets)
    for j, share in enumerate(expected):
        check(ceremony, "share", u256(shares[j] % ORDER), share)


def check_ceremony(ceremony):
    old, t, result = ceremony["old"], ceremony["new"]["t"], ceremony["result"]
    keys = old["keys"]
    secrets = [int(h, 16) for h in ceremony["new"]["host_secrets"]]
    hosts = [multiply(h, G) for h in secrets]

    # The session ID (spec resharing-1).
    numbers = b"".join(map(u32, (ceremony["epoch"], old["t"], t, len(hosts), len(keys))))
    header = b"FFRS\1\0" + unhex(ceremony["federation"]) + numbers + b"".join(hosts)
    public = "".join(key["key"] + "".join(key["pubshares"]) for key in keys)
    session = tagged_bytes(TAG + "session", header + u32(len(keys[0]["pubshares"])) + unhex(public))
    check(ceremony, "session", session, ceremony["session"])

    steps = [step for step in ceremony["log"] if step["kind"] == "dealing"]
    for step in steps:
        if step["honest"]:
            i = step["sender"]
            dealing = deal(session, i, unhex(old["host_secrets"][i]), map(unhex, old["shares"][i]), t, hosts)
            check(ceremony, "dealing", dealing, step["bytes"])
    if not result:
        return

    # We don't evaluate complaints, so the record has to tell us which dealers were chosen.
    record = unhex(result["record"])
    dealers = [number(record[len(header) + 32 + 37 * i :][:4]) for i in range(old["t"])]
    accepted = {step["sender"]: unhex(step["bytes"]) for step in steps if step["result"] == "taken"}
    transcript = header + session + combine(keys, {i: accepted[i] for i in dealers}, t, len(hosts))
    acks = [sign("BIP0340", h, tagged_bytes(TAG + "ack", u32(j) + sha256(transcript))) for j, h in enumerate(secrets)]
    check(ceremony, "record", transcript + b"".join(acks), result["record"])

    for k, key in enumerate(keys):
        check_shares(ceremony, record, key["key"], secrets, [shares[k] for shares in result["shares"]])


def main(vectors, absent_vectors):
    for ceremony in json.loads(Path(vectors).read_bytes())["ceremonies"]:
        check_ceremony(ceremony)

    for ceremony in json.loads(Path(absent_vectors).read_bytes())["ceremonies"]:
        if ceremony["suite"] == BITCOIN_SUITE:
            secrets = [int(h, 16) for h in ceremony["host_secrets"]]
            check_shares(ceremony, unhex(ceremony["record"]), ceremony["key"], secrets, ceremony["shares"])

    print(", ".join(f"{count} {kind}s" for kind, count in checked.items()))


if __name__ == "__main__":
    main(*sys.argv[1:])
