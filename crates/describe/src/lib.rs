//! Helps to write the description of a protocol: `raftq decode` and `raftq new protocol`.
//!
//! ```text
//! recording.rs     the segments of a capture
//! decode.rs        prints them as Raft messages, with what was not understood
//! framing.rs       recognizes the framing and the format of bodies
//! samples.rs       the frames of a capture, each as a list of fields
//! shapes.rs        sorts them by their kind; names.rs: what a name says about that
//! roles.rs         which field is the term, the commit index and so on
//! free_fields.rs   the fields of a kind that have no role yet
//! field_scores.rs  chooses among the readings of a field, by their scores
//! terms.rs         the scores of terms and votes; positions.rs: those of indexes
//! content.rs       which fields of an entry are its content
//! draft.rs         the text of a description
//! proof.rs         whether its fields behave as those of Raft
//! proposal.rs      chooses a protocol that passes that
//! ```

#![cfg_attr(not(test), warn(clippy::cast_possible_truncation))]

mod content;
pub mod decode;
mod draft;
mod field_scores;
mod framing;
mod free_fields;
mod names;
mod positions;
mod proof;
pub mod proposal;
pub mod recording;
mod roles;
mod samples;
mod shapes;
mod terms;
