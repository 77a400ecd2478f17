//! The transport of the API: the `listener`, the `client`, and the `http` between them.

pub mod client;
pub mod http;
pub mod listener;
