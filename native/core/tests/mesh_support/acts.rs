//! Actions of the coordinator and of a malicious member in a simulated cluster.

use swarmlet_core::mesh::{Accusation, Peer, State, Verdict, Why, Word, kind};

use super::keys::uid_of;
use super::{EPOCH_MS, HUB, SECOND, Sim, message, net};

impl Sim {
    /// The coordinator declares every node down whose lease lapsed.
    pub fn lapse_leases(&mut self) {
        for node in 1..self.nodes.len() {
            let lapsed = self.now >= self.nodes[node].crashed_at + 15 * SECOND;
            let hub = self.nodes[HUB].membership.as_ref().unwrap();
            let state = hub
                .member(&uid_of(node))
                .map(|member| (member.state, member.why));
            let open = matches!(state, Some((State::Alive | State::Suspect, _)))
                || matches!(state, Some((State::Unreachable, Why::Members)));
            if self.nodes[node].membership.is_none() && lapsed && open {
                self.condemn(node, false);
            }
        }
    }

    /// The coordinator declares a node down, or revokes it.
    pub fn condemn(&mut self, node: usize, revoked: bool) {
        let uid = uid_of(node);
        let incarnation = self.nodes[HUB].membership.as_ref().unwrap().member(&uid);
        let verdict = Verdict {
            word: if revoked { Word::Revoked } else { Word::Down },
            subject: uid,
            bound: match revoked {
                true => EPOCH_MS,
                false => incarnation.unwrap().incarnation,
            },
            until_ms: EPOCH_MS + 86_400_000,
        };
        let body = verdict.body();
        let signature = self.signatures.coordinator_signs(kind::VERDICT, &body);
        let message = message(kind::VERDICT, &[&body, &signature]);
        self.call(HUB, |membership, now, world| {
            assert!(membership.announce(&message, now, world));
            membership.tick(now, world)
        });
    }

    /// A member signs a false accusation of another, and sends it to all members.
    pub fn slander(&mut self, evil: usize, victim: usize) {
        let Some(view) = self.nodes[evil]
            .membership
            .as_ref()
            .unwrap()
            .member(&uid_of(victim))
        else {
            return;
        };
        let body = Accusation {
            accuser: uid_of(evil),
            subject: uid_of(victim),
            incarnation: view.incarnation,
            at_ms: self.times().cluster_ms,
        }
        .body();
        let signature = self.signatures.sign(evil, kind::ACCUSATION, &body);
        let mut packet = message(kind::ACCUSATION, &[&body, &signature]);
        packet.extend(message(kind::DOUBT, &[&view.incarnation.to_be_bytes()]));
        for node in 0..self.nodes.len() {
            let to = Peer {
                uid: uid_of(node),
                addr: net::addr_of(node),
            };
            self.transmit(evil, to, packet.clone().into());
        }
    }
}
