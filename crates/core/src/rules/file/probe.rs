//! Reads `probe`: a URL, a command, or a map with one of them and its times.

use crate::rules::model::probe::{Probe, ProbeTarget};
use crate::rules::values::schema_forms::forms;
use crate::time::Nanos;
use crate::yaml::diagnostic::Diagnostic;
use crate::yaml::document::{Node, Value};
use crate::yaml::reader::Reader;
use schemars::json_schema;

pub(super) const KEYS: &[&str] = &["url", "command", "timeout", "every", "max_downtime"];

const HELP: &str = "write `url: http://localhost:8080/health`, or `command: ./check.sh`";

/// Reads the probe of a rule file or a scenario.
pub fn probe(reader: &mut Reader<'_>, node: &Node) -> Option<Probe> {
    if reader.source.is_some_and(|source| !source.names_files()) {
        let why = "rules that are sent to raftq cannot have a probe";
        return refuse(reader, node, why, "remove `probe`; it is set when raftq starts");
    }
    if !matches!(node.value, Value::Map(_)) {
        return target(reader, node).map(Probe::new);
    }
    let object = reader.object(node, "`probe`", KEYS)?;
    let [timeout, every, max_downtime] =
        ["timeout", "every", "max_downtime"].map(|key| reader.field(&object, key, time));
    let target = match (object.get("url"), object.get("command")) {
        (Some(_), None) => reader.field(&object, "url", url),
        (None, Some(_)) => reader.field(&object, "command", |reader, node| {
            let (ProbeTarget::Url(line) | ProbeTarget::Command(line)) = target(reader, node)?;
            Some(ProbeTarget::Command(line))
        }),
        _ => refuse(reader, node, "`probe` needs either `url` or `command`", HELP),
    };
    let usual = Probe::new(target?);
    let (timeout, every) = (timeout.unwrap_or(usual.timeout), every.unwrap_or(usual.every));
    Some(Probe { timeout, every, max_downtime, ..usual })
}

fn target(reader: &mut Reader<'_>, node: &Node) -> Option<ProbeTarget> {
    let text = reader.text(node)?.value;
    ProbeTarget::parse(&text).map_or_else(|why| refuse(reader, node, why, HELP), Some)
}

fn url(reader: &mut Reader<'_>, node: &Node) -> Option<ProbeTarget> {
    match target(reader, node)? {
        ProbeTarget::Command(_) => {
            refuse(reader, node, "this is no URL", "begin it with http:// or https://")
        }
        url @ ProbeTarget::Url(_) => Some(url),
    }
}

fn time(reader: &mut Reader<'_>, node: &Node) -> Option<Nanos> {
    match reader.duration(node)?.value {
        Nanos::ZERO => refuse(reader, node, "the time is zero", "write a time such as `1s`"),
        time => Some(time),
    }
}

fn refuse<T>(reader: &mut Reader<'_>, node: &Node, why: &str, help: &str) -> Option<T> {
    reader.report(Diagnostic::error(why).at(node.span).help(help));
    None
}

forms!(Probe, "Probe", |generator| {
    let duration = generator.subschema_for::<Nanos>();
    let time = |about: &str| json_schema!({ "description": about, "allOf": [duration] });
    json_schema!({
        "anyOf": [
            { "type": "string", "description": "A URL, or a command." },
            {
                "type": "object",
                "additionalProperties": false,
                "properties": {
                    "url": {
                        "type": "string",
                        "description": "A GET request, which succeeds with a status of 2xx.",
                    },
                    "command": {
                        "type": "string",
                        "description": "Instead of `url`: a line for `sh -c`, which succeeds with \
                                        exit code 0.",
                    },
                    "timeout": time("The time after which a request has failed. Default: `5s`."),
                    "every": time("The pause after each request. Default: `100ms`."),
                    "max_downtime": time("A longer downtime violates the check `downtime`."),
                },
            },
        ],
    })
});

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rules::{Inputs, Source};

    fn source(probe: &str) -> Source {
        let nodes = "cluster: { nodes: { a: 10.0.0.1:1, b: 10.0.0.2:1 } }";
        Source::new("rules", format!("{nodes}\nrules: []\nprobe: {probe}\n"))
    }

    fn read(source: Source) -> Result<Probe, String> {
        let compiled = Inputs::of(source).compile().map_err(|report| report.render(false))?;
        Ok(compiled.table.probe.expect("the file has one"))
    }

    #[test]
    fn a_text_is_a_url_or_a_command() {
        let url = Probe::new(ProbeTarget::Url("http://app/up".into()));
        assert_eq!(read(source("http://app/up")), Ok(url));
        let command = Probe::new(ProbeTarget::Command("curl http://app".into()));
        assert_eq!(read(source("curl http://app")).as_ref(), Ok(&command));
        let limited = Probe { max_downtime: Some(Nanos::from_secs(3)), ..command };
        assert_eq!(read(source("{ command: 'curl http://app', max_downtime: 3s }")), Ok(limited));
    }

    #[test]
    fn a_probe_that_could_not_fail_or_that_comes_through_the_api_is_rejected() {
        for (source, why) in [
            (source("{ command: ' ' }"), "the probe is empty"),
            (source("{ url: 'app:80' }"), "this is no URL"),
            (source("{ max_downtime: 1s }"), "either `url` or `command`"),
            (source("{ url: 'http://app', command: a }"), "either `url` or `command`"),
            (source("{ command: a, timeout: 0s }"), "the time is zero"),
            (source("./check.sh").without_files(), "cannot have a probe"),
            (source("http://app").without_files(), "cannot have a probe"),
        ] {
            let error = read(source).expect_err(why);
            assert!(error.contains(why), "{error}");
        }
    }
}
