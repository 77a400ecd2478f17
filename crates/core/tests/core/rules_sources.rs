//! Files that are not rule files, cluster files, and limits on size and number.

use raftq_core::rules::{self, Inputs, Report, SetArg, Source};
use std::fmt::Write as _;
use std::fs::{self, File};
use std::path::Path;

const CLUSTER: &str = "cluster: { nodes: { n1: 10.77.0.1:2380, n2: 10.77.0.2:2380 } }\n";

fn first_error(report: &Report) -> String {
    report.errors().next().map_or_default(|error| error.message.clone())
}

fn refused(path: &Path) -> String {
    first_error(&rules::load(path, &[]).expect_err("it is no rule file"))
}

#[test]
fn a_hundred_megabytes() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let path = directory.path().join("large.yaml");
    let file = File::create(&path).expect("a temporary file");
    // A sparse file: it is refused because of its length, without reading the zeros.
    file.set_len(100 << 20).expect("a sparse file");
    assert!(refused(&path).ends_with("its size of 100 MiB is larger than 4 MiB"));
    file.set_len((4 << 20) + 1).expect("a sparse file");
    assert!(refused(&path).ends_with("its size of 4194305 bytes is larger than 4 MiB"));
}

#[test]
fn endless() {
    assert!(refused(Path::new("/dev/zero")).contains("only the byte 0x00"));
}

#[test]
fn both_unreadable_files_are_named() {
    let missing = Path::new("/nowhere/a.yaml");
    let report = Inputs::read(missing, Some(Path::new("/nowhere/b.yaml")), &[]).expect_err("both");
    assert_eq!(report.errors().count(), 2);
    assert!(report.render(false).contains("/nowhere/b.yaml"));
}

#[test]
fn control_characters_do_not_reach_the_terminal() {
    let text = format!("{CLUSTER}rules:\n  - {{ \"\\e[31mred\": 1, do: drop }}\n");
    let report = rules::compile("bell.yaml", &text, &[]).expect_err("there is no such key");
    assert!(!report.render(false).contains('\u{1b}'), "{}", report.render(false));
}

#[test]
fn a_long_line_is_not_printed() {
    let text = format!("{CLUSTER}rules: [{}]\n", "{ do: nothing }, ".repeat(10_000));
    let report = rules::compile("long.yaml", &text, &[]).expect_err("there is no such action");
    let shown = report.render(false);
    assert!(shown.len() < 100_000 && shown.contains("long.yaml:2:"), "{}", shown.len());
    assert!(shown.contains("and 9800 more of these"));
}

fn with_cluster(rules: &str, cluster: &str, sets: &[&str]) -> Result<rules::Compiled, Report> {
    Inputs {
        knows_leader: false,
        seed: None,
        rules: Source::new("rules.yaml", rules),
        cluster: Some(Source::new("cluster.yaml", cluster)),
        sets: sets.iter().map(|arg| SetArg::parse(arg).expect(arg)).collect(),
        earlier_groups: [].into(),
        locator: None,
    }
    .compile()
}

#[test]
fn a_cluster_file_replaces_the_cluster() {
    let rules = "cluster: { nodes: { x: 10.0.0.1:1 } }\ngroups: { victim: }\n\
                 rules: [{ between: [victim, rest], do: drop }]\n";
    let compiled = with_cluster(rules, &format!("{CLUSTER}groups: {{ victim: n2 }}\n"), &[]);
    let table = compiled.expect("the groups of the cluster file count").table;
    assert_eq!(table.nodes.len(), 2);
    assert_eq!(table.rules[0].links.len(), 2);
}

#[test]
fn set_is_stronger_than_both_files() {
    let rules = "groups: { a: n1 }\nrules: [{ from: a, to: any, do: accept }]\n";
    let cluster = format!("{CLUSTER}groups: {{ a: n1 }}\n");
    let table = with_cluster(rules, &cluster, &["a=n2"]).expect("right").table;
    assert_eq!(table.link_name(table.rules[0].links[0]), "n2 -> n1");
}

