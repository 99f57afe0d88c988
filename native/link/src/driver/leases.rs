//! Keeps the leases of connected nodes (server), and the leases of this process as a node (client).

use std::collections::HashMap;

use swarmlet_core::Uid;
use swarmlet_core::frame::Kind;
use swarmlet_core::heartbeat_frames::{Heartbeat, HeartbeatAck, Lease};
use swarmlet_core::keeper::Standing;
use swarmlet_core::lease::Transition;

use super::{Driver, MOST_BEHIND};
use crate::clock::boot_us;
use crate::conn::{Conn, Phase};
use crate::ending::Ending;
use crate::event::{Event, EventQueue};
use crate::keepers::Due;
use crate::limits::{KEEPALIVE_MS, idle_ms, keepalive_ms};
use crate::tenancy;

/// The newest lease state and health of nodes, while the event queue has no room. A newer event replaces the outdated
/// one of the same node, so that nodes that come and go cannot fill the memory.
#[derive(Debug, Default)]
pub(crate) struct Late {
    standing: HashMap<Uid, Event>,
    health: HashMap<Uid, Event>,
}

impl Driver {
    /// Accepts connection `id` as the session of node `uid`.
    pub(super) fn admit(&mut self, id: u64, uid: Uid, lease: Lease) {
        let (mut is_taken, mut is_stalled) = (false, false);
        self.turn(id, |driver, conn| {
            if conn.phase != Phase::Open || !conn.is_server() {
                return Ok(());
            }
            if conn.node != Some(uid) {
                return Err(Ending::protocol("its certificate is not that node's"));
            }
            if !conn.admitted {
                driver.proven_or_gone(conn);
                conn.admitted = true;
                conn.life_ends = None;
            }
            conn.last_frame = driver.now;
            pace(conn, lease);
            conn.push_urgent(Kind::Lease, &lease.encode());
            is_taken = true;
            is_stalled = conn.stalled;
            driver.write(conn)
        });
        // The connection may have ended while the lease frame was written.
        if !is_taken || !self.by_id.contains_key(&id) {
            return;
        }
        let older = self.by_node.insert(uid, id).filter(|older| *older != id);
        let change = self.shared.leases().admit(uid, id, lease, self.now);
        if is_stalled {
            self.shared.leases().hold(&uid);
        }
        if let Some(older) = older {
            self.shared.stats.superseded.up();
            self.turn(older, |driver, conn| {
                driver.close(
                    conn,
                    Ending::new("superseded", "the node came back on another connection"),
                );
                Ok(())
            });
        }
        self.tell_transition(change);
    }

    pub(super) fn take_heartbeat(&mut self, conn: &mut Conn, payload: &[u8]) -> Result<(), Ending> {
        let Some(uid) = conn.node.filter(|_| conn.admitted) else {
            return Err(Ending::protocol("a heartbeat before admission"));
        };
        let beat =
            Heartbeat::decode(payload).ok_or_else(|| Ending::protocol("a malformed heartbeat"))?;
        self.shared.stats.heartbeats_in.up();
        let news = self
            .shared
            .leases()
            .heartbeat(&uid, &beat.reading, self.now);
        let ack = HeartbeatAck { seq: beat.seq };
        // A peer that does not read its acknowledgements lets its own lease lapse.
        conn.push_urgent(Kind::HeartbeatAck, &ack.encode());
        self.tell_transition(news.transition);
        if let Some(health) = news.health {
            let event = Event::Health {
                conn: conn.id,
                uid,
                health,
            };
            tell_or_keep(&mut self.late.health, &self.shared.events, uid, event);
        }
        Ok(())
    }

    pub(super) fn take_lease(&mut self, conn: &mut Conn, payload: &[u8]) -> Result<(), Ending> {
        let lease = Lease::decode(payload).ok_or_else(|| Ending::protocol("a malformed lease"))?;
        let uid = conn
            .node
            .ok_or_else(|| Ending::protocol("a lease for a peer without identity"))?;
        conn.admitted = true;
        pace(conn, lease);
        self.keepers.granted(uid, conn.id, lease, self.now);
        Ok(())
    }

    pub(super) fn take_ack(&mut self, conn: &mut Conn, payload: &[u8]) -> Result<(), Ending> {
        let ack = HeartbeatAck::decode(payload)
            .ok_or_else(|| Ending::protocol("a malformed acknowledgement"))?;
        let Some(uid) = conn.node.filter(|_| conn.admitted) else {
            return Err(Ending::protocol("an acknowledgement without a heartbeat"));
        };
        let acked = self
            .keepers
            .acked(&uid, conn.id, ack.seq, self.now, boot_us());
        if let Some(at) = acked.lapses_at.filter(|_| !conn.is_to_node) {
            tenancy::extend(at);
        }
        if let Some(round_us) = acked.round_us {
            self.shared.stats.heartbeats_acked.up();
            self.shared.stats.heartbeats_acked_us.add(round_us);
        }
        if let Some(Standing::Held) = acked.standing {
            self.tell_standing(conn.id, Standing::Held, 0);
        }
        Ok(())
    }

