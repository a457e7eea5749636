//! Verifies that each transaction of a hardened cluster had the authority that it needs. Pure.
//!
//! Transactions of `_system` are checked exactly, by the rules that replicas apply. Only time orders those of other ledgers against
//! `_system`, so they pass if any state near their time allows them. Nothing that precedes the hardening is a violation, and the rules
//! of signed writes apply only from the change that enables them.

mod history;
mod holders;
mod logins;
mod powers;
#[cfg(test)]
mod tests;

pub(crate) use history::AuthorityHistory;
pub(crate) use logins::Page;
