//! Calls for operators and administrators, and what the audit trail records of them.

mod access_change;
mod access_list;
pub(super) mod actions;
mod admin_service;
