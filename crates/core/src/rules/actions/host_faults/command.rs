//! `command`: a program of the user as a fault.

use super::{
    Context, Fault, HostFault, Impact, Needs, NodeHost, Observed, Properties, Remark, is_period,
    period,
};
use crate::rules::actions::{Grammar, WithoutValue, Written, is_short};
use crate::rules::values::schema_forms::forms;
use crate::time::Nanos;
use crate::yaml::document::Node;
use crate::yaml::reader::Reader;
use raftq_common::Result;
use raftq_common::host_fault::Script;
use schemars::json_schema;
use std::time::Duration;

pub(super) const GRAMMAR: Grammar = Grammar {
    word: "command",
    alone: WithoutValue::Needs("command: ./break.sh, undo: ./mend.sh"),
    value: None,
};

const SHELL: [&str; 2] = ["sh", "-c"];

fields!(KEYS, schema:
    "command": Words = "Runs in the network namespace of the node when the rule begins.",
    "undo": Words = "Runs there when the rule or raftq ends.",
    "timeout": Nanos = "How long each may take. Default: `10s`.",
);

/// Represents a command in the schema.
struct Words;

forms!(Words, "Command", |_all| json_schema!({
    "description": "A line for sh, or a list of a program and its arguments.",
    "type": ["string", "array"],
}));

pub(in crate::rules::actions) fn read(reader: &mut Reader<'_>, node: &Node) -> Option<Written> {
    let object = reader.object(node, "a command", KEYS)?;
    let [run, undo] = ["command", "undo"].map(|key| reader.field(&object, key, words));
    let timeout = reader.field(&object, "timeout", period).unwrap_or(Duration::from_secs(10));
    Some(Written::Host(HostFault::Command(Script { run: run?, undo, timeout })))
}

fn words(reader: &mut Reader<'_>, node: &Node) -> Option<Vec<String>> {
    let shell = SHELL.into_iter().filter(|_| is_short(node)).map(str::to_owned);
    Some(
        shell
            .chain(reader.one_or_list(node, Reader::text)?.into_iter().map(|it| it.value))
            .collect(),
    )
}

impl Fault for Script {
    fn is_valid(&self) -> bool {
        let mut both = std::iter::once(&self.run).chain(&self.undo);
        is_period(self.timeout) && both.all(|words| !words.is_empty())
    }

    fn properties(&self) -> Properties {
        Properties { needs: Needs::Nothing, may_be_fatal: true, impact: Impact::Doubtful }
    }

    fn shown(&self) -> Option<String> {
        let own = self.run.strip_prefix(&SHELL.map(str::to_owned)).unwrap_or(&self.run);
        Some(own.join(" ").trim().replace('\n', "; "))
    }

    fn inject(&self, host: &mut dyn NodeHost, context: Context<'_>) -> Result<Remark> {
        host.run(context.rule, self)
    }

    fn heal(&self, host: &mut dyn NodeHost, context: Context<'_>) -> Result<Observed> {
        host.undo(context.rule).map(Observed::Done)
    }
}
