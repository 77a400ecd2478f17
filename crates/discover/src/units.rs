//! Finds nodes that are services of systemd.

use raftq_common::Error;
use raftq_core::packet::Endpoint;
use raftq_core::rules::locator::Located;
use raftq_core::rules::table::{Node, Place};
use raftq_kernel::systemd::Unit;
use std::net::SocketAddr;

/// The service of this host with this name, and the addresses at which it has this port.
pub(super) fn locate(name: &str, port: u16, is_remote: bool) -> Result<Located, Error> {
    if is_remote {
        let why = "a unit has the same name on many hosts";
        return Err(Error::with_hint(why, "write its address and its port in `at`"));
    }
    let unit = Unit::named(name)?;
    let (name, addresses) = (unit.name().to_owned(), unit.addresses(port));
    if addresses.is_empty() {
        let is_root = nix::unistd::geteuid().is_root();
        let hint = if is_root { "start it, or correct the port" } else { "run this with sudo" };
        return Err(Error::with_hint(format!("{name} does not listen at the port {port}"), hint));
    }
    Ok(Located { place: Place::Unit(name.clone()), name, addresses })
}

/// The node that is the main process of a service of this host, if one has this address. A
/// transient service cannot be started again, so it is like any other process.
pub(super) fn node_at(name: &str, at: SocketAddr) -> Option<Node> {
    let unit = Unit::at(at).filter(|unit| unit.get("Transient") != "yes")?;
    let place = Place::Unit(unit.name().into());
    Some(Node { name: name.to_owned(), endpoints: vec![Endpoint::new(at)], place })
}
