//! Tests the guarantees of a group of coordinators, with real members in a simulated world.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    reason = "a test fails by panicking"
)]

mod world;

use world::machine::{COORDINATOR, VOTES_ONLY};
use world::{Kind, World};

const TWO_AND_A_VOTE: [Kind; 3] = [COORDINATOR, COORDINATOR, VOTES_ONLY];

/// Runs a scenario with many seeds; `QUORUM_SEEDS` sets a larger number.
fn for_seeds(usual: u64, story: impl Fn(u64)) {
    let asked = std::env::var("QUORUM_SEEDS").ok();
    let count = asked.and_then(|text| text.parse().ok()).unwrap_or(usual);
    for seed in 0..count {
        println!("seed {seed}");
        story(seed);
    }
}

fn serving(world: &mut World) -> u64 {
    world
        .until(30_000, |world| world.serving().is_some())
        .expect("somebody serves");
    world.serving().unwrap()
}

#[test]
fn a_coordinator_alone_serves_at_once() {
    for_seeds(5, |seed| {
        let mut world = World::alone(seed, &[COORDINATOR]);
        assert!(world.until(20, |world| world.serving().is_some()).is_some());
        assert!(world.do_one(8) < 10);
        world.kill(1);
        world.start(1);
        assert!(world.until(20, |world| world.serving().is_some()).is_some());
        world.check();
    });
}

#[test]
fn when_the_leader_dies_another_serves_within_three_seconds() {
    for kinds in [&TWO_AND_A_VOTE[..], &[COORDINATOR; 3], &[COORDINATOR; 5]] {
        for_seeds(10, |seed| {
            let mut world = World::new(seed, kinds);
            let leader = serving(&mut world);
            (0..20).for_each(|_| _ = world.do_one(1_000));
            world.kill(leader);
            let took = world.until(10_000, |world| world.serving().is_some());
            assert!(took.expect("another serves") <= 3_000, "{took:?} ms");
            world.check();
        });
    }
}

#[test]
fn what_only_the_voting_member_has_is_handed_on() {
    for keep in [100_000, 60] {
        for_seeds(10, |seed| {
            let mut world = World::new(seed, &TWO_AND_A_VOTE.map(|kind| Kind { keep, ..kind }));
            let first = serving(&mut world);
            let second = 3 - first;
            world.do_one(100);
            world.run(100);
            world.kill(second);
            (0..150).for_each(|_| _ = world.do_one(100));
            world.run(500);
            world.kill(first);
            world.run(200);
            world.start(second);
            let serves = world.until(10_000, |world| world.serving() == Some(second));
            assert!(serves.is_some(), "it got nothing");
            assert!(
                world.machine(3).led < 2_000,
                "the voting member led for {} ms",
                world.machine(3).led
            );
            world.check();
        });
    }
}

#[test]
fn one_with_an_older_copy_of_its_files_notices_that_it_has_forgotten() {
    for_seeds(10, |seed| {
        let mut world = World::new(seed, &TWO_AND_A_VOTE);
        let second = 3 - serving(&mut world);
        world.do_one(100);
        world.run(500);
        world.kill(second);
        let copy = world.machine(second).copy();
        world.start(second);
        for _ in 0..20 {
            world.do_one(100);
        }
        world.run(1_000);
        world.kill(second);
        world.machine(second).put_back(copy);
        world.start(second);
        world.run(1_000);
        let member = world.machine(second).member();
        assert!(member.is_some_and(|one| one.has_forgotten()));
    });
}

#[test]
fn a_longer_but_older_log_gives_way() {
    for_seeds(10, |seed| {
        let mut world = World::new(seed, &TWO_AND_A_VOTE);
        let first = serving(&mut world);
        let second = 3 - first;
        world.run(300);
        world.cut = vec![(first, second), (first, 3)];
        for _ in 0..20 {
            world.ask(100);
            world.run(5);
        }
        world.kill(first);
        world.cut.clear();
        world
            .until(20_000, |world| world.serving() == Some(second))
            .expect("the second serves");
        world.do_one(100);
        world.run(300);
        world.kill(second);
        world.start(first);
        world
            .until(30_000, |world| world.serving() == Some(first))
            .expect("the first serves again");
        world.check();
    });
}

#[test]
fn a_voting_member_writes_little_and_nothing_while_nothing_happens() {
    let mut world = World::new(7, &TWO_AND_A_VOTE);
    let leader = serving(&mut world);
    world.run(2_000);
    let quiet = world.machine(3).syncs;
    world.run(60_000);
    assert_eq!(world.machine(3).syncs, quiet);
    for _ in 0..240 {
        world.do_one(1_000);
        world.run(500);
    }
    let busy = world.machine(3).syncs - quiet;
    assert!(busy <= 6, "{busy} writes in two minutes");
    world.kill(3 - leader);
    assert!(world.do_one(1_000) < 2_000, "it is needed now");
    world.check();
}

