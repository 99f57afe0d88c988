//! Runs the mesh in the engine's thread: its socket, its commands and its timer.

use mio::Interest;
use swarmlet_core::Uid;
use swarmlet_core::lease::Millis;

use super::{Driver, GOSSIP};
use crate::limits::OVERDUE_MS;
use crate::mailbox::GossipCommand;

impl Driver {
    /// Returns whether datagrams were left unread.
    pub(super) fn gossip_waits(&self) -> bool {
        self.gossip.as_ref().is_some_and(|gossip| gossip.readable)
    }

    pub(super) fn gossip_came(&mut self) {
        if let Some(gossip) = &mut self.gossip {
            gossip.readable = true;
        }
    }

    /// Returns when the coordinator next looks for late heartbeats.
    pub(super) fn next_search(&self) -> Option<Millis> {
        let is_hub = self.gossip.as_ref().is_some_and(|gossip| gossip.hub);
        (is_hub && !self.by_node.is_empty()).then_some(self.searched_at + OVERDUE_MS)
    }

    /// Lets the mesh probe a node now, so that members may probe rarely and still learn of a crash soon.
    pub(super) fn gossip_check(&mut self, uid: &Uid) {
        if let Some(gossip) = self.gossip.as_mut().filter(|_| self.stop_at.is_none()) {
            gossip.check(uid);
        }
    }

    pub(super) fn gossip_turn(&mut self) {
        // Heartbeats that wait in a socket are not late.
        if self.behind == 0 && self.next_search().is_some_and(|at| at <= self.polled_at) {
            let before = std::mem::replace(&mut self.searched_at, self.polled_at);
            let due = before.saturating_sub(OVERDUE_MS)..self.polled_at - OVERDUE_MS;
            let late: Vec<Uid> = self.shared.leases().overdue(due).collect();
            late.iter().for_each(|uid| self.gossip_check(uid));
        }
        if let Some(gossip) = &mut self.gossip {
            gossip.turn(&self.shared.stats, &self.shared.events);
        }
    }

    pub(super) fn gossip_command(&mut self, command: GossipCommand) {
        match command {
            GossipCommand::Start(mut gossip) => {
                if let Some(socket) = &mut gossip.socket {
                    let registry = self.poll.registry();
                    // If this fails, the node receives no datagrams, as if UDP did not reach it; the link still works.
                    let _ = registry.register(socket, GOSSIP, Interest::READABLE);
                }
                self.gossip = Some(gossip);
            }
            GossipCommand::Stop(answer) => {
                self.gossip = None;
                // The answer is lost when the caller has stopped waiting.
                let _ = answer.try_send(());
            }
            other => self.gossip_asked(other),
        }
    }

    fn gossip_asked(&mut self, command: GossipCommand) {
        let Some(gossip) = &mut self.gossip else {
            return;
        };
        match command {
            GossipCommand::Refresh(grant, cluster_ms) => gossip.refresh(*grant, cluster_ms),
            GossipCommand::Body(conn, body) => gossip.receive_body(conn, &body),
            GossipCommand::Declare(word, uid, until_ms) => gossip.declare(word, uid, until_ms),
            GossipCommand::Recall(removals) => gossip.recall(&removals),
            GossipCommand::Broadcast(payload, answer) => {
                let _ = answer.try_send(gossip.broadcast(&payload));
            }
            GossipCommand::Members(asked, answer) => {
                let _ = answer.try_send(gossip.members(asked.as_deref()));
            }
            GossipCommand::Leave => gossip.leave(),
            GossipCommand::Start(_) | GossipCommand::Stop(_) => {}
        }
    }
}
