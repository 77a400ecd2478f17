//! `raftq rules`: switches the rules of a running raftq, through its control socket.

use clap::Subcommand;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use raftq_api::client;
use raftq_api::client::{Failed, path_of_rule};
use raftq_api::{JSON, To, YAML};
use raftq_common::time::Nanos;
use raftq_control::status;
use raftq_core::rules;
use raftq_core::rules::SIZE_MAX;
use raftq_harness::{input, text};
use raftq_results::outcome::BAD_INPUT;
use serde_json::{Value, json};
use std::fmt::Write as _;
use std::path::PathBuf;
use std::process::ExitCode;

/// How this command names itself in requests.
const COMMAND: &str = "raftq rules";

/// Arguments of `raftq rules`.
#[derive(Clone, Debug, clap::Args)]
pub(super) struct RulesArgs {
    #[command(subcommand)]
    what: RuleCommand,
    /// Run id of the raftq; needed only if several run
    #[arg(long, value_name = "ID", global = true)]
    run: Option<String>,
    /// Print the response as one JSON document on stdout
    #[arg(long, global = true)]
    json: bool,
}

#[derive(Clone, Debug, Subcommand)]
enum RuleCommand {
    /// List the rules, whether they are active, and what they did
    List,
    /// Activate a rule now, ignoring its schedule; returns when it is active
    On {
        /// The rule
        name: String,
        /// For this time [default: the rule's `for`, or without limit]
        #[arg(long = "for", value_name = "TIME", value_parser = rules::duration)]
        lasts: Option<Nanos>,
    },
    /// Deactivate a rule now; returns when it is not active any more
    Off {
        /// The rule
        name: String,
    },
    /// Let a rule follow its schedule again
    Auto {
        /// The rule
        name: String,
    },
    /// Replace the rules by those of another file
    Load {
        /// The rule file
        #[arg(value_name = "RULES.yaml")]
        file: PathBuf,
    },
}

/// Sends the request, and prints the result.
pub(super) fn run(args: &RulesArgs) -> ExitCode {
    match ask(args) {
        Ok(text) => {
            status::print(&text);
            ExitCode::SUCCESS
        }
        Err(Failed { code, why, .. }) => {
            status::put(&format!("{}\n", why.trim_end()));
            ExitCode::from(code)
        }
    }
}

fn ask(args: &RulesArgs) -> Result<String, Failed> {
    // Errors that can be found without sending a request.
    let text = match &args.what {
        RuleCommand::Load { file } => {
            let text = input::read(file, SIZE_MAX).map_err(|e| e.to_string());
            let text = text.and_then(|bytes| text::decode(bytes).map_err(|e| e.to_string()));
            text.map_err(|why| {
                let why = format!("{COMMAND}: {} cannot be read: {why}", file.display());
                Failed::new(BAD_INPUT, why)
            })?
        }
        _ => String::new(),
    };
    let socket = client::find(COMMAND, args.run.as_deref())?;
    let call = |method: &str, target: &str, body: Option<(&str, &[u8])>| {
        client::call(COMMAND, &socket, method, target, body)
    };
    let switch = |name: &str, to: To, lasts: Option<Nanos>| {
        let mut body = json!({ "switch": to });
        if let Some(lasts) = lasts {
            body["for"] = json!(format!("{}ns", lasts.0));
        }
        call("POST", &path_of_rule(name), Some((JSON, body.to_string().as_bytes())))
    };
    let answer = match &args.what {
        RuleCommand::List => call("GET", "/v1/rules", None),
        RuleCommand::On { name, lasts } => switch(name, To::On, *lasts),
        RuleCommand::Off { name } => switch(name, To::Off, None),
        RuleCommand::Auto { name } => switch(name, To::Auto, None),
        RuleCommand::Load { file } => {
            let name = file.to_string_lossy();
            let name = utf8_percent_encode(&name, NON_ALPHANUMERIC);
            call("PUT", &format!("/v1/rules?name={name}"), Some((YAML, text.as_bytes())))
        }
    }?;
    if args.json {
        return Ok(format!("{answer:#}\n"));
    }
    for passed in answer["passed"].as_array().into_iter().flatten().filter_map(Value::as_str) {
        status::put(&format!("{COMMAND}: warning: {passed}\n"));
    }
    Ok(match &args.what {
        RuleCommand::List => table(&answer),
        RuleCommand::Load { file } => format!(
            "{} is active since {} s: {} rules\n",
            file.display(),
            seconds(&answer["in_force_s"]),
            answer["rules"]
        ),
        _ => {
            let until = match &answer["until_s"] {
                Value::Null => String::new(),
                until => format!(", until {} s", seconds(until)),
            };
            format!(
                "\"{}\" is {} since {} s{until}\n",
                answer["rule"].as_str().unwrap_or_default(),
                answer["switched"].as_str().unwrap_or_default(),
                seconds(&answer["in_force_s"]),
            )
        }
    })
}

fn seconds(value: &Value) -> String {
    format!("{:.3}", value.as_f64().unwrap_or_default())
}

/// Formats the rules in columns.
fn table(answer: &Value) -> String {
    let rules = answer["rules"].as_array().map_or(&[][..], Vec::as_slice);
    let text = |rule: &Value, key: &str| match &rule[key] {
        Value::String(word) => word.clone(),
        Value::Null => "-".to_owned(),
        Value::Array(all) => {
            all.iter().filter_map(Value::as_str).collect::<Vec<_>>().join(", then ")
        }
        other => other.to_string(),
    };
    let keys = ["name", "state", "switched", "matched", "acted", "do"];
    let heads = keys.map(|key| if key == "name" { "rule" } else { key }.to_owned());
    let rows = rules.iter().map(|rule| keys.map(|key| text(rule, key)));
    let rows: Vec<[String; 6]> = [heads].into_iter().chain(rows).collect();
    let width = |column: usize| rows.iter().map(|row| row[column].chars().count()).max();
    let widths: Vec<usize> = (0..keys.len()).map(|column| width(column).unwrap_or(0)).collect();
    let mut out = String::new();
    for row in &rows {
        let mut line = String::new();
        for (cell, width) in row.iter().zip(&widths) {
            let _ = write!(line, "{cell:<width$}  ");
        }
        let _ = writeln!(out, "{}", line.trim_end());
    }
    out
}