#[test]
fn an_error_in_the_cluster_file_names_it() {
    let report = with_cluster("rules: []\n", "cluster:\n  nodes: { n1: here }\nrules: []\n", &[]);
    let report = report.expect_err("no address, and rules where none belong");
    let shown = report.render(false);
    assert!(shown.contains("cluster.yaml:2:16"), "{shown}");
    assert!(shown.contains("a cluster file has no key `rules`"), "{shown}");
}

#[test]
fn a_report_shows_file_line_column_and_caret() {
    let text = format!("{CLUSTER}rules:\n  - {{ name: cut, from: n3, do: drop }}\n");
    let shown = rules::compile("cut.yaml", &text, &[]).expect_err("no n3").render(false);
    let expected = "\
error: there is no node or group `n3`
 --> cut.yaml:3:24
  |
3 |   - { name: cut, from: n3, do: drop }
  |                        ^^
  |
  = note: in rule `cut`, `from`
  = help: the nodes are n1, n2; groups are defined under `groups`, or by --set n3=NODE
";
    assert_eq!(shown, expected);
    let report = rules::compile("cut.yaml", &text, &[]).expect_err("no n3");
    assert!(report.render(true).contains("\u{1b}["));
    assert_eq!(report.json()[0]["line"], 3);
}

fn many(rules: usize, one: impl Fn(usize) -> String) -> String {
    let mut text = format!("{CLUSTER}rules:\n");
    for i in 0..rules {
        let _ = writeln!(text, "  - {}", one(i));
    }
    text
}

#[test]
fn twenty_thousand_rules_are_enough() {
    let rule = |_| "{ from: n1, where: { port: 80 }, do: accept }".to_owned();
    let table = rules::compile("many.yaml", &many(20_000, rule), &[]).expect("right").table;
    assert_eq!(table.rules.len(), 20_000);
    let report = rules::compile("many.yaml", &many(20_001, rule), &[]).expect_err("too many");
    assert_eq!(first_error(&report), "20001 rules exceed the limit of 20000");
}

#[test]
fn random_rules_are_counted() {
    let rule = |i: usize| match i % 2 {
        0 => "{ from: n1, where: { chance: 1% }, do: accept }".to_owned(),
        _ => "{ from: n1, do: { delay: { by: 2us, jitter: 1us } } }".to_owned(),
    };
    assert!(rules::compile("many.yaml", &many(1_024, rule), &[]).is_ok());
    let report = rules::compile("many.yaml", &many(1_025, rule), &[]).expect_err("too many");
    assert_eq!(first_error(&report), "more than 1024 rules have a chance or a jitter");
}

#[test]
fn set_arguments() {
    for wrong in ["victim", "=n1", "victim=", "a b=n1", "victim=n1,,n2", "any=n1", "leader=n1"] {
        assert!(SetArg::parse(wrong).is_err(), "{wrong}");
    }
    assert!(SetArg::parse("victim=n1, n2").is_ok());
}

