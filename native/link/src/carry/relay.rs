//! Joins a stream of one node with a stream of another, and passes their frames on in memory.
//!
//! Each of the two has its own credit, so a node that does not read makes the coordinator hold one window at most.

use std::collections::VecDeque;
use std::io;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Instant;

use rustix::io::Errno;
use swarmlet_core::frame::Kind;

use super::Key;
use super::credit::Grants;
use super::load::CHUNK;
use super::permit::Permit;
use super::stream::{Channel, Input, Signal, Stream, Totals, Turn, Wait};

/// The most frames of one turn.
const TURN_FRAMES: usize = 32;
/// The most waiting frames that cost no credit. A connection has three in each direction.
const MOST_FREE: usize = 8;

#[derive(Debug)]
enum Item {
    Data(Vec<u8>),
    /// The end of the sender's source.
    End,
    Signal(Signal),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Open,
    /// The node has ended its stream, and what it has sent is still passed on.
    Finished,
    /// The node has broken the protocol.
    Faulty,
    /// The stream has ended here.
    Gone,
}

/// One node's stream, with the frames that wait for that node.
#[derive(Debug)]
pub(super) struct Side {
    channel: Channel,
    credit: u64,
    grants: Grants,
    sent: u64,
    queue: VecDeque<Item>,
    /// The number of items in the queue that are no data.
    free: usize,
    state: State,
    /// Whether the node has sent all bytes of the current connection.
    is_complete: bool,
    is_silent: bool,
    /// Whether the node was sent a request since its last frame.
    awaits_answer: bool,
}

impl Side {
    pub fn new(channel: Channel, credit: u32, grants: Grants) -> Self {
        Self {
            channel,
            credit: credit.into(),
            grants,
            sent: 0,
            queue: VecDeque::new(),
            free: 0,
            state: State::Open,
            is_complete: false,
            is_silent: false,
            awaits_answer: false,
        }
    }

    fn push(&mut self, item: Item) {
        self.awaits_answer |= matches!(item, Item::Data(_) | Item::Signal(Signal::Next));
        match (item, self.queue.back_mut()) {
            (Item::Data(new), Some(Item::Data(last))) if last.len() + new.len() <= CHUNK => {
                last.extend(new);
            }
            (item, _) => {
                self.free += usize::from(!matches!(item, Item::Data(_)));
                self.queue.push_back(item);
            }
        }
    }

    /// Sends waiting frames, and counts their bytes for the `sender`.
    fn flush(&mut self, sender: &mut Grants, turn: &mut Turn<'_>) -> io::Result<Wait> {
        for _ in 0..TURN_FRAMES {
            let most = usize::try_from(self.credit).map_or(CHUNK, |credit| credit.min(CHUNK));
            let (kind, payload): (_, &[u8]) = match self.queue.front() {
                Some(Item::Data(data)) if most > 0 => {
                    (Kind::Data, data.get(..most).unwrap_or(data))
                }
                Some(Item::End) => (Kind::Data, &[]),
                Some(Item::Signal(signal)) => (Kind::Reuse, &[*signal as u8]),
                Some(Item::Data(_)) | None => return Ok(Wait::Event),
            };
            if !self.channel.send(turn, kind, payload)? {
                return Ok(Wait::Room);
            }
            let count = payload.len();
            let Some(Item::Data(mut data)) = self.queue.pop_front() else {
                self.free -= 1;
                continue;
            };
            self.credit -= count as u64;
            self.sent += count as u64;
            sender.count(count, turn.spare);
            if count < data.len() {
                self.queue.push_front(Item::Data(data.split_off(count)));
            }
        }
        Ok(Wait::Turn)
    }

    /// Returns whether the node is sent something that it would have to deliver or to answer.
    fn is_needed(&self) -> bool {
        let is_needed = |item: &Item| {
            matches!(
                item,
                Item::Data(_) | Item::Signal(Signal::Next | Signal::Accepted)
            )
        };
        self.queue.iter().any(is_needed)
    }
}

#[derive(Debug)]
struct Relay {
    caller: Side,
    replica: Side,
    /// `None` unless the caller has asked to reuse the stream.
    permit: Option<Permit>,
    /// Whether the replica's node has offered to reuse the stream; a signal before that breaks the protocol.
    is_offered: bool,
}

impl Relay {
    /// Returns the side of a leg, and the other one.
    fn sides(&mut self, is_caller: bool) -> (&mut Side, &mut Side) {
        if is_caller {
            (&mut self.caller, &mut self.replica)
        } else {
            (&mut self.replica, &mut self.caller)
        }
    }

