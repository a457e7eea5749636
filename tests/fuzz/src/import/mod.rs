//! What `import` reads.

pub(crate) mod immudb;
pub(crate) mod qldb;
#[path = "../../../../cli/src/commands/import/source.rs"]
mod source;
pub(crate) mod table;
