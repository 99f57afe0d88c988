//! Tells which senders a UDP port admits, and which of them come from outside.

use std::net::IpAddr;

/// The first address of a network, and the length of its prefix.
type Network = (IpAddr, u8);

/// The networks by which a port judges the sender of a datagram.
#[derive(Debug)]
pub struct Gate {
    /// The senders that may use the port.
    pub admitted: Vec<Network>,
    /// The senders that a program may take for local ones.
    pub private: Vec<Network>,
    /// The senders that pass on the datagrams of others, and so never count as private.
    pub relays: Vec<Network>,
}

impl Gate {
    pub(super) fn admits(&self, sender: IpAddr) -> bool {
        is_among(sender, &self.admitted)
    }

    pub(super) fn is_outside(&self, sender: IpAddr) -> bool {
        !is_among(sender, &self.private) || is_among(sender, &self.relays)
    }
}

fn is_among(address: IpAddr, networks: &[Network]) -> bool {
    networks.iter().any(|&(first, prefix)| {
        let shared = match (address.to_canonical(), first) {
            (IpAddr::V4(one), IpAddr::V4(other)) => {
                (one.to_bits() ^ other.to_bits()).leading_zeros()
            }
            (IpAddr::V6(one), IpAddr::V6(other)) => {
                (one.to_bits() ^ other.to_bits()).leading_zeros()
            }
            _ => return false,
        };
        shared >= prefix.into()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_is_in_the_networks_that_share_its_prefix() {
        let networks =
            [("172.16.0.0", 12), ("fc00::", 7)].map(|(first, bits)| (first.parse().unwrap(), bits));
        for (address, expected) in [
            ("172.31.255.255", true),
            ("172.32.0.0", false),
            ("::ffff:172.16.0.1", true),
            ("fd00::1", true),
            ("fe00::1", false),
            ("252.0.0.1", false),
        ] {
            assert_eq!(
                is_among(address.parse().unwrap(), &networks),
                expected,
                "{address}"
            );
        }
    }
}
