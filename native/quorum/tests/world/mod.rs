//! Machines, disks and a network in virtual milliseconds. Every choice follows from the seed.

pub mod machine;

use std::collections::BTreeMap;

use swarmlet_core::mesh::Rng;
use swarmlet_quorum::{Members, Message, Role};

pub use machine::Kind;
use machine::Machine;

/// A few machines that form one group.
pub struct World {
    pub now: u64,
    pub rng: Rng,
    pub machines: Vec<Machine>,
    /// Pairs of machines that do not reach each other.
    pub cut: Vec<(u64, u64)>,
    /// Lost messages of each 1,000.
    pub lost: usize,
    net: BTreeMap<u64, Vec<Message>>,
    next: u64,
    /// Commands in progress: the machine that got each, and when.
    open: BTreeMap<u64, (u64, u64)>,
    /// Acknowledged commands: when each was sent, and when it was acknowledged.
    pub acknowledged: BTreeMap<u64, (u64, u64)>,
}

impl World {
    /// Starts a group; machines are numbered from 1.
    pub fn new(seed: u64, kinds: &[Kind]) -> Self {
        let ids = 1..=kinds.len() as u64;
        let members = Members::from((ids.clone(), []));
        let machines = ids.zip(kinds);
        let machines = machines.map(|(id, kind)| Machine::new(id, *kind, members.clone()));
        let mut world = Self::empty(seed, machines.collect());
        (1..=kinds.len() as u64).for_each(|id| world.start(id));
        world
    }

    /// Makes machines of which only the first is in a group, alone.
    pub fn alone(seed: u64, kinds: &[Kind]) -> Self {
        let machine = |(number, kind): (usize, &Kind)| {
            let first = if number == 0 { vec![1] } else { vec![] };
            Machine::new(number as u64 + 1, *kind, Members::from((first, [])))
        };
        let mut world = Self::empty(seed, kinds.iter().enumerate().map(machine).collect());
        world.start(1);
        world
    }

    fn empty(seed: u64, machines: Vec<Machine>) -> Self {
        Self {
            now: 0,
            rng: Rng::new(seed),
            machines,
            cut: vec![],
            lost: 0,
            net: BTreeMap::new(),
            next: 1,
            open: BTreeMap::new(),
            acknowledged: BTreeMap::new(),
        }
    }

    pub fn machine(&mut self, id: u64) -> &mut Machine {
        &mut self.machines[id as usize - 1]
    }

    pub fn start(&mut self, id: u64) {
        let (seed, now) = (self.rng.next(), self.now);
        let voting = self.machines.iter().filter(|one| one.kind.votes_only);
        let voting: Vec<u64> = voting.map(|one| one.id).collect();
        self.machine(id).start(seed, now, &voting);
    }

    /// Cuts the power of a machine; a part of its unfinished writes may be on its disk.
    pub fn kill(&mut self, id: u64) {
        let bytes = self.rng.below(2_000);
        self.machine(id).kill(bytes);
    }

