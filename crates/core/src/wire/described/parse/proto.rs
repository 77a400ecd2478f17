//! The names and types in `.proto` files.

use super::{At, Mistake, Parser};
use crate::wire::described::TEXT_MAX;
use crate::wire::described::content::{Schema, Shape};
use crate::wire::described::step::{Scalar, Step};
use crate::yaml::validate::hint;
use prost_types::field_descriptor_proto::Type;
use prost_types::{DescriptorProto, EnumDescriptorProto, FieldDescriptorProto, MessageOptions};
use raftq_common::text::shown;
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// Limit of nested braces. The library's parser is recursive.
const DEPTH_MAX: i32 = 32;

/// Stands for the type of a number, of text and of bytes.
const SCALAR: &str = "(scalar)";

/// Part of the mistake of a name in a message whose type is unknown.
const NEEDS_TYPE: &str = "names need `proto` with the file of the message, and its `type`";

/// Replaces the names of files in `proto` by their texts, so that the description is complete on
/// any host.
pub fn inline_proto_files(
    description: &mut Value,
    load: &dyn Fn(&str) -> Result<String, String>,
) -> Result<(), Vec<Mistake>> {
    let Some(files) = description.get_mut("proto") else { return Ok(()) };
    let files = match files {
        Value::Array(all) => all.as_mut_slice(),
        one => std::slice::from_mut(one),
    };
    let mistake = |why| vec![Mistake { path: vec!["proto".into()], why }];
    let mut room = TEXT_MAX;
    for file in files {
        if let Some(name) = file.as_str() {
            let text = load(name).map_err(mistake)?;
            room = room.checked_sub(text.len()).ok_or_else(|| {
                mistake("these files have more than 1 MiB; list only those of Raft".to_owned())
            })?;
            *file = json!({ "name": name, "text": text });
        }
    }
    Ok(())
}

/// A field, or a value of an enum.
#[derive(Debug, Default)]
pub(super) struct Field {
    name: String,
    pub(super) number: u64,
    /// Its message or enum as it is written.
    written: Option<String>,
    /// The step that reads it, if it is not a plain number.
    pub(super) scalar: Option<Step>,
}

impl Field {
    fn named(name: &str, number: i32) -> Self {
        Self { name: name.to_owned(), number: i64::from(number).cast_unsigned(), ..Self::default() }
    }

    fn of(field: &FieldDescriptorProto) -> Self {
        let default =
            field.default_value().parse().unwrap_or(i64::from(field.default_value() == "true"));
        let scalar = match field.r#type() {
            _ if field.type_name.is_some() => None,
            Type::Sint32 | Type::Sint64 => Some(Scalar::Zigzag),
            Type::Int32 | Type::Sfixed32 => Some(Scalar::Signed(4)),
            Type::Float => Some(Scalar::Float),
            Type::Double => Some(Scalar::Double),
            _ => (default != 0).then_some(Scalar::Signed(8)),
        };
        let scalar = scalar.map(|scalar| Step::Scalar(scalar, default));
        Self {
            written: field.type_name.clone(),
            scalar,
            ..Self::named(field.name(), field.number())
        }
    }
}

/// All types by their full names, such as `.raftpb.Message`.
#[derive(Debug, Default)]
pub(super) struct Names {
    messages: BTreeMap<String, Vec<Field>>,
    /// How each message is hashed.
    shapes: BTreeMap<String, Shape>,
    /// The values of each enum, without a type.
    enums: BTreeMap<String, Vec<Field>>,
    /// By path: the package, and the types of request and response as they are written.
    methods: BTreeMap<String, (String, [String; 2])>,
}

