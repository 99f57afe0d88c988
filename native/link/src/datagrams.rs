//! Passes UDP datagrams between many clients and a program on a node, over one stream.
//!
//! The coordinator's side listens and numbers the clients. The node's side has a socket for each client, so that the
//! program can tell clients apart. Each side has a thread of its own, which ends with the stream. As on any network, a
//! datagram is dropped when it cannot be passed on at once.

mod gate;
mod stand_ins;

use std::collections::HashMap;
use std::io::{self, Read, Write};
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket as StdUdpSocket};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream as StdUnixStream;
use std::time::{Duration, Instant};

use mio::net::{UdpSocket, UnixStream};
use mio::{Events, Interest, Poll, Registry, Token};
use swarmlet_core::datagrams::{self, OUTSIDE, Reader};
use swarmlet_host::sys::{Sender, receive_from, reply};

pub use gate::Gate;
pub use stand_ins::StandIns;

/// The longest silence after which a client is forgotten: its next datagram makes it a new one.
const IDLE: Duration = Duration::from_secs(180);
/// Clients that a listening side numbers at a time, and sockets of a node's side; the quietest makes room.
const MOST_CLIENTS: usize = 4096;
const MOST_SOCKETS: usize = 512;
/// Bytes that wait for the stream; further datagrams are dropped.
const MOST_WAITING: usize = 1024 * 1024;
/// Datagrams or reads before other descriptors have their turn.
const TURNS: usize = 64;
/// The socket of a client has that client's number as its token, and those of stand-ins have the next ones from `OUTSIDE`.
const STREAM: Token = Token(usize::MAX - 1);
const LISTENER: Token = Token(usize::MAX - 2);

/// The stream to the other side.
struct Pipe {
    stream: UnixStream,
    reader: Reader,
    waiting: Vec<u8>,
}

impl Pipe {
    fn new(descriptor: OwnedFd, registry: &Registry) -> io::Result<Self> {
        let stream = StdUnixStream::from(descriptor);
        stream.set_nonblocking(true)?;
        let mut stream = UnixStream::from_std(stream);
        registry.register(&mut stream, STREAM, Interest::READABLE | Interest::WRITABLE)?;
        Ok(Self {
            stream,
            reader: Reader::default(),
            waiting: Vec::new(),
        })
    }