    pub fn roles(&self) -> impl Iterator<Item = (u64, Role)> + '_ {
        let live = self.machines.iter();
        live.filter_map(|one| Some((one.id, one.role()?)))
    }

    /// Returns the coordinator that serves in the newest term.
    pub fn serving(&self) -> Option<u64> {
        let serve = self.roles().filter(|(_, role)| role.serves);
        serve.max_by_key(|(_, role)| role.term).map(|(id, _)| id)
    }

    /// Proposes the next command to the coordinator that serves.
    pub fn ask(&mut self, size: usize) -> Option<u64> {
        let id = self.serving()?;
        let command = self.next;
        let mut data = command.to_be_bytes().to_vec();
        data.resize(size.max(8), 0);
        if !self.machine(id).member()?.propose(command, data) {
            return None;
        }
        self.next += 1;
        self.open.insert(command, (id, self.now));
        Some(command)
    }

    /// Proposes a command and runs until it is acknowledged; returns how many milliseconds that took.
    pub fn do_one(&mut self, size: usize) -> u64 {
        let began = self.now;
        loop {
            if let Some(command) = self.ask(size) {
                let answered = |world: &Self| world.acknowledged.contains_key(&command);
                if self.until(3_000, answered).is_some() {
                    return self.now - began;
                }
            }
            self.run(10);
            assert!(self.now - began < 60_000, "nobody answers");
        }
    }

    pub fn run(&mut self, ms: u64) {
        (0..ms).for_each(|_| self.step());
    }

    /// Runs until `is_so` returns true; returns after how many milliseconds.
    pub fn until(&mut self, most: u64, is_so: impl Fn(&Self) -> bool) -> Option<u64> {
        let began = self.now;
        while !is_so(self) {
            if self.now - began >= most {
                return None;
            }
            self.step();
        }
        Some(self.now - began)
    }

    fn step(&mut self) {
        self.now += 1;
        for message in self.net.remove(&self.now).unwrap_or_default() {
            let (from, to, snapshot) = (message.from, message.to, !message.snapshot.is_empty());
            let is_there = self
                .machine(to)
                .member()
                .map(|member| member.receive(message))
                .is_some();
            if snapshot {
                self.shipped(from, to, is_there);
            }
        }
        for at in 0..self.machines.len() {
            let (sent, answered) = self.machines[at].run(self.now);
            let id = self.machines[at].id;
            for ticket in answered {
                if let Some((_, asked)) = self.open.remove(&ticket).filter(|(of, _)| *of == id) {
                    self.acknowledged.insert(ticket, (asked, self.now));
                }
            }
            sent.into_iter().for_each(|one| self.post(one));
        }
        if self.now.is_multiple_of(50) {
            self.shorten();
        }
    }

    fn post(&mut self, message: Message) {
        let (from, to) = (message.from, message.to);
        let is_cut = self
            .cut
            .iter()
            .any(|&pair| pair == (from, to) || pair == (to, from));
        if !is_cut && self.rng.below(1_000) >= self.lost {
            let at = self.now + 1 + self.rng.below(3) as u64;
            self.net.entry(at).or_default().push(message);
        } else if !message.snapshot.is_empty() {
            self.shipped(from, to, false);
        }
    }

    fn shipped(&mut self, from: u64, to: u64, is_there: bool) {
        if let Some(member) = self.machine(from).member() {
            member.shipped(to, is_there);
        }
    }

    /// Makes a snapshot on each machine with a long log; a voting-only machine copies that of a coordinator.
    fn shorten(&mut self) {
        for at in 0..self.machines.len() {
            let me = &self.machines[at];
            if !me.is_long() {
                continue;
            }
            let reached = self.machines.iter().filter(|one| {
                !one.kind.votes_only && one.role().is_some() && !self.cut.contains(&(one.id, me.id))
            });
            let lent = reached
                .filter_map(Machine::snapshot)
                .max_by_key(|one| one.metadata.index);
            self.machines[at].shorten(lent);
        }
    }

    /// Checks the guarantees, once everything runs again and had time to settle.
    pub fn check(&mut self) {
        self.cut.clear();
        self.lost = 0;
        for id in 1..=self.machines.len() as u64 {
            if self.machine(id).role().is_none() {
                self.start(id);
            }
        }
        self.until(30_000, |world| world.serving().is_some())
            .expect("somebody serves");
        self.do_one(8);
        self.run(3_000);
        let full = self.machines.iter().filter(|one| !one.kind.votes_only);
        let logs: Vec<_> = full.map(|one| one.commands()).collect();
        for log in &logs {
            let ends = (log.last_key_value(), logs[0].last_key_value());
            assert!(
                log == &logs[0],
                "the members differ: they end with {ends:?}"
            );
        }
        let places: BTreeMap<u64, u64> = logs[0].iter().map(|(at, what)| (*what, *at)).collect();
        // Acknowledged commands with their places, in the order of their acknowledgement.
        let mut answered: Vec<_> = self
            .acknowledged
            .iter()
            .map(|(what, at)| (at.1, places.get(what)))
            .collect();
        answered.sort_unstable();
        assert!(
            answered.iter().all(|(_, place)| place.is_some()),
            "something acknowledged is lost"
        );
        for (command, (asked, _)) in &self.acknowledged {
            let before = answered.iter().take_while(|(at, _)| at < asked);
            let newest = before.filter_map(|(_, place)| *place).max();
            assert!(
                newest < places.get(command),
                "{command} overtook what was answered before it was asked"
            );
        }
    }
}
