//! Reads addresses of nodes, and explains what to write instead of invalid ones.

use crate::packet::Endpoint;
use crate::yaml::diagnostic::{Diagnostic, quote};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

const SHAPE: &str = "write an address and port, such as 10.77.0.1:2380 or \"[fd00::1]:2380\"";

/// Reads `10.77.0.1:2380`, `[fd00::1]:2380`, or either as a URL without a path.
pub(crate) fn read(text: &str) -> Result<Endpoint, Diagnostic> {
    let wrong = |why: String| Err(Diagnostic::error(why).help(SHAPE));
    let bare = bare(text);
    let Ok(addr) = bare.parse::<SocketAddr>() else {
        return Err(explain(text, bare));
    };
    let shown = quote(text);
    if addr.port() == 0 {
        return wrong(format!("{shown} has port 0, on which no process can listen"));
    }
    if addr.ip().to_canonical().is_unspecified() {
        return Err(Diagnostic::error(format!("{shown} means every address of a host"))
            .help("write the address that the other nodes dial"));
    }
    let broadcast = matches!(addr.ip(), IpAddr::V4(ip) if ip.is_broadcast());
    if addr.ip().to_canonical().is_multicast() || broadcast {
        return wrong(format!("{shown} is not the address of one node"));
    }
    if matches!(addr, SocketAddr::V6(v6) if v6.scope_id() != 0) {
        return Err(Diagnostic::error(format!("{shown} includes an interface"))
            .help("leave out the part after `%`; packets do not contain it"));
    }
    Ok(Endpoint::new(addr))
}

/// The host name and the port of `etcd1:2380`, or of such a URL. `localhost` is left to [`read`]:
/// it has an address of each family, and only the user knows which one the node listens at.
pub(crate) fn host_and_port(text: &str) -> Option<(&str, u16)> {
    let (host, port) = bare(text).rsplit_once(':')?;
    let is_name = is_host_name(host) && !host.eq_ignore_ascii_case("localhost");
    Some((host, port.parse().ok().filter(|port| is_name && *port > 0)?))
}

/// A URL without its scheme and the slash at its end.
fn bare(text: &str) -> &str {
    let text = text.trim();
    match text.split_once("://") {
        Some((scheme, rest)) if !scheme.is_empty() && scheme.chars().all(char::is_alphanumeric) => {
            rest.strip_suffix('/').unwrap_or(rest)
        }
        _ => text,
    }
}

/// Explains why a text is no socket address; `bare` is without the parts of a URL.
fn explain(text: &str, bare: &str) -> Diagnostic {
    let shown = quote(text);
    let error = |why: String, help: String| Diagnostic::error(why).help(help);
    let ip = bare.trim_start_matches('[').trim_end_matches(']');
    if text.is_empty() {
        return error("this address is empty".to_owned(), SHAPE.to_owned());
    }
    if bare.contains('/') {
        let why = format!("{shown} is a URL with a path; only its address and port belong here");
        return error(why, SHAPE.to_owned());
    }
    if ip.parse::<Ipv4Addr>().is_ok() {
        let help = format!("write {ip}:PORT, with the port at which its peers reach it");
        return error(format!("{shown} has no port"), help);
    }
    if ip.parse::<Ipv6Addr>().is_ok() {
        let split = ip.rsplit_once(':').filter(|(host, port)| {
            !bare.starts_with('[')
                && host.parse::<Ipv6Addr>().is_ok()
                && port.parse::<u16>().is_ok()
        });
        let help = match split {
            Some((host, port)) => format!("write \"[{host}]:{port}\", with the quotes"),
            None => format!("write \"[{ip}]:PORT\", with the quotes"),
        };
        return error(format!("{shown} has no port, or no brackets before it"), help);
    }
    match bare.rsplit_once(':') {
        Some((host, port)) if port.parse::<u16>().is_err() => {
            let known = host.trim_matches(['[', ']']).parse::<IpAddr>().is_ok();
            let what = if known { "is not a port" } else { "is neither an address nor a port" };
            let wrong = quote(if known { port } else { bare });
            error(format!("in {shown}, {wrong} {what}"), SHAPE.to_owned())
        }
        Some((host, port)) if is_host_name(host) => {
            let why = format!("{} is a host name; packets carry addresses", quote(host));
            let help = if host.eq_ignore_ascii_case("localhost") {
                format!("write 127.0.0.1:{port}, or \"[::1]:{port}\" if it listens there")
            } else {
                format!("`getent ahosts {host}` lists its addresses: write one, then :{port}")
            };
            error(why, help)
        }
        None if is_host_name(bare) => {
            error(format!("{shown} is a name without address and port"), SHAPE.to_owned())
        }
        _ => error(format!("{shown} is not an address and port"), SHAPE.to_owned()),
    }
}

/// Whether a text looks like a host name. A number with dots is a mistyped address instead.
fn is_host_name(text: &str) -> bool {
    let fits = |c: char| c.is_alphanumeric() || matches!(c, '-' | '_' | '.');
    !text.is_empty() && text.chars().all(fits) && text.chars().any(char::is_alphabetic)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_url_is_its_address_and_port() {
        let plain = read("127.0.0.1:2380");
        for url in ["http://127.0.0.1:2380", "https://127.0.0.1:2380/", " 127.0.0.1:2380 "] {
            assert_eq!(read(url), plain, "{url}");
        }
        assert_eq!(read("tcp://[fd00::1]:1"), read("[fd00::1]:1"));
        for wrong in ["http://127.0.0.1", "http://127.0.0.1:2380/health", "://127.0.0.1:1/"] {
            assert!(read(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn the_help_is_what_to_write() {
        let help = |text| read(text).expect_err("no address").help.expect("a hint");
        assert_eq!(help("::1:2380"), "write \"[::1]:2380\", with the quotes");
        assert_eq!(help("fd00::1"), "write \"[fd00::1]:PORT\", with the quotes");
        assert!(help("localhost:2380").starts_with("write 127.0.0.1:2380, or"));
        assert!(help("10.0.0.1").starts_with("write 10.0.0.1:PORT"));
    }
}
