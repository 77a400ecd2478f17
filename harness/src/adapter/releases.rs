//! Releases that an adapter does not list, as in `etcd:v3.6.15`.
//!
//! Such a variant is the nearest listed release with another version in its packages, and with a
//! directory of its own in the cache. The adapter has no checksums for it.

use super::get::tool;
use super::package::Package;
use super::variant;
use super::version::parts;
use raftq_core::yaml::document::{Key, Node, Value};

/// The version in the name of a variant such as `v3.6.15` or `2.12.0-rc.1`.
pub(super) fn version_in(name: &str) -> Option<&str> {
    let version = name.strip_prefix('v').unwrap_or(name);
    let numbers = version.split('-').next()?;
    let is_number = |part: &str| !part.is_empty() && part.bytes().all(|it| it.is_ascii_digit());
    let is_safe = version.bytes().all(|it| it.is_ascii_alphanumeric() || b".-".contains(&it));
    (is_safe && numbers.contains('.') && numbers.split('.').all(is_number)).then_some(version)
}

/// A release that a registry has, and the plain file or the variant that lists it.
struct Listed<'f> {
    change: &'f Node,
    package: Package<'f>,
}

/// The releases of a file, those with the most similar version first.
fn nearest<'f>(plain: &'f Node, version: &str) -> Vec<Listed<'f>> {
    let variants = plain.get("variants").map_or_default(Node::entries);
    let listed = |change: &'f Node| {
        let package = Package::parse(change.get("node")?.get("packages")?.get("1")?.as_text()?)?;
        package.at_version(version).map(|_| Listed { change, package })
    };
    let changes = [plain].into_iter().chain(variants.iter().map(|(_, change)| change));
    let mut all: Vec<_> = changes.filter_map(listed).collect();
    let wanted = parts(version).unwrap_or_default();
    all.sort_by_key(|listed| {
        let own = parts(listed.package.version()).unwrap_or_default();
        Vec::from_iter(own.iter().zip(&wanted).map(|(own, wanted)| own.abs_diff(*wanted)))
    });
    all
}

/// Lets `merged` start the release with this name. `None` if that is no version, or if the `plain`
/// file has no package from a registry with versions.
pub(super) fn choose(plain: &Node, merged: &mut Node, name: &str) -> Option<()> {
    let version = version_in(name)?;
    let mut all = nearest(plain, version);
    let base = all.first()?.change;
    let program = base.get("node")?.get("program")?;
    let path = tool(program.as_text()?)?;
    if !std::ptr::eq(base, plain) {
        variant::merge(merged, base);
    }
    let mut asked = Vec::new();
    all.retain(|listed| {
        asked.push(listed.package.name());
        !asked[..asked.len() - 1].contains(&listed.package.name())
    });
    let text = |text| Node { value: Value::Scalar { text, plain: false }, span: program.span };
    let packages = all.iter().filter_map(|listed| listed.package.at_version(version).map(text));
    let packages = Node { value: Value::List(packages.collect()), span: program.span };
    let is_asked = merged.get("node")?.get("version_args").is_some();
    let keys = [("program", program.clone()), ("packages", packages)].into_iter();
    let keys = keys.chain(is_asked.then(|| ("version", text(version.into()))));
    let key = |(name, value): (&str, _)| (Key { text: name.into(), span: program.span }, value);
    let node = Node { value: Value::Map(keys.map(key).collect()), span: program.span };
    let change = Node { value: Value::Map(vec![key(("node", node))]), span: program.span };
    variant::merge(merged, &change);
    variant::replace_text(merged, path, &path_of(path, version));
    Some(())
}

/// The path in the cache: `etcd-3.6/etcd-3.6` becomes `etcd-3.6.15/etcd-3.6.15`.
fn path_of(listed: &str, version: &str) -> String {
    let directory = listed.split('/').next().unwrap_or(listed);
    match directory.rsplit_once('-').filter(|(_, own)| version_in(own).is_some()) {
        Some((_, own)) => listed.replace(&format!("-{own}"), &format!("-{version}")),
        None => listed.replacen(directory, &format!("{directory}-{version}"), 1),
    }
}
