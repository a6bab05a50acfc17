#!/usr/bin/env python3
"""Recover a federation's keys without frostfed.

    python3 recover_keys.py recovery.json SEED_FILE... > secret.json

Pass the output to Bitcoin Core's importdescriptors. It contains secret keys. This script follows the steps in
if-frostfed-is-gone.md and shares no code with frostfed. Its arithmetic isn't constant-time, so run it on an offline
machine.
"""

import hashlib
import hmac
import io
import json
import re
import sys

P = 2**256 - 2**32 - 977
ORDER = 0xFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFEBAAEDCE6AF48A03BBFD25E8CD0364141
G = bytes.fromhex("0279be667ef9dcbbac55a06295ce870b07029bfcdb2dce28d959f2815b16f81798")
BASE58 = "123456789ABCDEFGHJKLMNPQRSTUVWXYZabcdefghijkmnopqrstuvwxyz"
CLOSED_COPIES = 30  # number of times that each dealer encrypts an absent member's share
SCAN_BEYOND = 1000  # number of addresses to scan past a branch's count
RENEWALS = 128  # number of bond renewals to cover after the file was written

# Field offsets and version bytes for extended keys (BIP 32).
XPUB_VERSION = slice(0, 4)
XPUB_ORIGIN = slice(4, 13)  # depth, parent fingerprint and child number
XPUB_CHAIN_CODE = slice(13, 45)
XPUB_KEY = slice(45, 78)
MAINNET_XPUB = bytes.fromhex("0488b21e")
MAINNET_XPRV = bytes.fromhex("0488ade4")
TESTNET_XPRV = bytes.fromhex("04358394")

# Field offsets in a bond transaction's bond_descriptor. The header is followed by the previous one's hash, and the
# committee number by the lists of members, bonds and refunds.
BOND_TX_HEADER = slice(0, 33)  # format version and federation ID
BOND_TX_KEY = slice(65, 98)
BOND_TX_NUMBER = slice(98, 102)
BOND_TX_COMMITTEE = slice(102, 106)


# Notation


def number(data):
    return int.from_bytes(data, "big")


def u32(i):
    return i.to_bytes(4, "big")


def u256(i):
    return i.to_bytes(32, "big")


def sha256(data):
    return hashlib.sha256(data).digest()


def tagged_bytes(tag, message):
    return sha256(2 * sha256(tag.encode()) + message)


def tagged_hash(tag, message):
    return number(tagged_bytes(tag, message)) % ORDER


def add(a, b):
    """Add two points, which must not be each other's negation. None is the point at infinity."""
    if a is None:
        return b
    if a == b:
        slope = 3 * a[0] ** 2 * pow(2 * a[1], -1, P)
    else:
        slope = (b[1] - a[1]) * pow(b[0] - a[0], -1, P)
    x = (slope**2 - a[0] - b[0]) % P
    return x, (slope * (a[0] - x) - a[1]) % P