impl Names {
    fn add(&mut self, scope: &str, messages: &[DescriptorProto], enums: &[EnumDescriptorProto]) {
        for message in messages {
            let name = format!("{scope}.{}", message.name());
            self.add(&name, &message.nested_type, &message.enum_type);
            let is_pair = message.options.as_ref().is_some_and(MessageOptions::map_entry);
            let index = self.shapes.len();
            let shape = if is_pair { Shape::Pair(index) } else { Shape::Message(index) };
            self.shapes.entry(name.clone()).or_insert(shape);
            self.messages.insert(name, message.field.iter().map(Field::of).collect());
        }
        for one in enums {
            let values = one.value.iter().map(|it| Field::named(it.name(), it.number()));
            self.enums.insert(format!("{scope}.{}", one.name()), values.collect());
        }
    }

    /// The full name of a type that is written within a scope.
    fn resolve(&self, mut scope: &str, written: &str) -> Option<String> {
        loop {
            let name = if written.starts_with('.') {
                written.to_owned()
            } else {
                format!("{scope}.{written}")
            };
            if self.messages.contains_key(&name) || self.enums.contains_key(&name) {
                return Some(name);
            }
            scope = scope.rsplit_once('.')?.0;
        }
    }

    /// The types of the request and the response of a path of gRPC.
    pub(super) fn method(&self, path: &str) -> [Option<String>; 2] {
        let Some((package, types)) = self.methods.get(path) else { return [None, None] };
        types.each_ref().map(|written| self.resolve(package, written))
    }

    /// The mistake of a path that is none of the methods, if there are any.
    pub(super) fn unknown_method(&self, path: &str) -> Option<String> {
        let known: Vec<&str> = self.methods.keys().map(String::as_str).collect();
        let hint = match () {
            () if known.is_empty() || known.contains(&path) => return None,
            () if path.ends_with('*') => "a path with `*` needs `type`".to_owned(),
            () => hint(path, &known),
        };
        Some(format!("no service in `proto` has `{}`; {hint}", shown(path)))
    }

    pub(super) fn fields(&self, message: Option<&str>) -> &[Field] {
        message.and_then(|name| self.messages.get(name)).map_or_default(Vec::as_slice)
    }

    fn type_of(&self, message: &str, field: &Field) -> Option<String> {
        field.written.as_ref().map_or(Some(SCALAR.to_owned()), |it| self.resolve(message, it))
    }

    pub(super) fn shape(&self, name: Option<&str>) -> Shape {
        name.map_or(Shape::Unknown, |name| self.shapes.get(name).copied().unwrap_or(Shape::Scalar))
    }

    pub(super) fn schema(&self) -> Schema {
        let mut all = vec![Vec::new(); self.shapes.len()];
        for (name, shape) in &self.shapes {
            if let Shape::Message(index) | Shape::Pair(index) = *shape {
                let shaped =
                    |it: &Field| (it.number, self.shape(self.type_of(name, it).as_deref()));
                all[index] = self.fields(Some(name)).iter().map(shaped).collect();
            }
        }
        Schema(all)
    }

    /// The number and the type of a field, by its name or number.
    pub(super) fn field(
        &self,
        message: Option<&str>,
        word: &str,
    ) -> Result<(u64, Option<String>), String> {
        let (message, number) = (message.unwrap_or_default(), word.parse().ok());
        let fields = self.fields(Some(message));
        match (fields.iter().find(|it| it.name == word || Some(it.number) == number), number) {
            (Some(field), _) => Ok((field.number, self.type_of(message, field))),
            (None, Some(number)) => Ok((number, None)),
            (None, None) if fields.is_empty() => {
                Err(format!("`{}` is not the number of a field; {NEEDS_TYPE}", shown(word)))
            }
            (None, None) => Err(format!(
                "{} has no field `{}`; {}",
                &message[1..],
                shown(word),
                hint(word, &names(fields))
            )),
        }
    }

    /// The number of a value of an enum; `None` if it is none, or is written as a number.
    pub(super) fn constant(&self, of: Option<&str>, word: &str) -> Result<Option<u64>, String> {
        let values =
            of.and_then(|name| self.enums.get(name)).filter(|_| word.parse::<u64>().is_err());
        let Some(values) = values else { return Ok(None) };
        let found = values.iter().find(|it| it.name == word).map(|it| Some(it.number));
        found.ok_or_else(|| {
            format!("the enum has no value `{}`; {}", shown(word), hint(word, &names(values)))
        })
    }
}