#[test]
fn a_table_of_delays_is_found_beside_its_rules_and_kept_under_its_name() {
    let directory = tempfile::tempdir().expect("a scratch directory");
    let tables = directory.path().join("tables");
    fs::create_dir(&tables).expect("a directory");
    fs::write(tables.join("steps.dist"), "# two steps\n-8192 8192\n").expect("a table");
    let text = "cluster: { nodes: { n1: 10.0.0.1:1, n2: 10.0.0.2:1 } }\nrules:\n  - { do: { delay: \
                { by: 10ms, jitter: 5ms, table: tables/steps.dist } } }\n";
    let rules = directory.path().join("rules.yaml");
    fs::write(&rules, text).expect("rules");
    let table = rules::load(&rules, &[]).expect("good rules").table;
    let [dist] = table.distributions.as_slice() else { panic!("{table:?}") };
    assert_eq!((dist.values(), dist.file_name()), ([-8192, 8192].as_slice(), Some("steps.dist")));
    // As in a run's directory: the table is copied next to the rules, without its directory.
    let kept = tempfile::tempdir().expect("a scratch directory");
    fs::write(kept.path().join("steps.dist"), dist.text()).expect("a table");
    fs::write(kept.path().join("rules.yaml"), text).expect("rules");
    let again = rules::load(&kept.path().join("rules.yaml"), &[]).expect("good rules").table;
    assert_eq!(again.distributions, table.distributions);
    // It is read once, however often the rules are compiled.
    let inputs = rules::Inputs::read(&rules, None, &[]).expect("readable");
    let compiled = || inputs.clone().compile().expect("good rules").table;
    let first = compiled();
    fs::write(tables.join("steps.dist"), "edited, and broken").expect("a table");
    assert_eq!(compiled(), first);
    let rules = inputs.rules.clone().without_files();
    let refused = rules::Inputs { rules, ..inputs }.compile().expect_err("no file is read");
    assert!(refused.render(false).contains("cannot name files of this host"));
}

#[test]
fn a_loaded_random_group_gets_the_nodes_that_the_unchanged_ones_leave() {
    use raftq_core::packet::NodeId;
    use raftq_core::rules::table::binding::Draws;
    for (seed, of) in (0..20).flat_map(|seed| [(seed, "any"), (seed, "followers")]) {
        let compile = |sizes: &[(&str, u32)], earlier_groups| {
            let (mut groups, mut faults) = (String::new(), String::new());
            for (name, size) in sizes {
                let _ = write!(groups, "{name}: random {size} of {of}, ");
                let _ = write!(faults, "{{ node: {name}, do: kill }}, ");
            }
            let nodes: Vec<_> = (1..=5).map(|n| format!("n{n}: 10.0.0.{n}:1")).collect();
            let text = format!(
                "seed: {seed}\ncluster: {{ protocol: etcd, nodes: {{ {} }} }}\n\
                 groups: {{ {groups} }}\nrules: [{faults}]\n",
                nodes.join(", ")
            );
            let inputs = Inputs { earlier_groups, ..Inputs::of(Source::new("rules", text)) };
            inputs.compile().expect("it is right").table
        };
        let (first, mut draws) =
            (compile(&[("gone", 1), ("kept", 1)], [].into()), Draws::default());
        let [_, before] = [0, 1].map(|i| first.faults[i].bind(NodeId(0), 0, &first, &mut draws));
        let second = compile(&[("new", 3), ("kept", 1)], first.random_groups);
        draws.keep_only(&second.random_groups);
        let [new, kept] = [0, 1].map(|i| second.faults[i].bind(NodeId(4), 0, &second, &mut draws));
        assert_eq!(kept, before, "seed {seed}, {of}");
        assert!(new.len() == 3 && !new.contains(&kept[0]), "seed {seed}, {of}: {new:?}");
    }
}

#[test]
fn quorums_that_do_not_fit_the_voters_are_named() {
    let warnings = |elect: u32, commit: u32| {
        let protocol = format!(
            "{{ protocol: {{ framing: json-lines, all: {{ term: term }}, kind: {{ field: type, \
             values: {{ beat: heartbeat }} }}, quorums: {{ elect: {elect}, commit: {commit} }} }},"
        );
        let text = CLUSTER.replacen('{', &protocol, 1) + "rules: []\n";
        rules::compile("rules", &text, &[]).expect("it is valid").warnings.render(false)
    };
    assert!(warnings(9, 2).contains("are impossible among 2 voters"));
    assert!(warnings(2, 3).contains("are impossible among 2 voters"));
    assert!(warnings(1, 2).contains("do not intersect"));
    assert!(!warnings(2, 1).contains("quorums"));
}
