//! What is started for a node: its program, arguments, environment, files and further commands.

use super::file::NodeCommand;
use super::image::Image;
use super::texts::arguments;
use super::{Adapter, Joining, NodePlace, about, cluster_fields};
use crate::error::Context as _;
use crate::process::PWD;
use crate::system::Failure;
use crate::{Error, Result};
use serde_json::{Value, json};
use std::ffi::OsString;
use std::path::PathBuf;

/// The program to start for one node, with arguments, environment and files.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodeLaunch {
    /// The path of the program.
    pub program: PathBuf,
    /// Its arguments.
    pub args: Vec<OsString>,
    /// Environment variables, in addition to those of raftq.
    pub env: Vec<(String, String)>,
    /// Files to write before the start, each with its contents.
    pub files: Vec<(PathBuf, String)>,
    /// The options of `raftq host node`, if the program has to be started by it.
    pub launcher: Vec<String>,
}

impl Adapter {
    /// The working directory of commands and drivers: that of the nodes, unless the adapter chooses
    /// theirs by `PWD`.
    pub(super) fn directory(&self) -> Option<PathBuf> {
        let workdir = self.workdir.as_ref().filter(|_| !self.inner.file.node.env.contains_key(PWD));
        workdir.map(|workdir| workdir.path().to_owned())
    }

    /// Returns what to start for node `i`.
    pub fn launch(&self, nodes: &[NodePlace], i: usize, joining: &Joining) -> Result<NodeLaunch> {
        if let Some(inner) = self.upgrade.clone().filter(|_| joining.upgraded) {
            return Self { inner, upgrade: None, ..self.clone() }.launch(nodes, i, joining);
        }
        let node = &self.inner.file.node;
        let members: Vec<_> = joining.members.iter().map(|&i| about(nodes, i)).collect();
        let (joined, settings) = (joining.joined, &self.settings);
        let context = minijinja::context! { members, joined, settings, ..cluster_fields(nodes, i) };
        let join_args = node.join_args.iter().filter(|_| joining.joined);
        let fill = |text: &str| self.inner.fill(text, &context);
        let program = fill(&node.program.0).context(|| "node.program".into())?;
        let image = self.inner.image()?;
        let (program, first) = if let Some(image) = image {
            image.command(&program, !node.args.is_empty())?
        } else {
            (self.node_binary(&program)?, Vec::new())
        };
        let args = node.args.iter().chain(&node.more_args).chain(join_args).map(|arg| fill(&arg.0));
        let mut filled = args.collect::<Result<Vec<_>>>()?;
        let of_settings = self.apply_settings(&context, &mut filled)?;
        let filled = arguments(&filled);
        let args = first.iter().chain(&filled).map(String::as_str);
        let args = args.chain(self.extra.iter().map(String::as_str));
        let data = &nodes[i].data;
        let files = node.files.iter().map(|(name, text)| Ok((data.join(name), fill(&text.0)?)));
        let env = node.env.iter().map(|(name, value)| {
            let text = fill(&value.0)?;
            let path = std::path::absolute(&text).ok().filter(|_| name == PWD);
            Ok((name.clone(), path.map_or(text, |path| path.display().to_string())))
        });
        let directory = self.directory().map(|path| Ok((PWD.into(), path.display().to_string())));
        let key_log = self.key_log.clone().map(|path| Ok(("SSLKEYLOGFILE".into(), path)));
        let env = image.into_iter().flat_map(Image::env).map(Ok).chain(env);
        let env = env.chain(of_settings.into_iter().map(Ok));
        let mut launch = NodeLaunch {
            // With another `PWD`, a relative path would name another file.
            program: if node.env.contains_key(PWD) {
                std::path::absolute(&program).unwrap_or(program)
            } else {
                program
            },
            args: args.map(OsString::from).collect(),
            env: key_log.into_iter().chain(env).chain(directory).collect::<Result<_>>()?,
            files: files.collect::<Result<_>>()?,
            launcher: Vec::new(),
        };
        for (option, all) in [("before", &node.before), ("sidecar", &node.sidecars)] {
            for command in all {
                let words = self.words(command, &context).context(|| format!("node.{option}"))?;
                launch.launcher.extend(words.map(|words| format!("--{option}={words}")));
            }
        }
        if let Some(Image { root, settings, .. }) = image {
            let source = &self.inner.source;
            let own = source.origin.parent().filter(|_| source.text.contains("folder"));
            let shared = [data.as_path()].into_iter().chain(own);
            launch.launcher.extend(shared.map(|path| format!("--shares={}", path.display())));
            launch.launcher.push(format!("--root={}", root.display()));
            launch.launcher.push(format!("--address={}", nodes[i].address));
            launch.launcher.push(format!("--data={}", data.display()));
            launch.launcher.push(format!("--directory=/{}", settings.working_dir));
        } else if node.private_tmp {
            let texts = launch.files.iter().map(|(_, text)| format!("--shares={}", in_tmp(text)));
            let data = format!("--shares={}", in_tmp(&data.display().to_string()));
            launch.launcher.extend(texts.chain([data, "--private-tmp".into()]));
        }
        Ok(launch)
    }

