//! Authentication and authorization, including login with the token of an identity provider.

pub(super) mod access;
pub(super) mod announcements;
mod login;
pub(super) mod unnamed_callers;