    /// Passes a signal on; returns false if its sender may not send it.
    fn signal(&mut self, signal: Signal, is_from_caller: bool) -> bool {
        let Some(permit) = &self.permit else {
            return false;
        };
        match (signal, is_from_caller) {
            (Signal::Offer, false) => self.is_offered = true,
            _ if !self.is_offered => return false,
            (Signal::Next, true) if !permit.holds(Instant::now()) => {
                self.caller.push(Item::Signal(Signal::Last));
                self.replica.push(Item::Signal(Signal::Last));
                return true;
            }
            (Signal::Accepted, false) => {
                (self.caller.is_complete, self.replica.is_complete) = (false, false);
            }
            (Signal::Next, true) | (Signal::Last, _) => {}
            _ => return false,
        }
        self.sides(is_from_caller).1.push(Item::Signal(signal));
        true
    }
}

/// One of the two streams of a relay. Its turn sends to its own node.
#[derive(Debug)]
pub(super) struct Leg {
    relay: Arc<Mutex<Relay>>,
    is_caller: bool,
    /// Whether its last turn or input has given the other leg something to do.
    wakes_other: bool,
}

impl Leg {
    /// Returns the legs of the caller and of the replica.
    pub fn pair(caller: Side, replica: Side, permit: Option<Permit>) -> [Self; 2] {
        let relay = Arc::new(Mutex::new(Relay {
            caller,
            replica,
            permit,
            is_offered: false,
        }));
        [true, false].map(|is_caller| Self {
            relay: Arc::clone(&relay),
            is_caller,
            wakes_other: false,
        })
    }

    fn with_relay<T>(&self, act: impl FnOnce(&mut Relay) -> T) -> T {
        act(&mut self.relay.lock().unwrap_or_else(PoisonError::into_inner))
    }

    fn with_sides<T>(&self, act: impl FnOnce(&mut Side, &mut Side) -> T) -> T {
        self.with_relay(|relay| {
            let (own, other) = relay.sides(self.is_caller);
            act(own, other)
        })
    }
}

impl Stream for Leg {
    fn take(&mut self, input: Input) {
        self.wakes_other = true;
        let is_allowed = match input {
            Input::Signal(signal) => self.with_relay(|relay| relay.signal(signal, self.is_caller)),
            _ => true,
        };
        self.with_sides(|own, other| {
            if matches!(input, Input::Data(_) | Input::Signal(_)) {
                (own.awaits_answer, own.is_silent) = (false, false);
            }
            match input {
                Input::Data(data) if data.is_empty() => {
                    own.is_complete = true;
                    other.push(Item::End);
                }
                Input::Data(data) => other.push(Item::Data(data.into())),
                Input::Credit(count) => own.credit = own.credit.saturating_add(count.into()),
                Input::Silent(is_silent) => own.is_silent = is_silent,
                Input::Finish if own.state == State::Open => own.state = State::Finished,
                Input::Finish | Input::Signal(_) | Input::Caller(_) => {}
            }
            if !is_allowed || own.free.max(other.free) > MOST_FREE {
                own.state = State::Faulty;
            }
        });
    }

    fn step(&mut self, turn: &mut Turn<'_>) -> io::Result<Wait> {
        let (wait, wakes_other) = self.with_sides(|own, other| {
            let was_due = other.grants.is_due();
            let wait = step(own, other, turn);
            (wait, !was_due && other.grants.is_due())
        });
        self.wakes_other = wakes_other;
        wait
    }

    fn totals(&self) -> Totals {
        self.with_sides(|own, _| Totals {
            sent: own.sent,
            received: own.grants.passed,
            grown: own.grants.window.grown,
        })
    }

    fn due_partner(&self, is_ending: bool) -> Option<Key> {
        (is_ending || self.wakes_other).then(|| self.with_sides(|_, other| other.channel.key))
    }
}

impl Drop for Leg {
    fn drop(&mut self) {
        self.with_sides(|own, _| own.state = State::Gone);
    }
}

/// Sends a node what waits for it. An error makes that node reset its connection.
fn step(own: &mut Side, other: &mut Side, turn: &mut Turn<'_>) -> io::Result<Wait> {
    match (own.state, other.state) {
        (State::Faulty, _) => return Err(Errno::PROTO.into()),
        (State::Finished, State::Open) => return Ok(Wait::Event),
        (State::Finished | State::Gone, _) => return Ok(Wait::Over),
        (State::Open, State::Faulty | State::Gone) => return Err(Errno::CONNRESET.into()),
        // A request that was never sent cannot run twice.
        _ if own.is_silent && own.awaits_answer => return Err(Errno::TIMEDOUT.into()),
        _ => {}
    }
    let is_granted = own.grants.settle(&own.channel, turn)?;
    let wait = own.flush(&mut other.grants, turn)?;
    let is_cut = !other.is_complete && own.queue.is_empty();
    if other.state == State::Finished && (is_cut || other.is_needed()) {
        return Err(Errno::CONNRESET.into());
    }
    Ok(if is_granted { wait } else { Wait::Room })
}