    fn send(&mut self, client: u32, data: &[u8]) {
        if self.waiting.len() < MOST_WAITING {
            datagrams::write(&mut self.waiting, client, data);
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        while !self.waiting.is_empty() {
            match self.stream.write(&self.waiting) {
                Ok(count) => drop(self.waiting.drain(..count)),
                Err(cause) if cause.kind() == io::ErrorKind::WouldBlock => return Ok(()),
                Err(cause) if cause.kind() == io::ErrorKind::Interrupted => {}
                Err(cause) => return Err(cause),
            }
        }
        Ok(())
    }

    /// Passes the received datagrams to `take`; returns false at the end of the stream.
    fn receive(&mut self, buffer: &mut [u8], mut take: impl FnMut(u32, &[u8])) -> io::Result<bool> {
        loop {
            match self.stream.read(buffer) {
                Ok(0) => return Ok(false),
                Ok(count) => self
                    .reader
                    .read(buffer.get(..count).unwrap_or_default(), &mut take),
                Err(cause) if cause.kind() == io::ErrorKind::WouldBlock => return Ok(true),
                Err(cause) if cause.kind() == io::ErrorKind::Interrupted => {}
                Err(cause) => return Err(cause),
            }
        }
    }
}

/// One end of a relay: what happens with datagrams of the stream, and of its sockets.
trait Side {
    fn deliver(&mut self, registry: &Registry, client: u32, data: &[u8]);
    /// Reads a ready socket into `pipe`; returns true when it may have more.
    fn collect(&mut self, token: Token, pipe: &mut Pipe, buffer: &mut [u8]) -> bool;
    fn forget(&mut self, before: Instant);
}

/// Listens on `socket`, and passes the datagrams that `gate` admits to and from `stream` until that ends.
///
/// # Errors
/// The system has no thread or descriptor left.
pub fn listen(stream: OwnedFd, socket: OwnedFd, gate: Gate) -> io::Result<()> {
    let socket = StdUdpSocket::from(socket);
    socket.set_nonblocking(true)?;
    let poll = Poll::new()?;
    let mut socket = UdpSocket::from_std(socket);
    poll.registry()
        .register(&mut socket, LISTENER, Interest::READABLE)?;
    let side = Listening {
        socket,
        gate,
        numbers: HashMap::new(),
        clients: HashMap::new(),
        last: 0,
    };
    start(poll, stream, side)
}

/// Passes datagrams between `stream` and a program at `target` until the stream ends.
///
/// With `stand_ins`, outside clients reach the program through those alone.
///
/// # Errors
/// The system has no thread or descriptor left.
pub fn connect(
    stream: OwnedFd,
    target: SocketAddr,
    mut stand_ins: Option<StandIns>,
) -> io::Result<()> {
    let poll = Poll::new()?;
    if let Some(stand_ins) = &mut stand_ins {
        stand_ins.register(poll.registry())?;
    }
    let side = Connecting {
        target,
        sockets: HashMap::new(),
        stand_ins,
    };
    start(poll, stream, side)
}

fn start(poll: Poll, stream: OwnedFd, side: impl Side + Send + 'static) -> io::Result<()> {
    let pipe = Pipe::new(stream, poll.registry())?;
    std::thread::Builder::new()
        .name("swarmlet-udp".into())
        .stack_size(128 * 1024)
        .spawn(move || {
            // The other side sees the end of the stream, whatever ended it.
            let _: io::Result<()> = run(poll, pipe, side);
        })?;
    Ok(())
}

fn run(mut poll: Poll, mut pipe: Pipe, mut side: impl Side) -> io::Result<()> {
    let mut events = Events::with_capacity(128);
    let mut buffer = vec![0; datagrams::MOST];
    let mut unfinished: Vec<Token> = Vec::new();
    let mut swept = Instant::now();
    loop {
        let timeout = if unfinished.is_empty() {
            IDLE / 4
        } else {
            Duration::ZERO
        };
        match poll.poll(&mut events, Some(timeout)) {
            Err(cause) if cause.kind() != io::ErrorKind::Interrupted => return Err(cause),
            _ => {}
        }
        let mut ready = std::mem::take(&mut unfinished);
        ready.extend(events.iter().map(mio::event::Event::token));
        for token in ready {
            if token == STREAM {
                let registry = poll.registry();
                let take = |client, data: &[u8]| side.deliver(registry, client, data);
                if !pipe.receive(&mut buffer, take)? {
                    return Ok(());
                }
            } else if side.collect(token, &mut pipe, &mut buffer) && !unfinished.contains(&token) {
                unfinished.push(token);
            }
        }
        pipe.flush()?;
        if swept.elapsed() > IDLE / 4 {
            swept = Instant::now();
            if let Some(before) = swept.checked_sub(IDLE) {
                side.forget(before);
            }
        }
    }
}

/// Removes the quietest entry when there are `most`.
fn make_room<T>(
    entries: &mut HashMap<u32, T>,
    most: usize,
    used: impl Fn(&T) -> Instant,
) -> Option<T> {
    if entries.len() < most {
        return None;
    }
    let quietest = entries.iter().min_by_key(|(_, entry)| used(entry));
    let number = *quietest?.0;
    entries.remove(&number)
}

struct Listening {
    socket: UdpSocket,
    gate: Gate,
    numbers: HashMap<Sender, u32>,
    clients: HashMap<u32, (Sender, Instant)>,
    last: u32,
}

impl Listening {
    fn number(&mut self, address: Sender) -> u32 {
        let number = self.numbers.get(&address).copied().unwrap_or_else(|| {
            if let Some((quietest, _)) = make_room(&mut self.clients, MOST_CLIENTS, |entry| entry.1)
            {
                self.numbers.remove(&quietest);
            }
            self.last = self.last.wrapping_add(1) & !OUTSIDE;
            let is_outside = self.gate.is_outside(address.address().ip());
            let number = self.last | if is_outside { OUTSIDE } else { 0 };
            self.numbers.insert(address, number);
            number
        });
        self.clients.insert(number, (address, Instant::now()));
        number
    }
}

impl Side for Listening {
    fn deliver(&mut self, _registry: &Registry, client: u32, data: &[u8]) {
        if let Some((address, used)) = self.clients.get_mut(&client) {
            *used = Instant::now();
            // A datagram that the network does not take now is lost, as any may be.
            let _: io::Result<()> = reply(&self.socket, data, address);
        }
    }

    fn collect(&mut self, _token: Token, pipe: &mut Pipe, buffer: &mut [u8]) -> bool {
        for _ in 0..TURNS {
            match receive_from(&self.socket, buffer) {
                Ok((_, address)) if !self.gate.admits(address.address().ip()) => {}
                Ok((count, address)) => {
                    let number = self.number(address);
                    pipe.send(number, buffer.get(..count).unwrap_or_default());
                }
                Err(cause) if cause.kind() == io::ErrorKind::WouldBlock => return false,
                Err(_) => {} // an earlier datagram did not arrive
            }
        }
        true
    }

