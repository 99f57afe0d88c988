//! Ed25519 verification (RFC 8032), strict, one at a time or many together.
//!
//! [`verify`] admits and refuses; [`verify_batch`] is for many statements that are worth less than a membership. Both
//! refuse a scalar S that is not below the group order, points that are not encoded in the one canonical way, and
//! keys or points R of small order. The difference: a batch multiplies its equation by the cofactor 8, so that its
//! verdict does not depend on what else is in it. It therefore takes a signature whose R or key has a component of
//! small order on top of a proper one, which `verify` refuses. Only the holder of the private key can make such a
//! signature, and only over a message it could have signed plainly; nobody else gains anything.

mod halves;

use std::collections::BTreeMap;

use curve25519_dalek::constants::ED25519_BASEPOINT_POINT;
use curve25519_dalek::edwards::{CompressedEdwardsY, EdwardsPoint};
use curve25519_dalek::scalar::Scalar;
use curve25519_dalek::traits::{IsIdentity, VartimeMultiscalarMul};
use sha2::{Digest, Sha512};

use self::halves::Halves;
use crate::bytes::Reader;

/// Separates the coefficients of a batch from every other use of the hash.
const BATCH_DOMAIN: &[u8] = b"swarmlet/batch/v1\0";
/// 2^255 - 19, as its high and its low half.
const PRIME: (u128, u128) = (u128::MAX >> 1, u128::MAX - 18);
/// The y of the eight points of small order: of order 1, 2, 4 and twice 8. Comparing is cheaper than multiplying by 8.
const SMALL_ORDER: [(u128, u128); 5] = [
    (0, 1),
    (PRIME.0, PRIME.1 - 1),
    (0, 0),
    (
        0x05fc_536d_8802_38b1_3933_c6d3_05ac_dfd5,
        0xf098_eff2_89f4_c345_b027_b2c2_8f95_e826,
    ),
    (
        0x7a03_ac92_77fd_c74e_c6cc_392c_fa53_202a,
        0x0f67_100d_760b_3cba_4fd8_4d3d_706a_17c7,
    ),
];

/// Verifies one signature strictly.
///
/// The equation is S B - k A - R = 0, without the cofactor. Where k is a fraction of two short numbers, it is
/// multiplied by the denominator, which keeps every verdict and halves the doublings. A well-formed signature takes as
/// long when it does not hold as when it does (T10).
pub fn verify(key: &[u8], message: &[u8], signature: &[u8]) -> bool {
    let (Ok(key), Some((r, s))) = (key.try_into(), split(signature)) else {
        return false;
    };
    let (Some(a), Some(r_point)) = (read_point(key), read_point(&r)) else {
        return false;
    };
    let challenge = challenge(&r, key, message);
    let difference = match Halves::of(&challenge) {
        Some(halves) => EdwardsPoint::vartime_triple_scalar_mul_basepoint(
            &halves.numerator.into(),
            &if halves.is_negative { a } else { -a },
            &halves.denominator.into(),
            &-r_point,
            &(Scalar::from(halves.denominator) * s),
        ),
        None => EdwardsPoint::vartime_double_scalar_mul_basepoint(&challenge, &-a, &s) - r_point,
    };
    difference.is_identity()
}

/// Splits a signature into R and S; `None` when S is not below the group order.
fn split(signature: &[u8]) -> Option<([u8; 32], Scalar)> {
    let mut from = Reader(signature);
    let r = from.array()?;
    let s = Option::from(Scalar::from_canonical_bytes(from.array()?))?;
    from.is_empty().then_some((r, s))
}

/// Returns k, the hash of all signed data.
fn challenge(r: &[u8; 32], key: &[u8; 32], message: &[u8]) -> Scalar {
    let hash = Sha512::new()
        .chain_update(r)
        .chain_update(key)
        .chain_update(message);
    Scalar::from_bytes_mod_order_wide(&hash.finalize().into())
}

/// One signature of a batch.
#[derive(Clone, Copy, Debug)]
pub struct Signed<'a> {
    /// The key of the claimed signer, 32 bytes.
    pub key: &'a [u8],
    /// The signed message.
    pub message: &'a [u8],
    /// The signature, 64 bytes.
    pub signature: &'a [u8],
}

