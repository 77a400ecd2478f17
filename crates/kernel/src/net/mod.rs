//! The host's network: namespaces, interfaces and sockets.
//!
//! ```text
//! netlink      a few requests, encoded by hand
//! netns        finds, compares and enters namespaces; container: by container
//! links        the interfaces and addresses of a namespace
//! topology     where a cluster's packets can be queued exactly once
//! translations the addresses that nodes dial in place of each other's
//! sock_diag    the kernel's list of sockets; listeners: ports in use; round_trips: their times
//! owners       which process holds a socket
//! ```

pub mod container;
pub mod links;
pub mod listeners;
pub mod netlink;
pub mod netns;
pub mod owners;
pub mod round_trips;
pub(crate) mod sock_diag;
pub mod topology;
pub mod translations;
