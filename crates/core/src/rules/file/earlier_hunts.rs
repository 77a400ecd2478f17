//! Recognizes the scenarios that `raftq hunt` and `raftq shrink` of release 0.2 wrote.
//!
//! Many of their steps meet no packet, and they have no `optional_steps`. They have no version
//! either, but a fixed layout, and the heading of `shrink` or generated names such as `cut 14`.

use crate::yaml::source::Source;

/// Whether this is such a scenario.
#[must_use]
pub fn is_from_earlier_hunt(source: &Source) -> bool {
    let lines = || source.text().lines();
    let mut rest = lines();
    let layout = ["cluster: { adapter: ", "seed: ", "load:", "  - { workload: ", "steps:"];
    if !layout.iter().all(|start| rest.any(|line| line.starts_with(start))) {
        return false;
    }
    let names = rest.filter_map(|line| line.strip_prefix("  - { name: ")?.split(',').next());
    let mut names = names.peekable();
    lines().any(|line| line.starts_with("# Violates `"))
        || (names.peek().is_some() && names.all(is_generated))
}

fn is_generated(name: &str) -> bool {
    name.split_once(' ').is_some_and(|(fault, number)| {
        fault.bytes().all(|byte| byte.is_ascii_lowercase() || byte == b'_')
            && number.parse::<u16>().is_ok()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_layout_with_generated_names_or_the_heading_counts() {
        let is = |text: &str| is_from_earlier_hunt(&Source::new("s", text));
        let hunt = "cluster: { adapter: etcd, nodes: 3 }\nseed: 7\nload:\n  - { workload: set }\n\
                    steps:\n  - { name: one_way 1, do: cut }\n  - heal\n";
        let own = hunt.replace("one_way 1", "cut it off");
        assert!(is(hunt) && is(&hunt.replace('\n', "\r\n")));
        assert!(is(&format!("# Violates `durable`.\n{own}")));
        assert!(!is(&own) && !is(&hunt.replace("seed: 7\n", "")));
        assert!(!is(&hunt.replace("name: one_way 1, ", "")));
    }
}
