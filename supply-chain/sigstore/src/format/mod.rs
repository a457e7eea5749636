//! The documents of Sigstore and in-toto. Nothing here performs I/O.

pub(crate) mod bundle;
pub(crate) mod document;
pub(crate) mod entry;
pub(crate) mod envelope;
pub(crate) mod json;
mod layer;
mod published;
pub(crate) mod statement;