    /// Adds the arguments of the chosen settings, and returns their environment variables.
    fn apply_settings(
        &self,
        fields: &minijinja::Value,
        args: &mut Vec<String>,
    ) -> Result<Vec<(String, String)>> {
        let mut env = Vec::new();
        for (setting, value) in self.chosen_settings() {
            let fields = minijinja::context! { value, ..fields.clone() };
            for arg in &setting.args {
                args.push(self.inner.fill(&arg.0, &fields)?);
            }
            for (name, text) in &setting.env {
                env.push((name.clone(), self.inner.fill(&text.0, &fields)?));
            }
        }
        Ok(env)
    }

    /// Whether the other nodes of a new cluster start only when the first one leads.
    pub(crate) fn first_starts_alone(&self) -> bool {
        self.inner.file.node.first_starts_alone
    }

    /// Where the log files of a node are kept, if they are.
    pub(crate) fn kept_files_of(&self, node: &NodePlace) -> Option<PathBuf> {
        Some(self.workdir.as_ref()?.keep_in.as_ref()?.join(format!("{}-data", node.name)))
    }

    /// Whether a node has written a file: into its data directory, or where it was started.
    #[must_use]
    pub fn has_stored(&self, node: &NodePlace) -> bool {
        let entries = |path| std::fs::read_dir(path).into_iter().flatten().flatten();
        let is_given = |name: OsString| self.inner.file.node.files.keys().any(|it| name == **it);
        entries(node.data.clone()).any(|it| !is_given(it.file_name()))
            || self.directory().into_iter().flat_map(entries).any(|it| !it.path().is_symlink())
    }

    /// A command as `raftq host node` takes it, unless its condition is false.
    fn words(&self, command: &NodeCommand, fields: &minijinja::Value) -> Result<Option<Value>> {
        let holds =
            command.condition.as_ref().map(|it| self.inner.templates.evaluate(&it.0, fields));
        match holds.transpose() {
            Ok(Some(holds)) if !holds.is_true() => return Ok(None),
            Ok(_) => {}
            Err(Failure::NotDone(why) | Failure::Unknown(why)) => return Err(Error::new(why)),
        }
        let fill = |text: &str| self.inner.fill(text, fields);
        let words = command.command.iter().map(|it| fill(&it.0)).collect::<Result<Vec<_>>>()?;
        let mut words = arguments(&words);
        if self.inner.file.node.image.is_none() {
            let program = self.inner.program(&words[0])?;
            words[0] = std::path::absolute(&program).unwrap_or(program).display().to_string();
        }
        let creates = command.creates.as_ref().map(|it| fill(&it.0)).transpose()?;
        Ok(Some(json!({ "words": words, "creates": creates })))
    }
}

/// The words of a text that contain a path in `/tmp`.
fn in_tmp(text: &str) -> String {
    text.split_whitespace().filter(|word| word.contains("/tmp/")).collect::<Vec<_>>().join(" ")
}
