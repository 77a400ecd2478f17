//! Gives names in node sets their declared spelling: `N1` becomes `n1` if no node is called `N1`.
//!
//! Done once, before the names are used. A name that is still unknown afterwards is reported where
//! it is used, as it was written.

use super::groups::SetArg;
use crate::rules::file::{Group, Named, NodeSet, RuleFile};
use crate::rules::table::{CLIENTS, RoleWord};

/// Gives every name in both files and in the arguments its declared spelling.
pub(crate) fn settle(
    file: &mut RuleFile,
    cluster_file: Option<&mut RuleFile>,
    args: &mut [SetArg],
) {
    let declared = Declared::new(file, cluster_file.as_deref(), args);
    for arg in args {
        declared.settle(&mut arg.name);
        arg.nodes.iter_mut().for_each(|name| declared.settle(name));
    }
    if let Some(cluster_file) = cluster_file {
        declared.settle_groups(&mut cluster_file.groups);
    }
    declared.settle_groups(&mut file.groups);
    file.sets().into_iter().for_each(|set| declared.settle_set(set));
}

/// The names of nodes and groups.
struct Declared(Vec<String>);

impl Declared {
    fn new(file: &RuleFile, cluster_file: Option<&RuleFile>, args: &[SetArg]) -> Self {
        let cluster = cluster_file.unwrap_or(file).cluster.as_ref();
        let nodes = cluster.into_iter().flat_map(|it| &it.nodes).map(|(name, _)| &name.value);
        let files = [Some(file), cluster_file].into_iter().flatten();
        let groups = files.flat_map(|file| &file.groups).map(|(name, _)| &name.value);
        let mut names: Vec<String> = nodes.chain(groups).cloned().collect();
        // An argument may define a group, or set one that a file spells differently.
        let is_new = |arg: &&SetArg| !names.iter().any(|name| same(name, &arg.name));
        let new: Vec<String> = args.iter().filter(is_new).map(|arg| arg.name.clone()).collect();
        names.extend(new);
        Self(names)
    }

    fn settle_groups(&self, groups: &mut Named<Group>) {
        for (_, group) in groups {
            if let Group::Nodes(set) = group {
                self.settle_set(set);
            }
        }
    }

    fn settle_set(&self, set: &mut NodeSet) {
        set.names.iter_mut().for_each(|name| self.settle(&mut name.value));
    }

    fn settle(&self, name: &mut String) {
        if self.0.contains(name) {
            return;
        }
        let mut alike = self.0.iter().filter(|declared| same(declared, name));
        if let (Some(only), None) = (alike.next(), alike.next()) {
            name.clone_from(only);
            return;
        }
        let words: Vec<&str> = name.split_whitespace().collect();
        let word = words.join(" ").to_ascii_lowercase();
        if matches!(word.as_str(), "any" | "rest" | CLIENTS) || RoleWord::parse(&word).is_some() {
            *name = word;
        }
    }
}

fn same(one: &str, other: &str) -> bool {
    one.to_lowercase() == other.to_lowercase()
}

#[cfg(test)]
mod tests {
    use crate::rules::{SetArg, compile};

    #[test]
    fn names_mean_the_same_in_any_case_unless_two_differ_by_it() {
        let head = "cluster: { protocol: etcd, nodes: { n1: 10.0.0.1:1, b: 10.0.0.2:1, B: \
                    10.0.0.3:1 } }\ngroups: { Left: [N1] }\nrules:\n";
        let table = |rule: &str, sets: &[SetArg]| {
            let compiled = compile("rules", &format!("{head}  - {{ {rule}, do: drop }}\n"), sets);
            compiled.map(|compiled| compiled.table.rules)
        };
        let same = |one: &str, other: &str| {
            assert_eq!(table(one, &[]).expect(one), table(other, &[]).expect(other));
        };
        same("between: [left, Rest]", "between: [Left, rest]");
        same("from: N1, to: B", "from: n1, to: B");
        same("between: [LEADER, Random 1  Followers]", "between: [leader, random 1 followers]");
        let set = [SetArg::parse("left=b").expect("a set")];
        assert_eq!(table("from: Left, to: B", &set), table("from: b, to: B", &[]));
        assert!(table("from: c, to: B", &[]).is_err());
    }
}
