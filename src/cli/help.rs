//! The overview that `raftq --help` prints, and the example in the help of each command.

use clap::Command;

/// It fits into 24 lines of 80 columns.
const OVERVIEW: &str = "\
Tests Raft systems under faults: controls the network of a real cluster.

Usage: raftq COMMAND [OPTIONS]       `raftq COMMAND --help` has an example
       raftq --rules FILE [OPTIONS]  the same as `raftq attach --rules FILE`

Begin     demo, get         run a sample experiment; download a system
          new               write a rule, scenario, adapter or protocol file
Running   cut               cut off the leader of containers or pods
cluster   attach            apply a rule file
          watch, rules      show the cluster live; list or switch its rules
Find      run               start a cluster and clients, inject faults, judge
bugs      hunt, shrink      search for violations; reduce one to a few steps
          retest, exec      show that finds are fixed; run your own tests
Results   check, report     judge a history; write or compare reports
          replay            repeat a run and compare the two
Files     lint, adapter     check a rule file; try an adapter on a cluster
          decode, simulate  read recorded packets as Raft; apply rules to them
Hosts     doctor, clean     show what is missing; remove what is left over
          fleet, agent      start agents on several hosts; be one of them
          node              run a node of the embedded Raft cluster

Exit codes: 0 holds, 1 violated, 2 undecided, 3 a rule never matched,
4 bad input, 5 failed. `raftq --version` prints the version.
";

/// Each begins with the words of its command.
const EXAMPLES: &[&str] = &[
    "sudo raftq attach --rules partition.yaml --for 30s",
    "sudo raftq cut etcd2 --for 30s",
    "raftq lint partition.yaml",
    "raftq simulate partition.yaml recorded.pcap",
    "raftq decode --protocol etcd peers.pcapng --summary",
    "raftq run mine.yaml --adapter etcd",
    "raftq demo --adapter etcd",
    "raftq hunt ./adapter.yaml --for 10m",
    "raftq shrink runs/hunt-etcd/7-watch",
    "raftq retest finds",
    "raftq exec -- go test ./...",
    "raftq get etcd",
    "raftq adapter check ./adapter.yaml",
    "sudo raftq rules list",
    "sudo raftq rules on partition --for 5s",
    "sudo raftq rules off partition",
    "sudo raftq rules auto partition",
    "sudo raftq rules load other.yaml",
    "raftq new rules partition.yaml",
    "raftq new scenario mine.yaml",
    "raftq new adapter adapter.yaml",
    "raftq new protocol --adapter ./adapter.yaml",
    "sudo raftq watch --rules partition.yaml",
    "raftq replay runs/20261126T211500-storm",
    "raftq report runs/before runs/after --html compared.html",
    "raftq check runs/20261126T211500-storm",
    "sudo raftq doctor --rules partition.yaml",
    "sudo raftq agent --fleet nats://host1:4747 --fleet-nkey key --controller-key controller.pub",
    "raftq fleet up --ssh host1,host2,host3",
    "raftq fleet down",
    "raftq fleet keys keys",
    "sudo raftq clean",
    "raftq node --name n1 --data n1 --peers n1=127.0.0.1:2380 --listen-client 127.0.0.1:2379",
];

/// Adds the overview and the examples.
pub(super) fn complete(root: Command) -> Command {
    root.override_help(OVERVIEW).mut_subcommands(|it| with_examples(it, "raftq"))
}

fn with_examples(command: Command, parent: &str) -> Command {
    let words = format!("{parent} {}", command.get_name());
    let is_own = |example: &&&str| {
        let rest = example.trim_start_matches("sudo ").strip_prefix(&words);
        rest.is_some_and(|rest| rest.is_empty() || rest.starts_with(' '))
    };
    let examples: Vec<&str> = EXAMPLES.iter().filter(is_own).copied().collect();
    if examples.is_empty() {
        return command;
    }
    let before = command.get_after_help().map_or_default(|text| format!("{text}\n\n"));
    let text = format!("{before}Example:\n  {}", examples.join("\n  "));
    command.after_help(text).mut_subcommands(|it| with_examples(it, &words))
}

#[cfg(test)]
mod tests {
    use super::super::command;
    use super::*;

    fn shown(command: &Command) -> impl Iterator<Item = &Command> {
        command.get_subcommands().filter(|it| !it.is_hide_set())
    }

    #[test]
    fn the_overview_fits_on_one_screen_and_has_exactly_the_commands() {
        assert!(OVERVIEW.lines().count() <= 24);
        assert!(OVERVIEW.lines().all(|line| line.len() <= 80));
        let table = OVERVIEW.split("\n\n").nth(2).expect("a table");
        let mut listed: Vec<&str> =
            table.lines().flat_map(|line| line[10..28].trim().split(", ")).collect();
        let root = command();
        let mut names: Vec<&str> = shown(&root).map(Command::get_name).collect();
        listed.sort_unstable();
        names.sort_unstable();
        assert_eq!(listed, names);
    }

    #[test]
    fn each_command_has_an_example_that_is_understood() {
        let root = command();
        for one in shown(&root).flat_map(|it| shown(it).chain([it])) {
            let after = one.get_after_help().map_or_default(ToString::to_string);
            assert!(after.contains("Example:"), "{}", one.get_name());
        }
        for example in EXAMPLES {
            let words = example.trim_start_matches("sudo ").split(' ');
            let parsed = command().try_get_matches_from(words);
            assert!(parsed.is_ok(), "{example}: {parsed:?}");
        }
    }
}