#[test]
fn a_leader_that_is_cut_off_steps_down_soon_after_another_leads() {
    for_seeds(10, |seed| {
        let mut world = World::new(seed, &[COORDINATOR; 3]);
        let old = serving(&mut world);
        world.run(1_000);
        world.cut = (1..=3)
            .filter(|id| *id != old)
            .map(|id| (old, id))
            .collect();
        world
            .until(10_000, |world| world.serving().is_some_and(|id| id != old))
            .expect("another serves");
        let leads = move |world: &World| world.roles().any(|(id, role)| id == old && role.serves);
        let both = world
            .until(5_000, |world| !leads(world))
            .expect("it steps down");
        assert!(both <= 1_000, "two believed to lead for {both} ms");
        world.check();
    });
}

#[test]
fn one_coordinator_becomes_three_members_while_it_works() {
    for_seeds(10, |seed| {
        let mut world = World::alone(seed, &TWO_AND_A_VOTE.map(|kind| Kind { keep: 50, ..kind }));
        serving(&mut world);
        (0..200).for_each(|_| _ = world.do_one(100));
        for id in [2, 3] {
            world.start(id);
            let standbys: Vec<u64> = (2..=id).collect();
            assert!(
                world
                    .machine(1)
                    .member()
                    .unwrap()
                    .change(0, &[1], &standbys, b"stand by")
            );
            (0..30).for_each(|_| assert!(world.do_one(100) < 500));
        }
        world.run(3_000);
        assert!(
            world
                .machine(1)
                .member()
                .unwrap()
                .change(0, &[1, 2, 3], &[], b"vote")
        );
        (0..30).for_each(|_| assert!(world.do_one(100) < 500));
        world.run(500);
        assert_eq!(world.machine(2).member().unwrap().members().voters.len(), 3);
        world.kill(1);
        world
            .until(10_000, |world| world.serving() == Some(2))
            .expect("the second serves");
        world.check();
    });
}

/// Simulates a minute in which machines lose power, lines are cut and one message in fifty is lost.
fn storm(world: &mut World, mut also: impl FnMut(&mut World)) {
    world.lost = 20;
    let count = world.machines.len() as u64;
    for _ in 0..60_000 {
        world.run(1);
        let id = 1 + world.rng.below(count as usize) as u64;
        match world.rng.below(10_000) {
            0..200 => _ = world.ask(200),
            200..204 if world.machine(id).role().is_some() => world.kill(id),
            200..212 if world.machine(id).role().is_none() => world.start(id),
            212..215 => {
                world.cut = (1..=count)
                    .filter(|one| *one != id)
                    .map(|one| (id, one))
                    .collect()
            }
            215..221 => world.cut.clear(),
            221..225 => also(world),
            _ => {}
        }
    }
    world.check();
    assert!(
        world.acknowledged.len() > 100,
        "{} commands",
        world.acknowledged.len()
    );
}

#[test]
fn whatever_happens_nothing_acknowledged_is_lost_and_all_members_agree() {
    for_seeds(12, |seed| {
        let five = [
            COORDINATOR,
            COORDINATOR,
            COORDINATOR,
            VOTES_ONLY,
            VOTES_ONLY,
        ];
        let kinds = if seed % 5 == 4 {
            &five[..]
        } else {
            &TWO_AND_A_VOTE
        };
        let keep = 100 + 150 * (seed % 3);
        let kinds: Vec<Kind> = kinds.iter().map(|kind| Kind { keep, ..*kind }).collect();
        storm(&mut World::new(1_000 + seed, &kinds), |_| ());
    });
}

#[test]
fn the_same_holds_while_votes_go_from_one_coordinator_to_another() {
    for_seeds(8, |seed| {
        let kinds = [Kind {
            keep: 200,
            ..COORDINATOR
        }; 4];
        let mut changes = 0;
        storm(&mut World::new(2_000 + seed, &kinds), |world| {
            let spared = 1 + world.rng.below(4) as u64;
            let voters: Vec<u64> = (1..=4).filter(|id| *id != spared).collect();
            let leader = world.serving().and_then(|id| world.machine(id).member());
            changes +=
                usize::from(leader.is_some_and(|one| one.change(0, &voters, &[spared], b"")));
        });
        assert!(changes > 3, "{changes} changes of members");
    });
}