fn names(fields: &[Field]) -> Vec<&str> {
    fields.iter().map(|field| field.name.as_str()).collect()
}

/// A file of an edition as one of proto3, which the library can parse. Their fields and services
/// are the same, except for `reserved` names and `default` values. Lines keep their numbers.
fn without_edition(text: &str) -> String {
    let mut is_edition = false;
    let statement = |part: &str| {
        let code = part.trim_start();
        let line_break = if part.ends_with('\n') { "\n" } else { "" };
        match code.strip_prefix("edition") {
            Some(rest) if rest.trim_start().starts_with('=') && rest.contains(['"', '\'']) => {
                is_edition = true;
                format!("syntax = \"proto3\";{line_break}")
            }
            _ if !is_edition => part.to_owned(),
            _ if code.starts_with("reserved ") && code.ends_with(';') => String::new(),
            _ => {
                let visible = ["export ", "local "].iter().find_map(|it| code.strip_prefix(it));
                visible.unwrap_or(part).to_owned()
            }
        }
    };
    text.split_inclusive([';', '{', '\n']).map(statement).collect()
}

/// The text of a `.proto` file as the library can parse it.
pub fn parsable_proto(text: &str) -> Result<String, &'static str> {
    let nest = |depth: i32, c: char| {
        Some(depth + i32::from(c == '{') - i32::from(c == '}')).filter(|it| *it < DEPTH_MAX)
    };
    text.chars().try_fold(0, nest).ok_or("its messages are nested too deeply")?;
    Ok(without_edition(text))
}

impl<'v> Parser<'v> {
    pub(super) fn proto_files(&mut self) {
        for file in self.top.get("proto").map_or_default(|it| it.items()) {
            self.proto_file(&file);
        }
    }

    fn proto_file(&mut self, at: &At<'v>) -> Option<()> {
        let name = at.get("name").and_then(|it| it.value.as_str()).unwrap_or("proto");
        let text = at
            .get("text")
            .or_else(|| self.wrong(at, "write the name of a file, or `{ text: ... }`"))?;
        let text = &parsable_proto(self.text(&text)?).map_or_else(|e| self.wrong(at, e), Some)?;
        let file = protox_parse::parse(name, text).map_or_else(
            |error| {
                let before =
                    error.span().and_then(|span| text.get(..span.start)).unwrap_or_default();
                self.wrong(
                    at,
                    format!("{}:{}: {error}", shown(name), before.matches('\n').count() + 1),
                )
            },
            Some,
        )?;
        let package = file.package.as_ref().map_or_default(|it| format!(".{it}"));
        self.proto.add(&package, &file.message_type, &file.enum_type);
        for service in &file.service {
            for method in &service.method {
                let path =
                    format!("/{}/{}", &format!("{package}.{}", service.name())[1..], method.name());
                let types = [method.input_type(), method.output_type()].map(str::to_owned);
                self.proto.methods.insert(path, (package.clone(), types));
            }
        }
        Some(())
    }

    pub(super) fn message_type(&mut self, at: &At<'v>) -> Option<String> {
        let name = self.text(at)?;
        self.find_type(name, at)
    }

    /// The one message whose full name ends with this name.
    pub(super) fn find_type(&mut self, name: &str, at: &At<'v>) -> Option<String> {
        let ending = format!(".{}", name.trim_start_matches('.'));
        let found: Vec<String> =
            self.proto.messages.keys().filter(|it| it.ends_with(&ending)).cloned().collect();
        match &found[..] {
            [one] => Some(one.clone()),
            [] => self.wrong(at, format!("no file in `proto` has the message `{}`", shown(name))),
            several => self.wrong(at, format!("write one of {}", several.join(", "))),
        }
    }
}
