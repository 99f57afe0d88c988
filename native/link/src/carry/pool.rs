//! The streams to replicas on other nodes that wait for another connection.

use std::collections::HashMap;
use std::fmt;
use std::os::fd::OwnedFd;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use super::Key;
use super::stream::Input;
use crate::shared::Shared;

/// The most streams that wait for one target. They count as open connections on every machine of their way.
const MOST_IDLE: usize = 16;

/// An accepted connection of which nothing was read. Dropping it gives it back to its listener.
pub(crate) struct Caller {
    socket: Option<OwnedFd>,
    give_back: Box<dyn Fn(OwnedFd) + Send>,
}

impl Caller {
    pub fn new(socket: OwnedFd, give_back: impl Fn(OwnedFd) + Send + 'static) -> Self {
        Self {
            socket: Some(socket),
            give_back: Box::new(give_back),
        }
    }

    /// Takes the socket for good.
    pub(super) fn keep(mut self) -> Option<OwnedFd> {
        self.socket.take()
    }
}

impl Drop for Caller {
    fn drop(&mut self) {
        if let Some(socket) = self.socket.take() {
            (self.give_back)(socket);
        }
    }
}

impl fmt::Debug for Caller {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.socket.fmt(out)
    }
}

/// A stream without a connection, and its engine.
#[derive(Clone, Debug)]
pub(crate) struct Idle {
    pub(super) engine: Weak<Shared>,
    pub(super) key: Key,
}

impl Idle {
    /// Gives the stream a connection, which comes back unless the replica accepts it.
    pub fn offer(self, caller: Caller) {
        if let Some(shared) = self.engine.upgrade() {
            let inbox = &shared.carriers.connections;
            inbox.tell(self.key, Input::Caller(caller));
            shared.mailbox.wake();
        }
    }
}

/// Idle streams by the names that Python gives their targets.
#[derive(Clone, Debug, Default)]
pub struct Pool(Arc<Mutex<HashMap<String, Vec<Idle>>>>);

impl Pool {
    /// Takes the stream that was used last, so that the others time out when fewer are needed.
    pub(crate) fn take(&self, target: &str) -> Option<Idle> {
        self.lock().get_mut(target)?.pop()
    }

    /// Adds a stream; returns false when its target has enough of them.
    pub(super) fn add(&self, target: &str, stream: Idle) -> bool {
        let mut targets = self.lock();
        let idle = targets.entry(target.into()).or_default();
        let has_room = idle.len() < MOST_IDLE;
        idle.extend(has_room.then_some(stream));
        has_room
    }

    pub(super) fn remove(&self, target: &str, stream: &Idle) {
        let mut targets = self.lock();
        if let Some(idle) = targets.get_mut(target) {
            idle.retain(|one| one.key != stream.key || !one.engine.ptr_eq(&stream.engine));
            if idle.is_empty() {
                targets.remove(target);
            }
        }
    }

    /// Removes all streams of a target, which then time out.
    pub(super) fn clear(&self, target: &str) {
        self.lock().remove(target);
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<String, Vec<Idle>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