def multiply(scalar, compressed):
    """Multiply a compressed point by a scalar between 1 and ORDER - 1."""
    x = number(compressed[1:])
    y = pow(x**3 + 7, (P + 1) // 4, P)
    if (y * y - x**3 - 7) % P:
        raise ValueError("a point is not on the curve")
    if y % 2 != compressed[0] % 2:  # The first byte gives the parity of y.
        y = P - y

    power = (x, y)
    product = None
    while scalar:
        if scalar & 1:
            product = add(product, power)
        power = add(power, power)
        scalar >>= 1
    return bytes([2 + product[1] % 2]) + u256(product[0])


def ecdh(secret, point):
    return sha256(multiply(secret, point))


def lagrange(i, indexes):
    result = 1
    for m in indexes:
        if m != i:
            result = result * (m + 1) * pow(m - i, -1, ORDER) % ORDER
    return result


# Step 2: derive each member's keys


def host_key(seed_file):
    with open(seed_file, encoding="ascii") as file:
        header, seed = file.read().splitlines()
    if header != "frostfed seed 1":
        sys.exit(f"{seed_file} is not a seed file")

    # HKDF-SHA256 (RFC 5869) with no salt and a single output block.
    extracted = hmac.digest(bytes(32), bytes.fromhex(seed), "sha256")
    return number(hmac.digest(extracted, b"frostfed/v1/seed/host/0/0\x01", "sha256"))


# Step 3: decrypt the shares


def take(stream, count, size):
    """Read count items of size bytes each."""
    data = stream.read(count * size)
    if count < 1 or len(data) != count * size:
        raise ValueError("it has the wrong length")
    return [data[start : start + size] for start in range(0, len(data), size)]


def read(stream, size):
    return take(stream, 1, size)[0]


def holders(secrets, hosts):
    """Return (index, secret) for each secret host key whose public key is in hosts."""
    publics = [(multiply(h, G), h) for h in secrets]
    return [(hosts.index(public), h) for public, h in publics if public in hosts]


def chilldkg_shares(data, _public_key, secrets):
    """Return a ChillDKG record's threshold and the shares that secrets can decrypt, by member index."""
    stream = io.BytesIO(data)
    t = number(read(stream, 4))
    n = (len(data) - 4 - 33 * t) // (33 + 33 + 32 + 64)  # Each member has a host key, nonce, share and signature.
    commitments = take(stream, t, 33)
    hosts = take(stream, n, 33)
    nonces = take(stream, n, 33)
    encrypted = take(stream, n, 32)

    shares = {}
    for j, h in holders(secrets, hosts):
        context = u32(j) + u32(t) + b"".join(hosts)
        shares[j] = number(encrypted[j]) + tagged_hash("TapTweak", commitments[0][1:])
        for i, nonce in enumerate(nonces):
            if i == j:
                shares[j] -= tagged_hash("BIP DKG/encaps_multi self_pad", u256(h) + nonce + context)
            else:
                shares[j] -= tagged_hash("BIP DKG/encpedpop ecdh", ecdh(h, nonce) + nonce + hosts[j] + context)
    return t, shares


def open_bundle(bundle, context, absent, j, h):
    """Return the share that one dealer's bundle has for the absent member j, whose host key is h."""
    stream = io.BytesIO(bundle)
    public_shares = take(stream, len(absent), 33)
    label = tagged_bytes("frostfed/v1/reshare ve label", context + b"".join(public_shares))
    position = absent.index(j)

    for _ in range(CLOSED_COPIES):  # The dealer may have spoiled some of them.
        nonce = read(stream, 33)
        encrypted = take(stream, len(absent), 32)[position]
        pad = tagged_hash("frostfed/v1/reshare ve pad", ecdh(h, nonce) + label + nonce + u32(j))
        share = (number(encrypted) - pad) % ORDER
        public_share = multiply(share, G) if share else bytes(33)
        if public_share == public_shares[position]:
            return share
    raise ValueError("it has no valid share for an absent member")


def resharing_shares(data, public_key, secrets):
    """Return a resharing record's threshold and the shares of public_key that secrets can decrypt, by member index."""
    stream = io.BytesIO(data)
    version = read(stream, 6)[4]  # between "FFRS" and the suite
    if version not in (1, 2):
        raise ValueError(f"it has the unknown version {version}")
    read(stream, 32 + 4)  # Skip the federation ID and ceremony number.
    d, t, n, key_count = map(number, take(stream, 4, 4))
    hosts = take(stream, n, 33)
    absent = []
    if version == 2:
        count = number(read(stream, 1))
        absent = list(read(stream, count))
    header = data[: stream.tell()]

    session = read(stream, 32)
    dealers = {number(dealer[:4]): dealer[4:] for dealer in take(stream, d, 4 + 33)}
    blocks = [(take(stream, t, 33), take(stream, n, 32)) for _ in range(key_count)]
    keys = [points[0] for points, _ in blocks]
    if public_key not in keys:
        raise ValueError("it doesn't contain the key")
    k = keys.index(public_key)
    _, encrypted = blocks[k]
    bundle_size = 33 * len(absent) + CLOSED_COPIES * (33 + 32 * len(absent))
    bundles = dict(zip(dealers, take(stream, d, bundle_size))) if absent else {}

    shares = {}
    for j, h in holders(secrets, hosts):
        if j in absent:
            shares[j] = 0
            for i, bundle in bundles.items():
                shares[j] += lagrange(i, dealers) * open_bundle(bundle, header + session + u32(i), absent, j, h)
            continue
        shares[j] = number(encrypted[j])
        for i, nonce in dealers.items():
            pad = tagged_hash("frostfed/v1/reshare pad", ecdh(h, nonce) + session + nonce + u32(i) + u32(j) + u32(k))
            shares[j] -= lagrange(i, dealers) * pad
    return t, shares


# Step 4: combine the shares


def secret_key(key, records, secrets):
    """Return the secret key, or None if too few of its holders' seeds were provided. Raise an error if its record is
    unusable."""
    public_key = bytes.fromhex(key["public_key"])
    record = records[key["record"]]
    decrypt = {"chilldkg": chilldkg_shares, "resharing": resharing_shares}[record["kind"]]
    t, shares = decrypt(bytes.fromhex(record["data"]), public_key, secrets)
    if len(shares) < t:
        print(f"{key['name']}: NOT recovered (need {t} matching seeds, have {len(shares)})", file=sys.stderr)
        return None

    x = sum(lagrange(j, shares) * share for j, share in shares.items()) % ORDER
    if x == 0 or multiply(x, G) != public_key:
        raise ValueError("the shares don't match the public key")
    print(f"{key['name']}: recovered from its {record['kind']} record", file=sys.stderr)
    return x


def secret_keys(recovery, secrets):
    """Report on every key. Return the recovered secrets by public key, and whether any record is damaged."""
    keys = {}
    is_damaged = False
    for key in recovery["keys"]:
        if key["suite"] != "bitcoin":
            print(f"{key['name']}: NOT recovered (this script doesn't support {key['suite']} keys)", file=sys.stderr)
            continue
        try:
            keys[key["public_key"]] = secret_key(key, recovery["records"], secrets)
        except (ValueError, LookupError) as error:
            print(f"{key['name']}: NOT recovered (its record is damaged or forged: {error})", file=sys.stderr)
            is_damaged = True
    return keys, is_damaged


# Step 5: write the descriptors


def base58check(payload):
    """Encode a payload, which must not start with a zero byte."""
    checksum = sha256(sha256(payload))[:4]
    value = number(payload + checksum)
    text = ""
    while value:
        value, digit = divmod(value, 58)
        text = BASE58[digit] + text
    return text


def decode_xpub(text):
    """Return the 78 bytes of an extended key, without its checksum."""
    value = 0
    for digit in text:
        value = value * 58 + BASE58.index(digit)
    return value.to_bytes(82, "big")[:78]


def to_xprv(raw, secret):
    """Return the xprv for a decoded xpub and its secret key."""
    version = MAINNET_XPRV if raw[XPUB_VERSION] == MAINNET_XPUB else TESTNET_XPRV
    return base58check(version + raw[XPUB_ORIGIN] + raw[XPUB_CHAIN_CODE] + b"\x00" + u256(secret))


def without_checksum(descriptor):
    return descriptor.split("#")[0]


def with_checksum(descriptor):
    """Append the BIP 380 checksum."""
    charset = "0123456789()[],'/*abcdefgh@:$%{}IJKLMNOPQRSTUVWXYZ&+-.;<=>?!^_|~ijklmnopqrstuvwxyzABCDEFGH`#\"\\ "
    symbols = []
    for start in range(0, len(descriptor), 3):
        positions = [charset.index(c) for c in descriptor[start : start + 3]]
        symbols += [position & 31 for position in positions]
        symbols.append(sum((position >> 5) * 3**i for i, position in enumerate(reversed(positions))))

    check = 1
    for symbol in symbols + [0] * 8:
        top = check >> 35
        check = ((check & 0x7FFFFFFFF) << 5) ^ symbol
        for bit, generator in enumerate([0xF5DEE51989, 0xA9FDCA3312, 0x1BAB10E32D, 0x3706B1677A, 0x644D626FFD]):
            if (top >> bit) & 1:
                check ^= generator
    check ^= 1

    digits = [(check >> (5 * (7 - i))) & 31 for i in range(8)]
    return descriptor + "#" + "".join("qpzry9x8gf2tvdw0s3jn54khce6mua7l"[digit] for digit in digits)


def public_descriptors(recovery):
    """Yield each descriptor with its address count, or None if it describes a single address."""
    bonds = recovery.get("bonds", {"holders": [], "states": []})
    treasury = [branch for key in recovery["keys"] if key["treasury"] for branch in key.get("branches", [])]
    for key in recovery["keys"]:
        for branch in key.get("branches", []):
            count = branch["count"]
            if key["treasury"] and not key.get("superseded"):  # The file may be stale.
                count = max(other["count"] for other in treasury if other["branch"] == branch["branch"])
            yield branch["descriptor"], count
        if not key["treasury"]:
            continue
        for holder in bonds["holders"]:  # A deposit can be under any treasury key.
            xpub = find_xpub(key["branches"][0]["descriptor"])
            yield f"tr({xpub}/3/0,and_v(v:pk({holder['bond_key']}),older({bonds['deposit_delay']})))", None

    for descriptor in bond_descriptors(bonds["states"]):
        yield descriptor, None


def bond_descriptors(states):
    """Yield the output descriptors of every bond transaction, and of any renewals that may follow the latest."""
    numbers = [number(bytes.fromhex(state["bond_descriptor"])[BOND_TX_NUMBER]) for state in states]
    for state, state_number in zip(states, numbers):
        for output in state["outputs"]:
            yield without_checksum(output["descriptor"])
        if state_number < max(numbers):  # Its successor is already in the file.
            continue

        # A renewal has the same outputs under a different chain code, minus the refunds.
        xpub = find_xpub(state["outputs"][0]["descriptor"])
        raw = decode_xpub(xpub)
        for chain_code in renewals(bytes.fromhex(state["bond_descriptor"])):
            renewed = base58check(raw[XPUB_VERSION] + raw[XPUB_ORIGIN] + chain_code + raw[XPUB_KEY])
            for output in state["outputs"]:
                if output["kind"] != "refund":
                    yield without_checksum(output["descriptor"]).replace(xpub, renewed)


def renewals(bond_tx):
    """Yield the chain codes of the renewals that may follow a bond transaction."""
    key = bond_tx[BOND_TX_KEY]
    first = number(bond_tx[BOND_TX_NUMBER])

    # A renewal keeps the committee number, members and bonds, so find where those end.
    end = BOND_TX_COMMITTEE.stop
    for size in (64, 149):  # bytes after the name in a member entry and a bond entry
        count = bond_tx[end]
        end += 1
        for _ in range(count):
            name_size = bond_tx[end]
            end += 1 + name_size + size
    kept = bond_tx[BOND_TX_COMMITTEE.start : end]

    digest = tagged_bytes("frostfed/v1/bond/descriptor", bond_tx)
    for i in range(1, RENEWALS + 1):
        renewal = bond_tx[BOND_TX_HEADER] + digest + key + u32(first + i) + kept + b"\x00"  # no refunds
        digest = tagged_bytes("frostfed/v1/bond/descriptor", renewal)
        yield tagged_bytes("frostfed/v1/bond/chain code", key + digest)


def find_xpub(descriptor):
    return re.match(r"tr\((\w+)/", descriptor)[1]


def main(recovery_file, *seed_files):
    with open(recovery_file, encoding="utf-8") as file:
        recovery = json.load(file)
    secrets = [host_key(name) for name in seed_files]
    keys, is_damaged = secret_keys(recovery, secrets)
    if is_damaged:
        print("For a damaged record, try another member's recovery file, or other members' seeds.", file=sys.stderr)

    requests = []
    if not recovery["network"]:  # Without a network, the file has no descriptors.
        requests = [{"public_key": public, "secret_key": u256(x).hex()} for public, x in keys.items() if x is not None]
    for descriptor, count in dict(public_descriptors(recovery)).items():
        xpub = find_xpub(descriptor)
        raw = decode_xpub(xpub)
        x = keys.get(raw[XPUB_KEY].hex())
        if x is None:
            continue

        secret_descriptor = without_checksum(descriptor).replace(xpub, to_xprv(raw, x))
        request = {"desc": with_checksum(secret_descriptor), "timestamp": 0}
        if count is not None:
            request["range"] = count + SCAN_BEYOND
        requests.append(request)

    if not requests:
        sys.exit("no keys were recovered")
    print("An outdated recovery file lacks newer keys, so compare it with the other members' files.", file=sys.stderr)
    print(json.dumps(requests))
    if is_damaged:
        sys.exit("The output is incomplete, but you can use it for the keys that were recovered.")


if __name__ == "__main__":
    if len(sys.argv) < 3:
        sys.exit(__doc__)
    main(*sys.argv[1:])
