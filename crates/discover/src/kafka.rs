//! Finds the controller of Kafka in a container, by its configuration.
//!
//! Neither its name nor its sockets show it: the program is `java`, a broker is the same program,
//! and brokers are connected to each other, too.

use raftq_common::input;
use raftq_kernel::net::container::Container;
use std::collections::BTreeMap;
use std::path::PathBuf;

/// The name of its adapter.
pub(super) const ADAPTER: &str = "kafka";

/// The main class, which is also the name of the native binary.
const MAIN: &str = "kafka.Kafka";

/// The largest configuration that is read.
const FILE_MAX: u64 = 1 << 20;

/// The port at which other controllers reach it. `None` if the container runs no controller.
pub(super) fn controller_port(one: &Container) -> Option<u16> {
    one.command_lines().into_iter().find_map(|(pid, args)| {
        port_of(&args, |path| {
            let start = if path.starts_with('/') { "root" } else { "cwd" };
            // Opening a device can have effects.
            let path = Some(PathBuf::from(format!("/proc/{pid}/{start}/{path}")));
            let bytes = input::read(&path.filter(|it| it.is_file())?, FILE_MAX).ok()?;
            Some(String::from_utf8_lossy(&bytes).into_owned())
        })
    })
}

/// The same for `... kafka.Kafka [start --config] FILE [--override NAME=VALUE]...`.
fn port_of(args: &[String], read: impl Fn(&str) -> Option<String>) -> Option<u16> {
    let own = args.iter().map(String::as_str).skip_while(|it| it.rsplit('/').next() != Some(MAIN));
    let mut own = own.skip(1).filter(|it| !["start", "--config", "--override"].contains(it));
    // A backslash continues a line, or escapes a colon.
    let file = read(own.next()?)?.replace('\r', "").replace("\\\n", "").replace('\\', "");
    let lines = file.lines().chain(own.map(|it| it.trim_start_matches("--override=")));
    let pairs = lines.filter_map(|line| line.split_once(['=', ':']));
    let settings: BTreeMap<_, _> = pairs.map(|(name, value)| (name.trim(), value)).collect();
    let list = |name: &str| settings.get(name).unwrap_or(&"").split(',').map(str::trim);

    list("process.roles").find(|role| *role == "controller")?;
    let name = list("controller.listener.names").next()?;
    let mut listeners = list("listeners").filter_map(|it| it.split_once("://"));
    listeners.find(|it| it.0.eq_ignore_ascii_case(name))?.1.rsplit(':').next()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    const FILE: &str = "\
process.roles = broker, controller
listeners=SSL://:9093,SECOND://:29094,\\
    controller\\://[::]\\:29093
controller.listener.names=CONTROLLER,SECOND
#listeners=CONTROLLER://:1
";

    #[test]
    fn the_port_is_that_of_the_first_listener_of_a_controller() {
        for (line, port) in [
            ("java -cp libs/* kafka.Kafka server", Some(29093)),
            ("/opt/kafka/kafka.Kafka start --config server -Dx=y", Some(29093)),
            ("java kafka.Kafka server --override controller.listener.names=SECOND", Some(29094)),
            ("java kafka.Kafka server --override=process.roles=broker", None),
            ("java kafka.Kafka missing", None),
            ("java kafka.tools.StorageTool server", None),
        ] {
            let args: Vec<String> = line.split(' ').map(Into::into).collect();
            assert_eq!(port_of(&args, |it| (it == "server").then(|| FILE.into())), port, "{line}");
        }
    }
}