/// Verifies many signatures together: true only when each of them holds. An empty batch holds.
///
/// With random z of 128 bits, 8 (sum z S) B = 8 sum z R + 8 sum (z k) A holds for a batch with a false member with a
/// chance of 2^-128. The z are a hash of the whole batch, so that nobody can choose a batch to suit them. Members with
/// the same key share its term, which makes a batch of one signer cheapest.
pub fn verify_batch(items: &[Signed<'_>]) -> bool {
    batch_equation(items).is_some_and(|point| point.mul_by_cofactor().is_identity())
}

struct Member {
    r: EdwardsPoint,
    s: Scalar,
    challenge: Scalar,
    key: usize,
}

/// Returns the difference of both sides of the equation, or `None` when a member is not even well formed.
fn batch_equation(items: &[Signed<'_>]) -> Option<EdwardsPoint> {
    let mut known = BTreeMap::new();
    let mut keys = Vec::new();
    let mut members = Vec::with_capacity(items.len());
    let mut transcript = Sha512::new_with_prefix(BATCH_DOMAIN);
    for item in items {
        let key_bytes: &[u8; 32] = item.key.try_into().ok()?;
        let key = match known.get(key_bytes) {
            Some(at) => *at,
            None => {
                keys.push((read_point(key_bytes)?, Scalar::ZERO));
                known.insert(*key_bytes, keys.len() - 1);
                keys.len() - 1
            }
        };
        let member = read_member(item, key_bytes, key)?;
        transcript.update(member.challenge.as_bytes());
        transcript.update(item.signature);
        transcript.update(key_bytes);
        members.push(member);
    }
    Some(combine(&members, keys, &transcript.finalize()))
}

fn read_member(item: &Signed<'_>, key_bytes: &[u8; 32], key: usize) -> Option<Member> {
    let (r_bytes, s) = split(item.signature)?;
    let challenge = challenge(&r_bytes, key_bytes, item.message);
    let r = read_point(&r_bytes)?;
    Some(Member {
        r,
        s,
        challenge,
        key,
    })
}

/// Returns sum z R + sum (z k) A - (sum z S) B.
fn combine(members: &[Member], mut keys: Vec<(EdwardsPoint, Scalar)>, seed: &[u8]) -> EdwardsPoint {
    let mut weights = Vec::with_capacity(members.len() + keys.len() + 1);
    let mut total = Scalar::ZERO;
    for (at, member) in members.iter().enumerate() {
        let z = coefficient(seed, at as u64);
        weights.push(z);
        total += z * member.s;
        if let Some((_, sum)) = keys.get_mut(member.key) {
            *sum += z * member.challenge;
        }
    }
    weights.extend(keys.iter().map(|(_, sum)| *sum));
    weights.push(-total);
    let points = members
        .iter()
        .map(|member| member.r)
        .chain(keys.iter().map(|(point, _)| *point));
    EdwardsPoint::vartime_multiscalar_mul(weights, points.chain([ED25519_BASEPOINT_POINT]))
}

fn coefficient(seed: &[u8], at: u64) -> Scalar {
    let hash: [u8; 64] = Sha512::new()
        .chain_update(seed)
        .chain_update(at.to_be_bytes())
        .finalize()
        .into();
    // The lowest bit keeps the number from being 0.
    hash.first_chunk().map_or(Scalar::ONE, |bytes| {
        Scalar::from(u128::from_le_bytes(*bytes) | 1)
    })
}

/// Reads a point that is encoded canonically and has no small order.
///
/// Its y must be below the prime (RFC 8032, section 5.1.3, step 1). The other non-canonical form, x = 0 with its sign
/// set, only exists for points of small order.
fn read_point(bytes: &[u8; 32]) -> Option<EdwardsPoint> {
    let half = |half: Option<&[u8; 16]>| half.copied().map(u128::from_le_bytes);
    let without_sign = half(bytes.last_chunk())? & u128::MAX >> 1;
    let y = (without_sign, half(bytes.first_chunk())?);
    if y >= PRIME || SMALL_ORDER.contains(&y) {
        return None;
    }
    CompressedEdwardsY(*bytes).decompress()
}

#[cfg(test)]
mod tests {
    use curve25519_dalek::constants::EIGHT_TORSION;

    use super::*;

    #[test]
    fn no_point_of_small_order_is_read_with_either_sign() {
        for point in EIGHT_TORSION {
            let mut bytes = point.compress().to_bytes();
            assert!(read_point(&bytes).is_none());
            bytes[31] ^= 0x80;
            assert!(read_point(&bytes).is_none());
        }
    }

    #[test]
    fn points_near_zero_and_near_the_prime_are_read_only_in_their_one_encoding() {
        for (middle, high) in [(0, 0), (0, 0x80), (0xff, 0x7f), (0xff, 0xff)] {
            for low in 0..=255 {
                let mut bytes = [middle; 32];
                (bytes[0], bytes[31]) = (low, high);
                let sound = CompressedEdwardsY(bytes)
                    .decompress()
                    .filter(|point| point.compress().0 == bytes && !point.is_small_order());
                assert_eq!(read_point(&bytes), sound, "{bytes:?}");
            }
        }
    }
}
