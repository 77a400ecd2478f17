//! Each cause of a start, and what it does to the table.

use super::*;
use crate::rules::compile;

const NODES: &str = "nodes: { a: 10.0.0.1:1, b: 10.0.0.2:1, c: 10.0.0.3:1 }";
const B: Option<Leader> = Some(Leader { node: NodeId(1), term: Some(2) });

fn activator(rules: &str) -> Activator {
    let text = format!("cluster: {{ protocol: etcd, {NODES} }}\nrules:\n{rules}");
    let compiled = compile("rules", &text, &[]);
    let table = compiled.unwrap_or_else(|report| panic!("{}", report.render(false))).table;
    Activator::new(&table, false)
}

fn s(seconds: u64) -> Nanos {
    Nanos::from_secs(seconds)
}

fn ends(links: &[LinkId]) -> Vec<(u16, u16)> {
    links.iter().map(|link| link.ends(3)).map(|(from, to)| (from.0, to.0)).collect()
}

#[test]
fn a_switch_changes_one_window_and_auto_gives_the_table_back() {
    let mut rules = activator(
        "  - { name: cut, at: 2s, for: 3s, from: a, do: drop }\n  \
         - { name: wait, at: switch, from: b, do: drop }\n",
    );
    let file = Arc::clone(rules.file());
    assert!(Arc::ptr_eq(&rules.table(), &file) && !rules.is_changed());
    assert_eq!(file.rules[1].window.activation(Nanos::ZERO), None, "it waits for ever");
    rules.activate(s(1), Target::Rule(1), Start::Switch(Some(s(9))), None).expect("named nodes");
    rules.deactivate(Target::Rule(0), End::Off);
    assert!(rules.is_changed());
    let table = rules.take_table();
    assert_eq!(table.rules[1].window.activation(s(8)), Some((Nanos::ZERO, s(9))));
    assert_eq!(table.rules[1].window.activation(s(9)), None);
    assert_eq!(table.rules[0].window, Window::NEVER);
    assert_eq!((rules.end_of_switches(), rules.is_changed()), (Some(s(9)), false));
    rules.deactivate(Target::Rule(0), End::Auto);
    rules.deactivate(Target::Rule(1), End::Auto);
    assert_eq!((&*rules.table(), rules.end_of_switches()), (&*file, None));
}

#[test]
fn a_triggered_fault_ends_with_the_switch_of_its_rule() {
    let mut rules = activator("  - { name: p, from: b, do: pause, at: switch }\n");
    rules.activate(s(1), Target::Rule(0), Start::Switch(Some(s(3))), None).expect("named nodes");
    rules.activate(s(2), Target::Fault(0), Start::Trigger, None).expect("its node is known");
    assert_eq!(rules.schedule().ends(Target::Fault(0)), None);
    rules.end_with_switch(0);
    assert_eq!(rules.schedule().due(s(3)), [Due::End(Target::Fault(0))]);
}

#[test]
fn switches_stay_with_names_when_the_rules_are_replaced() {
    let mut first =
        activator("  - { name: cut, from: a, do: drop }\n  - { name: on, from: c, do: drop }\n");
    first.deactivate(Target::Rule(0), End::Off);
    first.activate(s(1), Target::Rule(1), Start::Switch(Some(s(9))), None).expect("named nodes");
    let mut second =
        activator("  - { name: on, from: b, do: drop }\n  - { name: cut, to: a, do: drop }\n");
    assert_eq!(second.succeed(s(2), &first), [(Target::Rule(0), Some(s(9)))]);
    assert_eq!(second.table().rules[1].window, Window::NEVER);
    let mut third = activator("  - { from: b, do: drop }\n");
    assert_eq!((third.succeed(s(3), &second), third.switched("cut")), (vec![], None));
}

