//! Passes commands from other threads to the engine's thread, through a bounded queue.

use std::collections::VecDeque;
use std::io;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::SyncSender;
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use mio::Waker;
use swarmlet_core::Uid;
use swarmlet_core::heartbeat_frames::Lease;
use swarmlet_core::lease::Millis;
use swarmlet_core::mesh::{Grant, Word};

use crate::gossip::{Gossip, MemberView};
use crate::limits::{COMMAND_WAIT_MS, COMMANDS};
use crate::listener::Listener;
use crate::tls::{ClientTls, ServerTls};

/// A command for the engine's thread.
#[derive(Debug)]
pub(crate) enum Command {
    /// Accept on a socket that is bound already.
    Listen(Box<Listener>),
    /// Use another certificate from now on.
    SetTls(u32, Box<ServerTls>),
    /// Open a connection.
    Connect(Box<Dial>),
    /// Write the frames of a connection's outbox.
    Written(u64),
    /// Send queued frames and close the connection.
    Close(u64, String),
    /// Accept a connection as the session of a node.
    Admit(u64, Uid, Lease),
    /// Close connections whose certificate has one of these serials; answer with their number.
    Cut(Vec<Vec<u8>>, SyncSender<usize>),
    /// Set the alarm anew, because another thread changed a lease.
    Leases,
    /// Send heartbeats at once, because the first reading of this device is there.
    FirstReading,
    /// Pass a command to the mesh.
    Gossip(GossipCommand),
}

/// A command for the mesh; without a mesh it is dropped.
#[derive(Debug)]
pub(crate) enum GossipCommand {
    /// Start the mesh.
    Start(Box<Gossip>),
    /// Use another grant, at this cluster time.
    Refresh(Box<Grant>, u64),
    /// Handle an anti-entropy body from a connection.
    Body(u64, Box<[u8]>),
    /// Announce as the coordinator that a member is down, removed or revoked, and when its last credential ends.
    Declare(Word, Uid, u64),
    /// Restore removals that an earlier process of this node received.
    Recall(Box<[u8]>),
    /// Send an event to every member; answer whether it was short enough.
    Broadcast(Box<[u8]>, SyncSender<bool>),
    /// List these members, or all.
    Members(Option<Box<[Uid]>>, SyncSender<Vec<MemberView>>),
    /// Announce that this node leaves.
    Leave,
    /// Stop the mesh and close its socket.
    Stop(SyncSender<()>),
}

/// An outbound connection to begin.
#[derive(Debug)]
pub(crate) struct Dial {
    pub conn: u64,
    pub address: SocketAddr,
    pub source: Option<SocketAddr>,
    pub tls: ClientTls,
    pub timeout_ms: Millis,
    pub handshake_ms: Millis,
    pub unheard_ms: Option<Millis>,
}

/// The reason why a command was refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PostError {
    /// The engine has stopped.
    Stopped,
    /// The engine did not keep up.
    Busy,
}

/// The queue of commands.
#[derive(Debug)]
pub(crate) struct Mailbox {
    commands: Mutex<VecDeque<Command>>,
    room: Condvar,
    waker: Waker,
    /// Whether the engine was woken and has not taken the commands yet.
    woken: AtomicBool,
    stopping: AtomicBool,
}

impl Mailbox {
    pub fn new(waker: Waker) -> Self {
        Self {
            commands: Mutex::default(),
            room: Condvar::new(),
            waker,
            woken: AtomicBool::new(false),
            stopping: AtomicBool::new(false),
        }
    }

    /// Adds a command; waits a while for room when the engine is behind.
    pub fn post(&self, command: Command) -> Result<(), PostError> {
        let mut commands = self.lock();
        if commands.len() >= COMMANDS {
            let limit = Duration::from_millis(COMMAND_WAIT_MS);
            let is_full = |commands: &mut VecDeque<Command>| {
                commands.len() >= COMMANDS && !self.is_stopping()
            };
            commands = self
                .room
                .wait_timeout_while(commands, limit, is_full)
                .unwrap_or_else(PoisonError::into_inner)
                .0;
        }
        if self.is_stopping() {
            return Err(PostError::Stopped);
        }
        if commands.len() >= COMMANDS {
            return Err(PostError::Busy);
        }
        commands.push_back(command);
        drop(commands);
        self.wake();
        Ok(())
    }

    /// Removes and returns every command.
    pub fn take(&self) -> VecDeque<Command> {
        // In this order a command that comes now is either taken or wakes the engine again.
        self.woken.store(false, Ordering::SeqCst);
        let taken = std::mem::take(&mut *self.lock());
        if taken.len() >= COMMANDS {
            self.room.notify_all();
        }
        taken
    }

    /// Lets no caller wake the engine until it takes the commands, which it is about to do.
    pub fn mute(&self) {
        self.woken.store(true, Ordering::SeqCst);
    }

    /// Wakes the engine once, however often it is called before the engine looks.
    pub fn wake(&self) {
        if !self.woken.swap(true, Ordering::SeqCst) {
            // The call fails only when the engine's thread has ended.
            let _: io::Result<()> = self.waker.wake();
        }
    }

    /// Stops the engine, and ends the wait of callers for room.
    pub fn stop(&self) {
        self.stopping.store(true, Ordering::SeqCst);
        self.room.notify_all();
        self.wake();
    }

    pub fn is_stopping(&self) -> bool {
        self.stopping.load(Ordering::SeqCst)
    }

    fn lock(&self) -> MutexGuard<'_, VecDeque<Command>> {
        self.commands.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
