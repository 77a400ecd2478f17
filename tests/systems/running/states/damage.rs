//! `raftq cut` in clusters that are damaged behind its back, and in healthy ones. A client of its
//! own measures the outage. With `RAFTQ_STEADY`, each system gets four seeds instead of one.

use super::{ALL, Case, State, chosen};
use raftq_common::clock::{now, pause, wait_for};
use raftq_harness::system::{Request, Response};
use std::fs::{self, File};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// The longest that a cut may take, with all its waits.
const LIMIT: Duration = Duration::from_secs(240);
const STEP: Duration = Duration::from_millis(20);

fn seeds() -> std::ops::Range<u64> {
    0..if std::env::var_os("RAFTQ_STEADY").is_some() { 4 } else { 1 }
}

/// The longest outage that `docs/steady-state.md` states, in seconds.
fn bound(system: &str) -> u64 {
    match system {
        "etcd" => 20,
        "nats" => 60,
        "nomad" => 70,
        _ => 90,
    }
}

impl Case {
    /// Writes through each node during `work`. Returns the longest time without a success, too.
    fn measured<T>(&self, work: impl FnOnce() -> T) -> (T, Duration) {
        let (is_over, cluster, began) = (AtomicBool::new(false), &self.cluster, now());
        let write = Request::Write { key: "watched".into(), value: "1".into() };
        let client = |node| {
            let (mut times, limit) = (Vec::new(), Duration::from_secs(1));
            // The end has a limit of its own, in case `work` panics.
            while !is_over.load(Ordering::Relaxed) && now() < began + LIMIT {
                let session = cluster.adapter().session(cluster.places(), node);
                let mut session = session.expect("a session");
                while !is_over.load(Ordering::Relaxed)
                    && session.call(&write, limit) == Ok(Response::Done)
                {
                    times.push(now());
                    pause(5 * STEP);
                }
                pause(5 * STEP);
            }
            times
        };
        std::thread::scope(|scope| {
            let inside = |node| scope.spawn(move || cluster.clients().inside(|| client(node)));
            let threads: Vec<_> = (0..cluster.size()).map(inside).collect();
            let result = std::panic::catch_unwind(std::panic::AssertUnwindSafe(work));
            is_over.store(true, Ordering::Relaxed);
            let result = result.unwrap_or_else(|panic| std::panic::resume_unwind(panic));
            let mut times = vec![began, now()];
            times.extend(
                threads
                    .into_iter()
                    .flat_map(|it| it.join().expect("no panic").expect("a namespace")),
            );
            times.sort();
            (
                result,
                times.windows(2).map(|it| it[1].saturating_sub(it[0])).max().unwrap_or_default(),
            )
        })
    }

    /// Cuts the leader off while a follower is killed or paused. The follower returns only when the
    /// others take writes again, so the cluster would have served all the time without raftq.
    fn cut_with_damage(&self, seed: u64) -> (Option<i32>, String) {
        let (mut rng, cluster) = (fastrand::Rng::with_seed(seed), &self.cluster);
        let (is_before, is_kill) = (seed % 4 == 3, seed.is_multiple_of(2));
        let damage = |victim| {
            if is_kill { cluster.kill(victim) } else { cluster.pause(victim) }.expect("it runs");
        };
        let follower = rng.usize(1..3);
        let mut leader = super::until("a leader", || cluster.roles().leader()).0;
        let path = self.home.path().join("said");
        let (log, mut command) =
            (File::create(&path).expect("a file"), self.command("cut --adapter SYSTEM"));
        command.stdout(log.try_clone().expect("a file")).stderr(log);
        if is_before {
            damage((leader + follower) % 3);
        }
        let mut raftq =
            cluster.clients().inside(|| command.spawn()).expect("a namespace").expect("raftq");
        let said = || fs::read_to_string(&path).expect("its output");
        let mut await_any = |lines: &[&str]| {
            let has_come = || {
                let has_ended = raftq.try_wait().is_ok_and(|it| it.is_some());
                (has_ended || lines.iter().any(|it| said().contains(it))).then_some(())
            };
            wait_for("raftq", LIMIT, STEP, has_come).unwrap_or_else(|e| panic!("{e}\n{}", said()));
        };
        if !is_before {
            await_any(&["\"cut\" active"]);
            // In NATS, raftq cuts the leader of another group off than that of the test's bucket.
            let is_cut = |node: &usize| said().contains(&format!("(n{} leads", node + 1));
            leader = (0..3).find(is_cut).unwrap_or_else(|| panic!("{}", said()));
            pause(Duration::from_millis(rng.u64(..300)));
            damage((leader + follower) % 3);
        }
        let victim = (leader + follower) % 3;
        await_any(&["the stop condition ends all faults", "\"cut\" ended"]);
        let write = Request::Write { key: "again".into(), value: "1".into() };
        let session = || cluster.adapter().session(cluster.places(), leader).ok();
        let takes_write = || session()?.call(&write, Duration::from_secs(1)).ok();
        let served = cluster.clients().inside(|| wait_for("a write", LIMIT, STEP, takes_write));
        served.expect("a namespace").unwrap_or_else(|e| panic!("{e}\n{}", said()));
        if is_kill { cluster.restart(victim) } else { cluster.resume(victim).map(drop) }
            .expect("it returns");
        await_any(&[]);
        let code = raftq.wait().expect("it has ended").code();
        assert!(is_before == (code == Some(5)), "{}", said());
        (code, said())
    }
}

#[test]
fn a_follower_that_fails_around_a_cut_causes_a_limited_outage() {
    for (system, seed) in
        chosen(&ALL).into_iter().flat_map(|it| seeds().map(move |seed| (it, seed)))
    {
        let case = Case::start(system, State::Healthy);
        let voters = case.voters();
        let ((code, said), outage) = case.measured(|| case.cut_with_damage(seed));
        println!("{system}, seed {seed}: exit code {code:?}, no write for {outage:.1?}");
        assert!(code != Some(0) && outage.as_secs() < bound(system), "{outage:?}\n{said}");
        assert_eq!(case.voters(), voters, "{said}");
        let mine = case.call(&Request::Read { key: "mine".into() });
        assert_eq!(mine, Response::Value(Some("precious".into())), "{said}");
    }
}

#[test]
fn a_cut_of_a_healthy_cluster_is_neither_refused_nor_stopped() {
    for system in chosen(&ALL) {
        let case = Case::start(system, State::Healthy);
        for _ in seeds() {
            let ((code, said), outage) = case.measured(|| case.raftq("cut --adapter SYSTEM"));
            println!("{system}, healthy: exit code {code:?}, no write for {outage:.1?}");
            assert_eq!(code, Some(0), "{said}");
        }
    }
}
