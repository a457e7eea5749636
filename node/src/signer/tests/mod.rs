//! Tests of the signer as a whole.

mod waiting;
