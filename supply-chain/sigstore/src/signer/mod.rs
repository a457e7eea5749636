//! Who made a signature, and whether the log accepts that signer.

pub(crate) mod certificate;
pub(crate) mod credential;
pub(crate) mod definition;
pub(crate) mod outside;
pub(crate) mod pattern;
pub(crate) mod registry;
pub(crate) mod report;
pub(crate) mod roots;
pub(crate) mod rule;
