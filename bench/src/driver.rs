//! The experiments of `run`, their rounds, and their targets.

use crate::Fault;
use crate::engine::{Binaries, Engine, Hook, Rules, rules_of_raftq};
use crate::measure::{Bench, Contender, Flood, Lengths, READER_CPU, SOURCE_CPU};
use crate::report::Target::{AtLeast, AtMost, Below, Beside, Shown};
use crate::report::{FIGURES, Row, Target, TargetResult, head, write_into};
use crate::starts;
use crate::world::World;
use clap::Args;
use clap::builder::ArgPredicate;
use std::fs;
use std::path::{Path, PathBuf};
use std::thread::available_parallelism;

#[derive(Args)]
pub(crate) struct Options {
    /// A quick measurement of a minute or two, with less exact results
    #[arg(long)]
    quick: bool,
    /// Exit with 1 if a target is missed, with 2 if one could not be decided
    #[arg(long)]
    check: bool,
    /// The number of rounds
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..100))]
    rounds: Option<u32>,
    /// Make only the experiments that have a row with these words
    #[arg(long, value_name = "WORDS", default_value = "")]
    only: String,
    /// The engines to compare; without raftq, the C loop gets rules of the same shape
    #[arg(long, value_enum, value_delimiter = ',', default_values_t = Engine::ALL)]
    #[arg(default_value_if("against", ArgPredicate::IsPresent, "other,raftq"))]
    engines: Vec<Engine>,
    /// Compare each figure with that of another raftq binary, instead of with its target
    #[arg(long, value_name = "BINARY")]
    against: Option<PathBuf>,
    #[arg(long, default_value = "target/release/raftq")]
    raftq: PathBuf,
    /// The accept-all loop, built from `bench/accept_all.c`
    #[arg(long, default_value = "target/bench/accept_all")]
    accept_all: PathBuf,
    /// etcd 3.5; without it, puts are not measured
    #[arg(long)]
    etcd: Option<PathBuf>,
    /// Write the results between the markers of this file
    #[arg(long)]
    write: Option<PathBuf>,
    /// The date to write next to the results
    #[arg(long, default_value = "an unknown day")]
    date: String,
}

/// Measures and prints everything. Returns the exit code.
pub(crate) fn run(options: &Options) -> Result<u8, Fault> {
    let raftq = if options.engines.contains(&Engine::Raftq) {
        built(&options.raftq)?
    } else {
        PathBuf::new()
    };
    let other = options.against.as_deref().map(built).transpose()?;
    let binaries = Binaries { raftq, other, c: built(&options.accept_all)? };
    let load = load_average();
    if load > 0.5 {
        eprintln!("raftq-bench: the load average is {load}: figures of a busy machine mislead");
    }
    let worlds = (0..options.engines.len()).map(World::make).collect::<Result<Vec<_>, _>>()?;
    let world = &worlds[0];
    let rounds = options.rounds.unwrap_or(if options.quick { 2 } else { 8 });
    let lengths = if options.quick {
        Lengths { run: 300, delay: 1_200 }
    } else {
        Lengths { run: 800, delay: 3_000 }
    };
    let rules = |hook| {
        if options.engines.contains(&Engine::Raftq) {
            return rules_of_raftq(world, &binaries, hook);
        }
        Ok(hook.namespaces(world).iter().map(|_| Hook::plain_rules(hook)).collect())
    };
    let bench = Bench {
        node_rules: rules(Hook::Nodes)?,
        bridge_rules: rules(Hook::Bridge)?,
        loopback_rules: rules(Hook::Loopback)?,
        worlds: &worlds,
        binaries: &binaries,
        lengths,
    };
    let head = head(&options.engines);
    print!("{head}");
    let mut driver = Driver { options, rounds, rows: Vec::new() };
    driver.judged(&bench)?;
    if options.engines.contains(&Engine::Raftq) {
        driver.idle(&bench)?;
        driver.punctual(&bench)?;
    }
    if let Some(path) = &options.write {
        let (date, table) = (&options.date, driver.lines(&driver.rows));
        let how = format!(
            "Taken on {date} by `bench/run`: {}, load average\n{load} before it began. Medians and \
             mean ratios of {rounds} rounds, or twice as many of two engines.",
            machine()
        );
        write_into(path, FIGURES, &format!("{how}\n\n{head}{table}"))?;
    }
    let is = |which| driver.rows.iter().any(|row| row.result() == Some(which));
    Ok(match (options.check, is(TargetResult::Missed), is(TargetResult::Undecided)) {
        (true, true, _) => 1,
        (true, false, true) => 2,
        _ => 0,
    })
}

