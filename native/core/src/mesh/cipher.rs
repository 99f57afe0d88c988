//! ChaCha20-Poly1305 (RFC 8439), by `ring`: TLS needs that library already, and no other one here is faster.

use ring::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, Nonce, UnboundKey};

use super::session::Secret;

/// Bytes of a nonce.
pub(crate) const NONCE: usize = 12;
/// Bytes of an authentication tag.
pub(crate) const TAG: usize = 16;

/// Encrypts in place and returns the tag; never `None`, as no text here is 256 GB long.
///
/// The caller must use each `nonce` only once with a key. `beside` is authenticated and not encrypted.
pub(crate) fn seal(
    key: &Secret,
    nonce: [u8; NONCE],
    beside: &[u8],
    text: &mut [u8],
) -> Option<[u8; TAG]> {
    let nonce = Nonce::assume_unique_for_key(nonce);
    let tag = cipher(key)?.seal_in_place_separate_tag(nonce, Aad::from(beside), text);
    tag.ok()?.as_ref().try_into().ok()
}

/// Decrypts in place. Returns false, and leaves `text` useless, when `text` or `beside` differs from what was
/// encrypted.
pub(crate) fn open(
    key: &Secret,
    nonce: [u8; NONCE],
    beside: &[u8],
    text: &mut [u8],
    tag: &[u8; TAG],
) -> bool {
    let nonce = Nonce::assume_unique_for_key(nonce);
    cipher(key).is_some_and(|cipher| {
        cipher
            .open_in_place_separate_tag(nonce, Aad::from(beside), (*tag).into(), text, 0..)
            .is_ok()
    })
}

/// Makes the cipher for each text and does not keep it: `ring` does not wipe its keys, and each takes as much room as
/// the keys of the largest cipher.
fn cipher(key: &Secret) -> Option<LessSafeKey> {
    let key = UnboundKey::new(&CHACHA20_POLY1305, key.expose()).ok()?;
    Some(LessSafeKey::new(key))
}
