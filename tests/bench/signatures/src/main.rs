//! `signatures NAME` verifies all signatures of its input with the crate of that name. Without a name it prints the
//! names.
//!
//! Each signature is a key (32 bytes), the signature itself (64), the length of its message (1) and the message. Every
//! crate starts from these bytes, as a node does with a statement of another one.

use std::io::Read;

type Verify = fn(&[u8], &[u8], &[u8]) -> bool;

const CRATES: &[(&str, Verify)] = &[
    ("swarmlet", swarmlet_core::signature::verify),
    ("aws-lc-rs", |key, message, signature| {
        use aws_lc_rs::signature::{ED25519, UnparsedPublicKey};
        let key = UnparsedPublicKey::new(&ED25519, key);
        key.verify(message, signature).is_ok()
    }),
    #[cfg(any(target_arch = "x86_64", target_arch = "aarch64"))]
    ("graviola", |key, message, signature| {
        let key = graviola::signing::eddsa::Ed25519VerifyingKey::from_bytes(key);
        key.is_ok_and(|key| key.verify(signature, message).is_ok())
    }),
];

fn main() {
    let Some(name) = std::env::args().nth(1) else {
        return CRATES.iter().for_each(|(name, _)| println!("{name}"));
    };
    let found = CRATES.iter().find(|(known, _)| *known == name);
    let (_, verify) = found.expect("the name of a crate");
    let mut input = Vec::new();
    std::io::stdin().read_to_end(&mut input).expect("input");
    let mut rest = &input[..];
    while let Some((head, tail)) = rest.split_first_chunk::<97>() {
        let (message, next) = tail.split_at(head[96].into());
        assert!(verify(&head[..32], message, &head[32..96]));
        rest = next;
    }
}
