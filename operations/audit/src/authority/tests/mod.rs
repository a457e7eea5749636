//! Honest histories pass, and each planted violation is found by the rule that it breaks.

mod hardening;
mod log;
mod signed_writes;
