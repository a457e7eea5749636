//! Verifies that each transaction of a hardened cluster had the authority that it needs. Pure.
//!
//! Transactions of `_system` are checked exactly, by the rules that replicas apply. Only time orders those of other ledgers against
//! `_system`, so they pass if any state near their time allows them. Nothing that precedes the hardening is a violation.

mod history;
mod holders;
mod powers;
#[cfg(test)]
mod tests;

pub(crate) use history::AuthorityHistory;
