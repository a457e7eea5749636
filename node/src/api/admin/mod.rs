//! Calls for operators and administrators, and what the audit trail records of them.

mod access_change;
pub(super) mod actions;
mod admin_service;