#[test]
fn a_rule_with_roles_waits_for_a_leader_and_keeps_its_links_when_it_is_extended() {
    let mut rules = activator("  - { between: [leader, rest], do: drop, at: 1s, for: 2s }\n");
    let it = Target::Rule(0);
    assert_eq!(rules.table().rules[0].window, Window::NEVER, "it is parked");
    for is_new in [true, false] {
        let waits = rules.activate(s(1), it, Start::Schedule(0), None);
        assert_eq!(waits, Err(NotStarted::NoLeader { is_new }));
    }
    let started = rules.activate(s(4), it, Start::Schedule(0), B).expect("b leads");
    assert_eq!((started.leader, rules.waiting()), (B, &[][..]));
    assert_eq!(rules.table().rules[0].window.activation(s(4)), Some((s(4), s(6))));
    let other = Some(Leader { node: NodeId(2), term: Some(3) });
    rules.activate(s(5), it, Start::Extension(s(30)), other).expect("it is active");
    let rule = &rules.table().rules[0];
    assert_eq!(ends(&rule.links), [(0, 1), (1, 0), (1, 2), (2, 1)]);
    assert_eq!(rule.window.activation(s(7)), Some((Nanos::ZERO, s(30))));
}

#[test]
fn a_reload_prolongs_an_active_rule_only_if_its_times_have_changed() {
    let file = |length| format!("  - {{ name: r, from: leader, do: drop, at: 1s, for: {length} }}");
    let (mut first, it) = (activator(&file("3s")), Target::Rule(0));
    first.activate(s(1), it, Start::Schedule(0), B).expect("b leads");
    for (length, end) in [("3s", 4), ("5s", 8)] {
        let mut second = activator(&file(length));
        second.succeed(s(3), &first);
        second.activate(s(3), it, Start::Schedule(0), B).expect("b leads");
        assert_eq!(second.table().rules[0].window.activation(s(3)), Some((s(3), s(end))));
    }
}

/// The rules of a file that is loaded at 5 s, and those that are switched on.
fn loaded(former: &Activator, file: &str) -> (Activator, Vec<(Target, Option<Nanos>)>) {
    let mut table = Table::clone(activator(file).file());
    former.keep_names(&mut table);
    let mut rules = Activator::new(&table, false);
    let on = rules.succeed(s(5), former);
    (rules, on)
}

#[test]
fn a_reload_does_not_repeat_a_fault_that_was_done() {
    let wipe = "  - { node: a, do: wipe, at: 1s }\n";
    let mut rules = activator(wipe);
    rules.activate(s(1), Target::Fault(0), Start::Schedule(0), B).expect("a named node");
    rules.deactivate(Target::Fault(0), End::Over);
    let moved = format!("  - {{ node: b, do: wipe, at: 1s }}\n{wipe}");
    for (file, due) in [(wipe, vec![]), (&moved, vec![Due::Start(Target::Fault(0), 0)])] {
        rules = loaded(&rules, file).0;
        assert_eq!(rules.schedule().due(s(5)), due, "{file}");
    }
}

#[test]
fn an_unnamed_rule_keeps_its_name_and_its_switch_when_it_moves() {
    let [slow, slower, cut] = ["{ delay: 5ms }", "{ delay: 9ms }", "drop"]
        .map(|action| format!("  - {{ from: a, do: {action}, at: switch }}\n"));
    let mut first = activator(&format!("{slow}{cut}"));
    first.activate(s(1), Target::Rule(0), Start::Switch(None), None).expect("named nodes");
    for (file, names, on) in [
        (format!("{cut}{slow}"), &["rule 2", "rule 1"][..], Some(1)),
        (format!("{slower}{cut}"), &["rule 1", "rule 2"], Some(0)),
        (format!("{slower}{slow}{cut}"), &["rule 4", "rule 1", "rule 2"], Some(1)),
        (format!("{slow}{cut}{slow}"), &["rule 1", "rule 2", "rule 3"], Some(0)),
        (cut.clone(), &["rule 2"], None),
    ] {
        let (rules, switched) = loaded(&first, &file);
        assert_eq!(rules.targets().map(|it| rules.name(it)).collect::<Vec<_>>(), names, "{file}");
        assert_eq!(switched, Vec::from_iter(on.map(|i| (Target::Rule(i), None))), "{file}");
    }
}

