//! Measures third-party libraries for `cmd/compare`, which starts this program and writes one line
//! per measurement: `operation t n count`. The reply is the CPU time of that many operations in
//! nanoseconds, or 0 if none of the libraries supports the operation. Inputs are created before an
//! operation is first measured. Points are already decoded, except the commitments for an Ed25519
//! signature share, where subgroup checks are most of the work, both here and in frostfed.

use std::collections::{BTreeMap, HashMap};
use std::hint::black_box;

use frost::keys::{KeyPackage, dkg};
use frost_core as frost;
use frost_ed25519::Ed25519Sha512;
use frost_secp256k1_tr::Secp256K1Sha256TR;
use rand_core::OsRng;

type Operation = Box<dyn FnMut()>;

const MESSAGE: [u8; 32] = [0x5a; 32];

fn main() {
    let mut operations = HashMap::new();
    for line in std::io::stdin().lines() {
        let line = line.expect("read a measurement");
        let (name, count) = line.rsplit_once(' ').expect("a line is: operation t n count");
        let count: u32 = count.parse().expect("count");
        let Some(operation) = operations.entry(name.to_string()).or_insert_with(|| prepare(name)) else {
            println!("0");
            continue;
        };
        let start = used();
        for _ in 0..count {
            operation();
        }
        println!("{}", used() - start);
    }
}

/// The CPU time used by this process so far, in nanoseconds.
fn used() -> i64 {
    let mut t = libc::timespec { tv_sec: 0, tv_nsec: 0 };
    assert_eq!(unsafe { libc::clock_gettime(libc::CLOCK_PROCESS_CPUTIME_ID, &mut t) }, 0);
    t.tv_sec * 1_000_000_000 + t.tv_nsec
}

fn prepare(name: &str) -> Option<Operation> {
    let words: Vec<&str> = name.split(' ').collect();
    let [operation, t, n] = words[..] else { return None };
    let (t, n) = (t.parse().ok()?, n.parse().ok()?);
    match operation.strip_prefix("ed25519-") {
        Some("sign") => threshold::<Ed25519Sha512>("decode-and-sign", t, n),
        Some(_) => None,
        None => threshold::<Secp256K1Sha256TR>(operation, t, n),
    }
}

/// Operations of a ciphersuite with t of n. The member measured is the last.
fn threshold<C: frost::Ciphersuite>(operation: &str, t: u16, n: u16) -> Option<Operation> {
    if operation == "dkg-member" {
        return Some(key_generation::<C>(t, n));
    }
    // A key with odd y, whose first byte is 3, costs frost-secp256k1-tr more. Use an even one.
    let (shares, public) = std::iter::repeat_with(|| {
        frost::keys::generate_with_dealer::<C, _>(n, t, frost::keys::IdentifierList::Default, &mut OsRng).unwrap()
    })
    .find(|(_, public)| public.verifying_key().serialize().unwrap()[0] != 3)
    .unwrap();
    // Spread the signers out, because adjacent IDs have small Lagrange coefficients.
    let signers: Vec<KeyPackage<C>> = (0..t)
        .map(|i| frost::Identifier::<C>::try_from(1 + i * (n - 1) / (t - 1)).unwrap())
        .map(|id| KeyPackage::try_from(shares[&id].clone()).unwrap())
        .collect();
    let (mut nonces, mut commitments) = (Vec::new(), BTreeMap::new());
    for signer in &signers {
        let (secret, public) = frost::round1::commit(signer.signing_share(), &mut OsRng);
        nonces.push(secret);
        commitments.insert(*signer.identifier(), public);
    }
    let last = signers.last().unwrap().clone();
    Some(match operation {
        "sign" => {
            // An odd R costs frost-secp256k1-tr more, and half of them are odd.
            let packages: Vec<_> =
                (0..100u8).map(|i| frost::SigningPackage::new(commitments.clone(), &[i; 32])).collect();
            let (nonce, mut next) = (nonces.pop().unwrap(), 0);
            Box::new(move || {
                next = (next + 1) % packages.len();
                black_box(frost::round2::sign(&packages[next], &nonce, &last).unwrap());
            })
        }
        "decode-and-sign" => {
            let package = frost::SigningPackage::new(commitments, &MESSAGE).serialize().unwrap();
            let nonce = nonces.pop().unwrap();
            Box::new(move || {
                let package = frost::SigningPackage::<C>::deserialize(black_box(&package)).unwrap();
                black_box(frost::round2::sign(&package, &nonce, &last).unwrap());
            })
        }
        "coordinator" => {
            let package = frost::SigningPackage::new(commitments, &MESSAGE);
            let parts: BTreeMap<_, _> = signers
                .iter()
                .zip(&nonces)
                .map(|(s, nonce)| (*s.identifier(), frost::round2::sign(&package, nonce, s).unwrap()))
                .collect();
            Box::new(move || {
                black_box(frost::aggregate(black_box(&package), &parts, &public).unwrap());
            })
        }
        _ => return None,
    })
}

/// All three parts for one member, given the other members' messages.
fn key_generation<C: frost::Ciphersuite>(t: u16, n: u16) -> Operation {
    let me = frost::Identifier::<C>::try_from(n).unwrap();
    let (mut secrets, mut first) = (BTreeMap::new(), BTreeMap::new());
    for i in 1..=n {
        let id = frost::Identifier::<C>::try_from(i).unwrap();
        let (secret, package) = dkg::part1(id, n, t, OsRng).unwrap();
        secrets.insert(id, secret);
        first.insert(id, package);
    }
    let others = |id| -> BTreeMap<_, _> {
        first.iter().filter(|(i, _)| **i != id).map(|(i, p)| (*i, p.clone())).collect()
    };
    let mut second = BTreeMap::new();
    for (id, secret) in secrets {
        if id != me {
            let (_, packages) = dkg::part2(secret, &others(id)).unwrap();
            second.insert(id, packages[&me].clone());
        }
    }
    let first = others(me);
    Box::new(move || {
        let (secret, _) = dkg::part1(me, n, t, OsRng).unwrap();
        let (secret, _) = dkg::part2(secret, &first).unwrap();
        black_box(dkg::part3(&secret, &first, &second).unwrap());
    })
}
