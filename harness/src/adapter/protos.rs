//! The methods and types of gRPC, and their messages as JSON.

use crate::text::shown;
use prost::Message as _;
use prost_reflect::{
    DescriptorPool, DynamicMessage, MessageDescriptor, MethodDescriptor, SerializeOptions,
};
use protox::file::{File, FileResolver, GoogleFileResolver};
use raftq_core::wire::described::parsable_proto;
use raftq_core::yaml::source::Source;
use raftq_core::yaml::validate::did_you_mean;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::Deserialize;
use std::borrow::Cow;
use std::path::{Path, PathBuf};

/// The name of one file, or a list of them.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(transparent)]
pub(super) struct Files(serde_json::Value);

impl JsonSchema for Files {
    fn inline_schema() -> bool {
        true
    }

    fn schema_name() -> Cow<'static, str> {
        "Files".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({ "type": ["string", "array"], "items": { "type": "string" } })
    }
}

impl Files {
    /// `None` if there are none.
    pub(super) fn compile(&self, directory: &Path) -> Result<Option<Protos>, String> {
        if self.0.is_null() {
            return Ok(None);
        }
        let all = self.0.as_array().map_or(std::slice::from_ref(&self.0), Vec::as_slice);
        let paths: Option<Vec<_>> =
            all.iter().map(|it| Some(directory.join(it.as_str()?))).collect();
        Protos::compile(&paths.ok_or("write the name of a file, or a list of them")?).map(Some)
    }
}

/// The services of a system.
#[derive(Debug, Clone)]
pub struct Protos {
    /// Each with its path.
    methods: Vec<(String, MethodDescriptor)>,
    /// The files that define them, with those that they import.
    pub files: Vec<PathBuf>,
}

/// Finds imports next to a file, and from the directories above it.
#[derive(Clone)]
struct Imports(PathBuf);

impl Imports {
    fn find(&self, name: &str) -> Option<PathBuf> {
        self.0.ancestors().skip(1).map(|it| it.join(name)).find(|it| it.is_file())
    }
}

impl FileResolver for Imports {
    fn open_file(&self, name: &str) -> Result<File, protox::Error> {
        let Some(path) = self.find(name) else { return GoogleFileResolver::new().open_file(name) };
        let source = Source::read(&path).map_err(|it| protox::Error::new(it.message))?;
        File::from_source(name, &parsable_proto(source.text()).map_err(protox::Error::new)?)
    }
}

impl Protos {
    /// Reads `.proto` files. The error is for the user.
    pub fn compile(paths: &[PathBuf]) -> Result<Self, String> {
        let mut all = Self { methods: Vec::new(), files: Vec::new() };
        for path in paths {
            let whole = path.canonicalize().map_err(|e| format!("{}: {e}", path.display()))?;
            let imports = Imports(whole.clone());
            let mut compiler = protox::Compiler::with_file_resolver(imports.clone());
            // Only this form of the error has its position.
            let opened = compiler.open_file(whole.file_name().unwrap_or_default());
            opened.map_err(|e| format!("{e:?}"))?;
            let files = compiler.files().filter_map(|it| imports.find(it.name())).collect();
            let one = Self::of(&compiler.descriptor_pool(), files);
            all.methods.extend(one.methods);
            all.files.extend(one.files);
        }
        all.methods.sort_by(|a, b| a.0.cmp(&b.0));
        all.methods.dedup_by(|a, b| a.0 == b.0);
        all.files.sort();
        all.files.dedup();
        Ok(all)
    }

    pub(super) fn of(pool: &DescriptorPool, files: Vec<PathBuf>) -> Self {
        let mut methods = Vec::new();
        for service in pool.services() {
            let path = |it: &MethodDescriptor| format!("/{}/{}", service.full_name(), it.name());
            methods.extend(service.methods().map(|it| (path(&it), it)));
        }
        Self { methods, files }
    }

    /// The paths of all methods.
    pub fn paths(&self) -> impl Iterator<Item = &str> {
        self.methods.iter().map(|it| it.0.as_str())
    }

    /// The one method whose path ends with this name.
    pub(super) fn method(&self, name: &str) -> Result<(String, MethodDescriptor), String> {
        let mut found = self.methods.iter().filter(|(path, method)| {
            let rest = path.strip_suffix(name).or_else(|| method.full_name().strip_suffix(name));
            rest.is_some_and(|rest| rest.is_empty() || rest.ends_with(['/', '.']))
        });
        match (found.next(), found.next()) {
            (Some(one), None) => Ok(one.clone()),
            (Some(one), Some(other)) => Err(format!("write {} or {}", one.0, other.0)),
            (None, _) => {
                let last = name.rsplit('/').next().unwrap_or(name);
                let help = did_you_mean(last, self.methods.iter().map(|it| it.1.name()))
                    .unwrap_or_else(|| {
                        format!("there are {}", self.paths().collect::<Vec<_>>().join(", "))
                    });
                Err(format!("no service has the method `{}`; {help}", shown(name)))
            }
        }
    }

    /// The request or the response of the method with this path, as JSON.
    #[must_use]
    pub fn json(&self, path: &str, is_response: bool, bytes: &[u8]) -> Option<String> {
        let (_, method) = self.methods.iter().find(|it| it.0 == path)?;
        decode(if is_response { method.output() } else { method.input() }, bytes).ok()
    }
}

pub(super) fn encode(kind: MessageDescriptor, json: &str) -> Result<Vec<u8>, String> {
    let mut text = serde_json::Deserializer::from_str(json);
    let message = DynamicMessage::deserialize(kind.clone(), &mut text);
    message.map(|it| it.encode_to_vec()).map_err(move |e| {
        let field = |it: prost_reflect::FieldDescriptor| format!("{} ({:?})", it.name(), it.kind());
        let fields = kind.fields().map(field).collect::<Vec<_>>().join(", ");
        let help = if fields.contains("(bytes)") { "; bytes need `| b64encode`" } else { "" };
        format!("`body` is no {}: {e}. Its fields are {fields}{help}", kind.name())
    })
}

/// Fields have the names of the file, and are there also if they are 0 or empty.
pub(super) fn decode(kind: MessageDescriptor, bytes: &[u8]) -> Result<String, String> {
    let message = DynamicMessage::decode(kind, bytes).map_err(|e| e.to_string())?;
    let options = SerializeOptions::new()
        .use_proto_field_name(true)
        .skip_default_fields(false)
        .stringify_64_bit_integers(false);
    let mut json = serde_json::Serializer::new(Vec::new());
    message.serialize_with_options(&mut json, &options).map_err(|e| e.to_string())?;
    String::from_utf8(json.into_inner()).map_err(|e| e.to_string())
}
