//! Reads `protocol`: a name, or a description.

use crate::rules::load;
use crate::rules::values::At;
use crate::wire::described::{self, Mistake};
use crate::wire::{Protocol, protocols};
use crate::yaml::diagnostic::Diagnostic;
use crate::yaml::document::{Node, Value};
use crate::yaml::reader::{Object, Reader};

/// Reads the name or the description of a protocol.
pub fn protocol(reader: &mut Reader<'_>, node: &Node) -> Option<At<Protocol>> {
    if !matches!(node.value, Value::Map(_)) {
        return reader.one_of(node, protocols::ALL.iter().map(|it| (it.name, *it)));
    }
    let (mut description, source) = (described::plain_values(node), reader.source);
    if let Some(file) = source.filter(|it| it.names_files()) {
        let directory = std::path::Path::new(file.name()).with_file_name("");
        described::locate_decoder(&mut description, &directory);
    }
    let load = |path: &str| {
        Ok(load::named(source.ok_or("it cannot name files")?, path)?.text().to_owned())
    };
    let compiled = described::inline_proto_files(&mut description, &load)
        .and_then(|()| described::compile(&description));
    let report = |mistakes: Vec<Mistake>| {
        for Mistake { path, why } in mistakes {
            reader.report(Diagnostic::error(why).at(node.locate(&path)));
        }
    };
    compiled.map_err(report).ok().map(|value| At { value, span: node.span })
}

/// The protocol in any kind of file.
pub(in crate::rules) fn anywhere(reader: &mut Reader<'_>, root: &Node) -> Option<Protocol> {
    let get = |node, key| Object::with_any_keys(node)?.get(key);
    let own = get(get(root, "cluster").unwrap_or(root), "protocol");
    let Some(node) = own.or_else(|| get(root, "framing").map(|_| root)) else {
        reader.report(Diagnostic::error("this file has no `protocol`").at(root.span));
        return None;
    };
    Some(protocol(reader, node)?.value)
}
