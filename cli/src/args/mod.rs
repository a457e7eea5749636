//! Options that several commands take.

mod admission;
mod archive;
mod artifacts;
mod choice;
mod format;
mod global;
mod if_not_exists;
mod key;
mod nodes;
mod position;
mod sigstore;
mod write;

pub(crate) use admission::AdmissionArgs;
pub(crate) use archive::{ArchiveArgs, ConversionArgs, EmbeddedPolicyArgs, IdentityArgs, RecipientArgs};
pub(crate) use artifacts::{ArtifactArgs, RecordArgs, hash_named, parse_attribute, parse_key_id};
pub(crate) use choice::one_of;
pub(crate) use format::OutputFormat;
pub(crate) use global::{Global, without_empty_variables};
pub(crate) use if_not_exists::IfNotExists;
pub(crate) use key::{KeyArgs, KeyAs};
pub(crate) use nodes::{NodeSpec, NodeSpecError, NodesArgs};
pub(crate) use position::{AtArgs, Position, TimeRangeArgs, parse_at, parse_since, parse_until};
pub(crate) use quorate_context::{DurationError, parse_duration, parse_nonzero_duration};
pub(crate) use sigstore::{LogArgs, SignerArgs, in_file, read_file};
pub(crate) use write::{WaitFor, WriteArgs};
