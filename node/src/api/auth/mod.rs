//! Authentication and authorization, including login with the token of an identity provider.

pub(super) mod access;
mod admin_signature;
pub(super) mod announcements;
pub(super) mod caller;
pub(super) mod expiry;
pub(super) mod expiry_watch;
mod identity;
mod login;
pub(super) mod needs;
mod token;
pub(super) mod unnamed_callers;
