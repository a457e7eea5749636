//! Tests of the signer as a whole.

mod absent_member;
mod waiting;
