//! Helps to write the description of a protocol: `raftq decode` and `raftq new protocol`.
//!
//! ```text
//! recording.rs  the segments of a capture
//! decode.rs     prints them as Raft messages, with what was not understood
//! framing.rs    recognizes the framing and the format of bodies
//! samples.rs    the frames of a capture, each as a list of fields
//! shapes.rs     sorts them by their kind
//! roles.rs      which field is the term, the commit index and so on
//! proposal.rs   writes the description
//! ```

pub mod decode;
mod framing;
pub mod proposal;
pub mod recording;
mod roles;
mod samples;
mod shapes;