    fn forget(&mut self, before: Instant) {
        self.clients.retain(|_, entry| entry.1 > before);
        let clients = &self.clients;
        self.numbers
            .retain(|_, number| clients.contains_key(number));
    }
}

struct Connecting {
    target: SocketAddr,
    sockets: HashMap<u32, (UdpSocket, Instant)>,
    stand_ins: Option<StandIns>,
}

impl Connecting {
    fn open(&self, registry: &Registry, client: u32) -> io::Result<UdpSocket> {
        let here: SocketAddr = match self.target {
            SocketAddr::V4(_) => (Ipv4Addr::UNSPECIFIED, 0).into(),
            SocketAddr::V6(_) => (Ipv6Addr::UNSPECIFIED, 0).into(),
        };
        let mut socket = UdpSocket::bind(here)?;
        socket.connect(self.target)?;
        registry.register(&mut socket, Token(client as usize), Interest::READABLE)?;
        Ok(socket)
    }
}

impl Side for Connecting {
    fn deliver(&mut self, registry: &Registry, client: u32, data: &[u8]) {
        if let Some(stand_ins) = self.stand_ins.as_mut().filter(|_| client & OUTSIDE != 0) {
            return stand_ins.deliver(client, data);
        }
        if !self.sockets.contains_key(&client) {
            make_room(&mut self.sockets, MOST_SOCKETS, |entry| entry.1);
            let Ok(socket) = self.open(registry, client) else {
                return;
            };
            self.sockets.insert(client, (socket, Instant::now()));
        }
        if let Some((socket, used)) = self.sockets.get_mut(&client) {
            *used = Instant::now();
            // As above. The first error reports an earlier datagram, and this one has not left yet.
            if socket.send(data).is_err() {
                let _: io::Result<usize> = socket.send(data);
            }
        }
    }

    fn collect(&mut self, token: Token, pipe: &mut Pipe, buffer: &mut [u8]) -> bool {
        let Ok(client) = u32::try_from(token.0) else {
            return false;
        };
        if let Some(stand_ins) = self.stand_ins.as_mut().filter(|_| client & OUTSIDE != 0) {
            return stand_ins.collect(client & !OUTSIDE, pipe, buffer);
        }
        let Some((socket, used)) = self.sockets.get_mut(&client) else {
            return false;
        };
        for _ in 0..TURNS {
            match socket.recv(buffer) {
                Ok(count) => {
                    *used = Instant::now();
                    pipe.send(client, buffer.get(..count).unwrap_or_default());
                }
                Err(cause) if cause.kind() == io::ErrorKind::WouldBlock => return false,
                Err(_) => {} // the program does not listen now
            }
        }
        true
    }

    fn forget(&mut self, before: Instant) {
        self.sockets.retain(|_, entry| entry.1 > before);
        if let Some(stand_ins) = &mut self.stand_ins {
            stand_ins.forget(before);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use super::*;

    fn open_gate() -> Gate {
        Gate {
            admitted: vec![(Ipv4Addr::UNSPECIFIED.into(), 0)],
            private: Vec::new(),
            relays: Vec::new(),
        }
    }

    fn program() -> StdUdpSocket {
        let socket = StdUdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        socket
            .set_read_timeout(Some(Duration::from_secs(10)))
            .unwrap();
        socket
    }

    #[test]
    fn each_client_gets_the_answers_to_its_own_datagrams() {
        let (here, there) = StdUnixStream::pair().unwrap();
        let (server, public) = (program(), program());
        let port = public.local_addr().unwrap();
        listen(here.into(), public.into(), open_gate()).unwrap();
        connect(there.into(), server.local_addr().unwrap(), None).unwrap();
        let clients: Vec<_> = (0..5).map(|_| program()).collect();
        for (number, client) in clients.iter().enumerate() {
            client.send_to(&[number as u8; 3], port).unwrap();
        }
        let mut seen = Vec::new();
        for _ in &clients {
            let mut data = [0; 9];
            let (count, from) = server.recv_from(&mut data).unwrap();
            assert!(!seen.contains(&from), "the program tells clients apart");
            seen.push(from);
            server.send_to(&data[..count - 1], from).unwrap();
        }
        for (number, client) in clients.iter().enumerate() {
            let mut data = [0; 9];
            assert_eq!(client.recv_from(&mut data).unwrap(), (2, port));
            assert_eq!(data[..2], [number as u8; 2]);
        }
    }

    #[test]
    fn the_port_is_free_again_when_the_stream_ends() {
        let (here, there) = StdUnixStream::pair().unwrap();
        let public = program();
        let port = public.local_addr().unwrap();
        listen(here.into(), public.into(), open_gate()).unwrap();
        assert!(StdUdpSocket::bind(port).is_err());
        drop(there);
        let until = Instant::now() + Duration::from_secs(10);
        while StdUdpSocket::bind(port).is_err() {
            assert!(Instant::now() < until);
            std::thread::sleep(Duration::from_millis(5));
        }
    }
}