struct Driver<'o> {
    options: &'o Options,
    rounds: u32,
    rows: Vec<Row>,
}

/// A row of an experiment: which of its figures, the title, and the target.
type Wanted<'t> = (usize, &'t str, Target);

impl Driver<'_> {
    /// Makes the rounds of an experiment, and prints its rows. Each round has new processes, and
    /// gives each engine another world and another place in the order.
    fn experiment<const N: usize>(
        &mut self,
        engines: &[Engine],
        (rules, wanted): (Rules, &[Wanted<'_>]),
        round: impl Fn(&[Contender]) -> Result<Vec<[f64; N]>, Fault>,
    ) -> Result<(), Fault> {
        if !wanted.iter().any(|(_, title, _)| title.contains(&self.options.only)) {
            return Ok(());
        }
        let engines = engines.iter().chain([&Engine::Other]);
        let engines = engines.filter(|it| self.options.engines.contains(it));
        let mut all: Vec<Contender> = engines.map(|engine| (*engine, rules)).collect();
        let mut rows: Vec<Row> =
            wanted.iter().map(|it| Row::new(it.1, self.target(it.2))).collect();
        let mut without_backlog = 0;
        // Processes differ more than the turns of one do, and a round of two is short.
        let rounds = if all.len() == 2 { 2 * self.rounds } else { self.rounds };
        for _ in 0..rounds {
            all.rotate_left(1);
            for (&(engine, _), figures) in all.iter().zip(round(&all)?) {
                without_backlog +=
                    u32::from(engine == Engine::Raftq && figures.get(2) == Some(&0.0));
                for (row, &(figure, ..)) in rows.iter_mut().zip(wanted) {
                    // Without a queue, no reader takes CPU time.
                    if engine != Engine::None || figures[figure] > 0.0 {
                        row.add(engine, figures[figure]);
                    }
                }
            }
        }
        rows[0].is_source_bound = 2 * without_backlog > rounds;
        print!("{}", self.lines(&rows));
        self.rows.append(&mut rows);
        Ok(())
    }

    fn target(&self, own: Target) -> Target {
        if self.options.against.is_some() { Beside(Engine::Other) } else { own }
    }

    fn lines(&self, rows: &[Row]) -> String {
        rows.iter().map(|row| row.line(&self.options.engines)).collect()
    }

    /// Packets that are queued.
    fn judged(&mut self, bench: &Bench<'_>) -> Result<(), Fault> {
        use Engine::C;
        let floods = [
            (false, true, "reader saturated", [AtLeast(C, 1.9), AtMost(C, 0.45)]),
            (true, true, "one loopback, reader saturated", [AtLeast(C, 1.5), AtMost(C, 0.65)]),
            (false, false, "a core each", [Beside(C); 2]),
            (true, false, "one loopback, a core each", [Beside(C); 2]),
        ];
        for (is_from_stranger, saturates, how, [rate, cpu]) in floods {
            let title = format!("UDP 64 B, {how}, thousand packets/s");
            let rows = [(0, &*title, rate), (1, "reader's CPU a packet, us", cpu)];
            let flood = Flood { is_from_stranger, saturates };
            self.experiment(&Engine::ALL, (Rules::Many, &rows), |all| bench.flood(all, flood))?;
        }
        let rows = [
            (0, "TCP round trip of 200 B, p50, us", AtMost(C, 1.0)),
            (1, "TCP round trip of 200 B, p99, us", Beside(C)),
        ];
        self.experiment(&Engine::ALL, (Rules::Many, &rows), |all| bench.ping(all, &[]))?;
        let row = (1, "the same, reader with two busy processes, p99, us", AtMost(C, 0.3));
        self.experiment(&Engine::ALL, (Rules::Many, &[row]), |all| {
            bench.ping(all, &[READER_CPU; 2])
        })?;
        let row = (1, "the same, a busy process on each core, p99, us", Beside(C));
        self.experiment(&Engine::ALL, (Rules::Many, &[row]), |all| {
            bench.ping(all, &[SOURCE_CPU, READER_CPU])
        })?;
        let row = (0, "64 connections, thousand round trips/s", AtLeast(C, 1.3));
        self.experiment(&Engine::ALL, (Rules::Many, &[row]), |all| bench.crowd(all))?;
        let row = (0, "one TCP stream over a bridge, Gbit/s", AtLeast(Engine::None, 0.95));
        self.experiment(&Engine::ALL, (Rules::Many, &[row]), |all| bench.bulk(all))
    }

    /// Packets that no rule can affect.
    fn idle(&mut self, bench: &Bench<'_>) -> Result<(), Fault> {
        use Rules::{Elsewhere, Idle, Reading};
        // In pairs, because what raftq does by the clock counts once for each setup of a round.
        let both = [Engine::None, Engine::Raftq];
        let (time, work) = (AtMost(Engine::None, 1.04), AtLeast(Engine::None, 0.95));
        let etcd = self.options.etcd.as_deref().map(built).transpose()?;
        let kinds = [
            (Idle, "idle"),
            (Elsewhere, "a rule on another link"),
            (Reading, "idle, with a protocol"),
        ];
        for (rules, how) in kinds {
            let title = format!("{how}: round trip, p50, us");
            self.experiment(&both, (rules, &[(0, &title, time)]), |all| bench.ping(all, &[]))?;
            let title = format!("{how}: 64 connections, thousand round trips/s");
            self.experiment(&both, (rules, &[(0, &title, work)]), |all| bench.crowd(all))?;
            if rules == Elsewhere {
                continue;
            }
            let title = format!("{how}: one TCP stream over a bridge, Gbit/s");
            self.experiment(&both, (rules, &[(0, &title, work)]), |all| bench.bulk(all))?;
            let title = format!("{how}: puts of 16 clients in etcd, /s");
            let target = if rules == Reading { AtLeast(Engine::None, 0.97) } else { work };
            if let Some(etcd) = &etcd {
                self.experiment(&both, (rules, &[(0, &title, target)]), |all| {
                    bench.puts(all, etcd)
                })?;
            }
        }
        Ok(())
    }

    /// Whether delays and rules keep their times.
    fn punctual(&mut self, bench: &Bench<'_>) -> Result<(), Fault> {
        let alone = [Engine::Raftq];
        let rows = [
            (0, "lateness of 10 ms at 20,000/s, p50, us", Below(20.0, " us")),
            (1, "lateness of 10 ms at 20,000/s, p99, us", Below(250.0, " us")),
        ];
        self.experiment(&alone, (Rules::Many, &rows), |all| {
            all.iter().map(|it| bench.lateness(it.0, false)).collect()
        })?;
        let rows = [
            (0, "the same with a CPU hog, p50, us", Shown),
            (1, "the same with a CPU hog, p99, us", Shown),
        ];
        self.experiment(&alone, (Rules::Many, &rows), |all| {
            all.iter().map(|it| bench.lateness(it.0, true)).collect()
        })?;
        if self.options.against.is_some() {
            return Ok(());
        }
        let starts = if self.options.quick { 10 } else { 100 };
        let row = (0, "packets that passed a rule after its start, of all starts", Below(0.0, ""));
        self.rounds = 1;
        self.experiment(&alone, (Rules::Many, &[row]), |_| {
            Ok(vec![[starts::unjudged(bench, starts)?]])
        })
    }
}

/// The kernel, number of cores, and CPU.
pub(crate) fn machine() -> String {
    let kernel = fs::read_to_string("/proc/sys/kernel/osrelease").unwrap_or_default();
    let cpu = fs::read_to_string("/proc/cpuinfo").unwrap_or_default();
    let model = cpu.lines().find_map(|line| line.strip_prefix("model name")?.split_once(": "));
    let model = model.map_or("an unnamed CPU", |(_, name)| name);
    let cores = available_parallelism().map_or(0, usize::from);
    format!("kernel {}, {cores} cores of {model}", kernel.trim())
}

pub(crate) fn load_average() -> f64 {
    let text = fs::read_to_string("/proc/loadavg").unwrap_or_default();
    text.split_whitespace().next().and_then(|word| word.parse().ok()).unwrap_or_default()
}

/// The absolute path of a binary, because it is started from elsewhere.
fn built(path: &Path) -> Result<PathBuf, Fault> {
    path.canonicalize().map_err(|error| {
        format!("{}: {error}; `bench/run` builds what is measured", path.display()).into()
    })
}
