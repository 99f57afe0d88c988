//! Writes a challenge as a fraction of two numbers of half its length, which halves the doublings of a verification
//! (Antipa and others, "Accelerated Verification of ECDSA Signatures", 2005).
//!
//! The fraction holds modulo 8 L, the number of all points of the curve, and not only modulo the group order L. So it
//! holds for a key with a component of small order too. All numbers here are public, and the time depends on them.

use curve25519_dalek::scalar::Scalar;

/// 8 L.
const POINTS: Wide = Wide {
    high: 1 << 127,
    low: 0x14de_f9de_a2f7_9cd6_5812_631a_5cf5_d3ed << 3,
};

/// A challenge k as a fraction: `denominator` k = `numerator` modulo 8 L, or minus `numerator` if `is_negative`.
#[derive(Clone, Copy, Debug)]
pub(super) struct Halves {
    pub numerator: u128,
    pub is_negative: bool,
    /// Odd and below L, so it shares no factor with 8 L: its multiple of a point is zero only if the point is zero.
    pub denominator: u128,
}

impl Halves {
    /// Finds the fraction by Euclid's algorithm; returns `None` for one challenge in nine, which has none with an odd
    /// denominator.
    pub fn of(challenge: &Scalar) -> Option<Self> {
        let (low, high) = challenge.as_bytes().split_first_chunk()?;
        let rest = Wide {
            high: u128::from_le_bytes(*high.first_chunk()?),
            low: u128::from_le_bytes(*low),
        };
        // In both rows, factor k = rest, with opposite signs. No factor overflows while both rests have 129 bits or
        // more, because each row's factor times the other row's rest is at most 8 L.
        let mut before = Row {
            rest: POINTS,
            factor: 0,
        };
        let mut last = Row { rest, factor: 1 };
        let mut is_negative = false;
        while last.rest.high != 0 {
            (before, last) = (last, before.modulo(last)?);
            is_negative = !is_negative;
        }
        if last.factor.is_multiple_of(2) {
            // Neighbouring factors share no divisor, so the one before is odd, and stays odd.
            last = before.shortened(last)?;
            is_negative = !is_negative;
        }
        (last.factor % 2 == 1).then_some(Self {
            numerator: last.rest.low,
            is_negative,
            denominator: last.factor,
        })
    }
}

/// A row of Euclid's algorithm.
#[derive(Clone, Copy)]
struct Row {
    rest: Wide,
    factor: u128,
}

impl Row {
    /// Subtracts `other` as often as possible; returns `None` if the quotient or the factor is too long.
    #[inline(always)]
    fn modulo(mut self, other: Self) -> Option<Self> {
        while self.rest >= other.rest {
            // The leading bits give a quotient that is never too great, and nearly always exact.
            let unused = self.rest.leading_zeros();
            let leading = other.rest.leading(unused);
            // Without this limit a quotient of more than 64 bits would take too many steps.
            if leading == 0 {
                return None;
            }
            let divisor = leading.checked_add(1);
            let estimate = divisor.map_or(0, |divisor| self.rest.leading(unused) / divisor);
            let times = estimate.max(1);
            self.rest = self.rest.minus(other.rest.times(times));
            let more = other.factor.checked_mul(times.into())?;
            self.factor = self.factor.checked_add(more)?;
        }
        Some(self)
    }

    /// Subtracts `other`, whose rest has 128 bits at most, until this rest has no more either.
    fn shortened(mut self, other: Self) -> Option<Self> {
        self.rest.high = self.rest.high.checked_sub(1)?;
        let Self { rest, factor } = self.modulo(other)?;
        let low = rest.low.wrapping_sub(other.rest.low);
        Some(Self {
            rest: Wide { high: 0, low },
            factor: factor.checked_add(other.factor)?,
        })
    }
}

/// A number of 256 bits.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Wide {
    high: u128,
    low: u128,
}

impl Wide {
    fn leading_zeros(self) -> u32 {
        match self.high {
            0 => 128 + self.low.leading_zeros(),
            high => high.leading_zeros(),
        }
    }

    /// Returns the 64 bits that follow the first `unused` bits.
    fn leading(self, unused: u32) -> u64 {
        let bits = match unused {
            0..=64 => self.high << unused,
            65..=127 => self.high << unused | self.low >> (128 - unused),
            _ => self.low.wrapping_shl(unused - 128),
        };
        (bits >> 64) as u64
    }

    /// Multiplies modulo 2^256.
    fn times(self, by: u64) -> Self {
        let by = u128::from(by);
        let first = u128::from(self.low as u64) * by;
        let second = (self.low >> 64) * by + (first >> 64);
        Self {
            high: self.high.wrapping_mul(by).wrapping_add(second >> 64),
            low: self.low.wrapping_mul(by),
        }
    }

    /// Subtracts modulo 2^256.
    fn minus(self, other: Self) -> Self {
        let (low, borrow) = self.low.overflowing_sub(other.low);
        let high = self.high.wrapping_sub(other.high);
        Self {
            high: high.wrapping_sub(borrow.into()),
            low,
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// Checks the fraction modulo L and modulo 8; returns whether there is one.
    fn has_halves(challenge: Scalar) -> bool {
        let Some(halves) = Halves::of(&challenge) else {
            return false;
        };
        let [lowest, ..] = challenge.to_bytes();
        let mut product = Scalar::from(halves.denominator) * challenge;
        let mut small = (halves.denominator as u8).wrapping_mul(lowest);
        if halves.is_negative {
            (product, small) = (-product, small.wrapping_neg());
        }
        assert_eq!(product, Scalar::from(halves.numerator), "{challenge:?}");
        assert_eq!(small % 8, halves.numerator as u8 % 8, "{challenge:?}");
        assert_eq!(halves.denominator % 2, 1, "{challenge:?}");
        true
    }

    #[test]
    fn the_fraction_is_right_beside_powers_of_two_and_fractions_of_the_order() {
        for near in (0..20u8).map(Scalar::from) {
            let (part, mut power) = (near.invert(), Scalar::ONE);
            for _ in 0..256 {
                for challenge in [power + near, power - near, near - power, part + power] {
                    has_halves(challenge);
                }
                power += power;
            }
        }
    }

    #[test]
    fn seven_in_eight_challenges_have_a_fraction() {
        let step = Scalar::from_bytes_mod_order([0x5b; 32]);
        let challenges = std::iter::successors(Some(step), |last| Some(last * step));
        let found = challenges.take(20_000).filter(|k| has_halves(*k)).count();
        assert!(found > 17_500, "{found}");
    }

    proptest! {
        #[test]
        fn the_fraction_is_right_with_quotients_of_any_length(
            above: u128, below: u128, cuts in (0..128u32, 0..128u32),
        ) {
            let (above, below) = (Scalar::from(above >> cuts.0), Scalar::from(below >> cuts.1));
            has_halves(above * below.invert());
            has_halves(above * below);
        }
    }
}