    /// Handles the end of an admitted connection.
    pub(super) fn node_gone(&mut self, conn: &Conn) {
        let Some(uid) = conn.node else { return };
        if !conn.is_server() {
            return self.keepers.disconnected(&uid, conn.id);
        }
        if self.by_node.get(&uid) == Some(&conn.id) {
            self.by_node.remove(&uid);
        }
        let change = self.shared.leases().disconnected(&uid, conn.id, self.now);
        if change.is_some() {
            self.gossip_check(&uid);
        }
        self.tell_transition(change);
    }

    /// Sends heartbeats that are due, and reports leases that have lapsed.
    pub(super) fn process_due_leases(&mut self) {
        let mut lapsed = Vec::new();
        // After a pause of this process, heartbeats still wait in the sockets: they are read before any lease ends.
        if self.behind == 0 || self.behind > MOST_BEHIND {
            self.shared
                .leases()
                .due(self.polled_at, &mut |change| lapsed.push(change));
        }
        for change in lapsed {
            self.tell_transition(Some(change));
        }
        let mut due = Vec::new();
        self.keepers
            .due(self.now, boot_us(), &mut |one| due.push(one));
        for one in due {
            match one {
                Due::Beat { conn, seq } => self.beat(conn, seq),
                Due::Unanswered { conn, age_ms } => {
                    self.tell_standing(conn, Standing::Unanswered, age_ms);
                }
                Due::Lapsed { conn, age_ms } => self.tell_standing(conn, Standing::Lapsed, age_ms),
            }
        }
    }

    fn beat(&mut self, id: u64, seq: u32) {
        let reading = self.shared.reading().unwrap_or_default();
        self.turn(id, |driver, conn| {
            if conn.phase == Phase::Open
                && conn.push_urgent(Kind::Heartbeat, &Heartbeat { seq, reading }.encode())
            {
                driver.shared.stats.heartbeats_out.up();
            }
            driver.write(conn)
        });
    }

    /// Closes every inbound connection whose certificate has one of these serials; returns their number.
    pub(super) fn cut(&mut self, serials: &[Vec<u8>]) -> usize {
        let mut denied = swarmlet_core::deny::DenySet::default();
        for serial in serials {
            denied.insert(serial);
        }
        let is_denied = |conn: &Conn| {
            conn.phase == Phase::Open
                && conn
                    .serial
                    .as_deref()
                    .is_some_and(|serial| denied.contains(serial))
        };
        let ids: Vec<u64> = self
            .slots
            .iter()
            .flatten()
            .filter(|conn| is_denied(conn))
            .map(|conn| conn.id)
            .collect();
        for id in &ids {
            self.shared.stats.revoked.up();
            self.turn(*id, |driver, conn| {
                driver.close(conn, Ending::new("revoked", "its certificate was revoked"));
                Ok(())
            });
        }
        ids.len()
    }

    fn tell_transition(&mut self, change: Option<Transition>) {
        let Some(Transition {
            uid,
            change,
            age_ms,
        }) = change
        else {
            return;
        };
        let conn = self.by_node.get(&uid).copied().unwrap_or(0);
        let event = Event::Lease {
            conn,
            uid: Some(uid),
            state: change.as_str(),
            age_ms,
        };
        tell_or_keep(&mut self.late.standing, &self.shared.events, uid, event);
    }

    fn tell_standing(&mut self, conn: u64, standing: Standing, age_ms: u64) {
        let event = Event::Lease {
            conn,
            uid: None,
            state: standing.as_str(),
            age_ms,
        };
        // These events need no limit: this process has only a few identities.
        self.shared.events.push(event);
    }

    /// Queues waiting events while there is room; returns true when none is left.
    pub(super) fn deliver_late(&mut self) -> bool {
        let Late { standing, health } = &mut self.late;
        deliver_from(standing, &self.shared.events) && deliver_from(health, &self.shared.events)
    }
}

/// Fits the limits for silence on a connection to its lease.
fn pace(conn: &mut Conn, lease: Lease) {
    conn.idle_ms = Some(idle_ms(lease.lease_ms));
    // Usual leases cost no system call. After a long one the probes stay rare, and heartbeats do their work.
    let silence_ms = keepalive_ms(lease.heartbeat_ms);
    if silence_ms > KEEPALIVE_MS {
        super::outbound::probe_after(&conn.socket, silence_ms);
    }
}

/// Queues an event, or stores it in place of an older one about the same node when there is no room.
fn tell_or_keep(late: &mut HashMap<Uid, Event>, events: &EventQueue, uid: Uid, event: Event) {
    let refused = if late.contains_key(&uid) {
        Some(event)
    } else {
        events.offer(event).err()
    };
    if let Some(event) = refused {
        late.insert(uid, event);
    }
}

fn deliver_from(late: &mut HashMap<Uid, Event>, events: &EventQueue) -> bool {
    while let Some(key) = late.keys().next().copied() {
        let Some(event) = late.remove(&key) else {
            return true;
        };
        if let Err(event) = events.offer(event) {
            late.insert(key, event);
            return false;
        }
    }
    true
}
