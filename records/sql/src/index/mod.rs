//! An index of the components of all SBOMs, from which an impact query reads only what it needs.
//!
//! Artifacts share most of their components, so each distinct one is stored once, under the hash of its definition, with the
//! [`Term`]s by which it can be found. Each document has an outline that lists those hashes.
//!
//! The index is derived from the documents in the copy, in the same transactions, and is not part of the copy's format. Earlier
//! releases ignore it, so it records the size of the copy that it covers, and is built again if that or its own format differs.

mod outline;
mod store;
mod term;

pub(crate) use outline::{DocumentKind, Indexed, Outline, Outlines};
pub(crate) use store::{Audit, Writer, components, is_current, outlines, reset};
pub(crate) use term::Term;
