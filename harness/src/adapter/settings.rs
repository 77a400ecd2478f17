//! The settings of a system that an adapter lists, and the values that a run has chosen.

use super::Adapter;
use super::file::SettingFields;
use super::template::Templates;
use crate::{Error, Result};
use raftq_core::yaml::validate::hint;
use serde_json::Value;
use std::collections::BTreeMap;

/// Values by the name of their setting. The others stay as the adapter has them.
pub type ChosenSettings = BTreeMap<String, Value>;

/// What the `args` and `env` of a setting can use.
const VARIABLES: [&str; 8] =
    ["value", "node", "nodes", "peers", "members", "joined", "settings", "secret"];

impl SettingFields {
    fn own_templates(&self) -> impl Iterator<Item = &str> {
        self.args.iter().chain(self.env.values()).map(|template| template.0.as_str())
    }

    /// Whether it has one value, for which its arguments are fixed.
    fn is_flag(&self) -> bool {
        let is_fixed = |text: &str| !text.contains("{{") && !text.contains("{%");
        let mut templates = self.own_templates().peekable();
        self.values.len() == 1 && templates.peek().is_some() && templates.all(is_fixed)
    }

    /// Why its values would not reach a node that has these templates.
    pub(super) fn mistake(
        &self,
        name: &str,
        of_node: &[&str],
        templates: &Templates,
    ) -> Option<String> {
        if self.values.is_empty() {
            return Some("it has no `values`; to drop a setting in a variant, write `null`".into());
        }
        let names_it = |text: &str| {
            let fields = templates.fields_of("settings", text).unwrap_or_default();
            let indexed = [format!("settings['{name}']"), format!("settings[\"{name}\"]")];
            fields.iter().any(|field| field == name) || indexed.iter().any(|it| text.contains(it))
        };
        let variables =
            Vec::from_iter(self.own_templates().flat_map(|text| templates.variables_of(text)));
        if let Some(unknown) = variables.iter().find(|name| !VARIABLES.contains(&name.as_str())) {
            return Some(format!("there is no `{unknown}`; {}", hint(unknown, &VARIABLES)));
        }
        let is_used = self.is_flag()
            || variables.iter().any(|name| name == "value")
            || self.own_templates().chain(of_node.iter().copied()).any(names_it);
        let help = "use `{{ value }}` in `args` or `env`, or the setting in a template of `node`";
        (!is_used).then(|| format!("no node gets its value; {help}"))
    }
}

impl Adapter {
    /// Each setting, with the values that a hunt may draw.
    pub fn settings(&self) -> impl Iterator<Item = (&str, &[Value])> {
        self.inner.file.settings.iter().map(|(name, it)| (name.as_str(), it.values.as_slice()))
    }

    /// Starts the nodes with these values. Fails if the adapter has no such setting.
    pub fn with_settings(self, settings: &ChosenSettings) -> Result<Self> {
        let all = &self.inner.file.settings;
        for (name, value) in settings {
            if let Some(flag) = all.get(name).filter(|it| it.is_flag() && it.values[0] != *value) {
                let why = format!("the setting `{name}` can only be {}", flag.values[0]);
                return Err(Error::with_hint(
                    why,
                    "leave it out, or use `{{ value }}` in the adapter",
                ));
            }
        }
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
            (&unused, &[], json!({}), "settings.cache: no node gets its value"),
            (&FILE.replace("settings.cache", "settings.cash"), &[], json!({}), "no node gets it"),
            (
                &FILE.replace("{{ value * node.index }}", "1"),
                &[],
                json!({}),
                "no node gets its value",
            ),
            (&FILE.replace("{{ value }}", "0"), &[], json!({ "pre-vote": true }), "only be false"),
            (&FILE.replace("{{ value }}", "{{ valeu }}"), &[], json!({}), "no `valeu`"),
            (&FILE.replace("[0]", "[]"), &[], json!({}), "settings.cache: it has no `values`"),
            (&FILE.replace("[0]", "[[0]]"), &[], json!({}), "settings.cache.values"),
        ] {
            let error = read(text, variants, chosen).expect_err("a refusal").to_string();
            assert!(error.contains(words), "{error}");
        }
    }
}
