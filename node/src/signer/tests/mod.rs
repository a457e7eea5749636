//! Tests of the signer as a whole.

pub(super) mod founders;
mod waiting;
