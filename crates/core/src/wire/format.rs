//! The formats of bodies and entries. `described/value.rs` reads them.

/// The format of a body.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// JSON.
    Json,
    /// Protocol Buffers.
    Protobuf,
    /// `MessagePack`.
    Msgpack,
    /// Fields at fixed offsets.
    Fixed,
}
