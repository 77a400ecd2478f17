//! The names in `.proto` files, which stand for the numbers of fields and of the values of enums.

use super::{At, Mistake, Parser, hint};
use prost_types::{DescriptorProto, EnumDescriptorProto};
use raftq_common::text::shown;
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// Limit of nested braces. The library's parser is recursive.
const DEPTH_MAX: i32 = 32;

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
    for file in files {
        if let Some(name) = file.as_str() {
            let text =
                load(name).map_err(|why| vec![Mistake { path: vec!["proto".into()], why }])?;
            *file = json!({ "name": name, "text": text });
        }
    }
    Ok(())
}

/// A field: its name, its number, and its type as it is written.
type Field = (String, u64, Option<String>);

/// All types by their full names, such as `.raftpb.Message`.
#[derive(Debug, Default)]
pub(super) struct Names {
    messages: BTreeMap<String, Vec<Field>>,
    /// The values of each enum, without a type.
    enums: BTreeMap<String, Vec<Field>>,
    /// By path: the package, and the types of request and response as they are written.
    methods: BTreeMap<String, (String, [String; 2])>,
}

impl Names {
    fn add(&mut self, scope: &str, messages: &[DescriptorProto], enums: &[EnumDescriptorProto]) {
        let number = |number: i32| i64::from(number).cast_unsigned();
        for message in messages {
            let name = format!("{scope}.{}", message.name());
            self.add(&name, &message.nested_type, &message.enum_type);
            let fields = message
                .field
                .iter()
                .map(|it| (it.name().to_owned(), number(it.number()), it.type_name.clone()));
            self.messages.insert(name, fields.collect());
        }
        for one in enums {
            let values =
                one.value.iter().map(|it| (it.name().to_owned(), number(it.number()), None));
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

    /// The number and the type of a field, by its name or number.
    pub(super) fn field(
        &self,
        message: Option<&str>,
        word: &str,
    ) -> Result<(u64, Option<String>), String> {
        let (message, number) = (message.unwrap_or_default(), word.parse().ok());
        let fields = self.messages.get(message).map(Vec::as_slice).unwrap_or_default();
        match (fields.iter().find(|it| it.0 == word || Some(it.1) == number), number) {
            (Some((_, number, written)), _) => {
                Ok((*number, written.as_ref().and_then(|it| self.resolve(message, it))))
            }
            (None, Some(number)) => Ok((number, None)),
            (None, None) if fields.is_empty() => Err(format!(
                "`{}` is not the number of a field; names need `proto` with the file of the \
                 message, and its `type`",
                shown(word)
            )),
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
        let found = values.iter().find(|it| it.0 == word).map(|it| Some(it.1));
        found.ok_or_else(|| {
            format!("the enum has no value `{}`; {}", shown(word), hint(word, &names(values)))
        })
    }
}

fn names(fields: &[Field]) -> Vec<&str> {
    fields.iter().map(|field| field.0.as_str()).collect()
}

impl<'v> Parser<'v> {
    pub(super) fn proto_files(&mut self) {
        for file in self.top.get("proto").map(|it| it.items()).unwrap_or_default() {
            self.proto_file(&file);
        }
    }

    fn proto_file(&mut self, at: &At<'v>) -> Option<()> {
        let name = at.get("name").and_then(|it| it.value.as_str()).unwrap_or("proto");
        let text = at
            .get("text")
            .or_else(|| self.wrong(at, "write the name of a file, or `{ text: ... }`"))?;
        let text = self.text(&text)?;
        let nest = |depth: i32, c: char| {
            Some(depth + i32::from(c == '{') - i32::from(c == '}')).filter(|it| *it < DEPTH_MAX)
        };
        text.chars()
            .try_fold(0, nest)
            .or_else(|| self.wrong(at, "its messages are nested too deeply"))?;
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
        let package = file.package.as_ref().map(|it| format!(".{it}")).unwrap_or_default();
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