#[test]
fn a_reload_compares_the_bytes_of_a_pattern_and_not_its_index() {
    let rule =
        |name, text| format!("  - {{ name: {name}, where: {{ contains: {text} }}, do: drop }}\n");
    let first = activator(&rule("r", "vote"));
    let unchanged = |file: &str| activator(file).unchanged(&first, Target::Rule(0));
    assert_eq!(unchanged(&rule("r", "append")), None);
    assert_eq!(unchanged(&(rule("s", "append") + &rule("r", "vote"))), Some(Target::Rule(1)));
}

#[test]
fn a_trigger_is_armed_again_only_after_its_fault() {
    let mut rules = activator("  - { name: p, from: b, do: pause, at: switch, for: 1s }\n");
    rules.activate(s(1), Target::Rule(0), Start::Switch(None), None).expect("named nodes");
    assert_eq!(rules.table_to_rearm(0), None);
    rules.activate(s(2), Target::Fault(0), Start::Trigger, None).expect("its node is known");
    assert_eq!(rules.table_to_rearm(0), None);
    rules.deactivate(Target::Fault(0), End::Over);
    assert_eq!(rules.table_to_rearm(0).map(|table| table.rules[0].window), Some(Window::NEVER));
    assert_eq!(rules.table().rules[0].window, Window::ALWAYS);
}

#[test]
fn a_fault_that_is_switched_off_skips_its_times() {
    let mut rules = activator("  - { node: leader, do: pause, at: 1s, for: 1s, every: 5s }\n");
    let it = Target::Fault(0);
    rules.deactivate(it, End::Off);
    assert!(rules.skip_if_off(s(1), it) && !rules.is_changed());
    assert_eq!(rules.schedule().poll_at(), Some(s(6)));
    let started = rules.activate(s(2), it, Start::Switch(Some(s(4))), B).expect("b leads");
    assert_eq!((started.nodes, rules.is_off(it)), (vec![NodeId(1)], false));
    assert_eq!(rules.schedule().due(s(4)), [Due::End(it)]);
}

#[test]
fn a_rule_that_follows_an_event_is_switched_on_for_who_leads_now() {
    let mut rules = activator(
        "  - { name: led, on: leader_elected, between: [leader, rest], do: drop }\n  \
         - { name: stands, on: election_started, from: candidate, do: drop }\n  \
         - { name: follows, from: { leader: current }, do: drop }\n  \
         - { name: kills, on: leader_elected, node: leader, do: kill }\n  \
         - { name: plain, on: term_change, from: a, to: b, do: drop }\n",
    );
    let mut refusal =
        |i, leader| match rules.activate(s(0), Target::Rule(i), Start::Switch(None), leader) {
            Ok(_) => None,
            Err(NotStarted::Refused(refusal)) => Some(refusal),
            Err(other) => panic!("{other:?}"),
        };
    assert!(refusal(0, None).expect("there is no leader").0.contains("and none is known"));
    assert!(refusal(1, B).is_some(), "there is no candidate");
    assert!(refusal(3, B).expect("it has no node").1.contains("at: switch"));
    assert_eq!([refusal(0, B), refusal(2, None), refusal(4, None)], [None, None, None]);
    let table = rules.table();
    for (i, links) in [(0, &[(0, 1), (1, 0), (1, 2), (2, 1)][..]), (4, &[(0, 1)])] {
        let rule = &table.rules[i];
        assert_eq!((rule.on, &*ends(&rule.links)), (None, links), "{}", rule.name);
        assert!(rule.window.activation(s(1)).is_some_and(|(start, _)| start <= s(1)));
    }
    assert_eq!(rules.end_of_switches(), Some(Nanos::MAX));
}
