//! The settings of a system that an adapter lists, and the values that a run has chosen.

use super::Adapter;
use super::file::SettingFields;
use crate::{Error, Result};
use raftq_core::yaml::validate::hint;
use serde_json::Value;
use std::collections::BTreeMap;

/// Values by the name of their setting. The others stay as the adapter has them.
pub type ChosenSettings = BTreeMap<String, Value>;

impl Adapter {
    /// Each setting, with the values that a hunt may draw.
    pub fn settings(&self) -> impl Iterator<Item = (&str, &[Value])> {
        self.inner.file.settings.iter().map(|(name, it)| (name.as_str(), it.values.as_slice()))
    }

    /// Starts the nodes with these values. Fails if the adapter has no such setting.
    pub fn with_settings(self, settings: &ChosenSettings) -> Result<Self> {
        let known: Vec<&str> = self.settings().map(|(name, _)| name).collect();
        let Some(name) = settings.keys().find(|name| !known.contains(&name.as_str())) else {
            // A template would write `True`, which few programs accept.
            let plain = |it: &Value| it.as_bool().map_or(it.clone(), |it| it.to_string().into());
            let settings = settings.iter().map(|(name, it)| (name.clone(), plain(it))).collect();
            return Ok(Self { settings, ..self });
        };
        let help = match known[..] {
            [] => "list it under `settings` in the adapter, or use `cluster.args`".to_owned(),
            _ => hint(name, &known),
        };
        Err(Error::with_hint(format!("the adapter has no setting `{name}`"), help))
    }

    /// The chosen settings. The variant of an upgrade may have dropped some.
    pub(super) fn chosen_settings(&self) -> impl Iterator<Item = (&SettingFields, &Value)> {
        let all = &self.inner.file.settings;
        self.settings.iter().filter_map(|(name, value)| Some((all.get(name)?, value)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::adapter::{Joining, NodePlace};
    use serde_json::json;

    const FILE: &str = "
node:
  program: sh
  args: [--first]
  files: { conf: 'cache={{ settings.cache | default(9) }}' }
  ports: { peer: 1, client: 2 }
settings:
  batch: { values: [1, 64], args: ['--batch={{ value * node.index }}'] }
  pre-vote: { values: [false], env: { PRE_VOTE: '{{ value }}' } }
  cache: { values: [0] }
variants:
  old: { settings: { batch: null } }
";

    fn read(text: &str, variants: &[&str], chosen: Value) -> Result<Adapter> {
        let chosen = serde_json::from_value(chosen).expect("a map");
        Adapter::read(text, "a.yaml".as_ref(), "a", variants)?.with_settings(&chosen)
    }

    /// The arguments, the environment and the file of the second node.
    fn launched(chosen: Value) -> String {
        let place = |name: &str| NodePlace {
            name: name.into(),
            address: [127, 0, 0, 1].into(),
            ports: [("peer".into(), 1), ("client".into(), 2)].into(),
            data: "/data".into(),
            netns: None,
            url: None,
        };
        let adapter = read(FILE, &[], chosen).expect("it is valid");
        let launch = adapter.launch(&["n1", "n2"].map(place), 1, &Joining::new(2));
        let launch = launch.expect("a command");
        format!("{:?} {:?} {}", launch.args, launch.env, launch.files[0].1)
    }

    #[test]
    fn only_a_chosen_setting_changes_a_node() {
        assert_eq!(launched(json!({})), r#"["--first"] [] cache=9"#);
        assert_eq!(
            launched(json!({ "batch": 3, "pre-vote": false, "cache": 0 })),
            r#"["--first", "--batch=6"] [("PRE_VOTE", "false")] cache=0"#
        );
    }

    #[test]
    fn a_setting_that_would_have_no_effect_is_refused() {
        let unused = FILE.replace("{{ settings.cache | default(9) }}", "9");
        for (text, variants, chosen, words) in [
            (FILE, &[][..], json!({ "bacth": 1 }), "`batch`"),
            (FILE, &["old"], json!({ "batch": 1 }), "no setting `batch`"),
            (&unused, &[], json!({}), "settings.cache: no node gets it"),
            (&FILE.replace("settings.cache", "settings.cash"), &[], json!({}), "no node gets it"),
            (&FILE.replace("[0]", "[[0]]"), &[], json!({}), "settings.cache.values"),
        ] {
            let error = read(text, variants, chosen).expect_err("a refusal").to_string();
            assert!(error.contains(words), "{error}");
        }
    }
}
