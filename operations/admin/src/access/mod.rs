//! Access control: roles, keys and identity providers. The client must be that of an administrator.
//!
//! Each change is decided on what the cluster says now and refused if somebody else changed the same principal meanwhile; then
//! it is decided again ([`change`]). So a change whose answer was lost is found done, and not done twice.
//! Functions that make a change return the resulting [`Access`](quorate_client::Access).

pub mod audit_log;
mod certificate;
mod changes;
mod credentials;
pub(crate) mod derived;
mod error;
mod grants;
mod issuers;
mod keys;
mod listing;
mod mode;
mod report;
mod retry;
mod rules;
mod trails;
mod wanted_key;
pub mod warnings;

pub use certificate::{CertificateError, ClientKey, read_ca_certificates};
pub(crate) use certificate::{ca_certificates, subject_of};
pub use changes::{Changes, ValidKey};
pub use credentials::credential;
pub(crate) use credentials::without_keys;
pub(crate) use derived::{covers, missing as missing_grants};
pub use error::AccessError;
pub(crate) use error::MIN_KEY_ID_DIGITS;
pub use grants::{Revocation, can_authenticate, grant, grants_of, revoke, revoke_operator_key};
pub use issuers::{
    CLIENT_SECRET_WARNING, IssuerChange, KeySource, NotAClientSecret, change_issuer, enable_issuer,
    parse_client_secret, remove_issuer_rules,
};
pub use keys::{KeyState, add_key, must_sign};
pub(crate) use listing::{all_issuers, listing, proven_access};
pub use mode::{Lockout, set_closed};
pub use quorate_proto::convert::OpenRule;
pub use report::{
    AccessReport, GrantReport, IssuerReport, IssuersReport, KeyReport, PrincipalReport, RuleReport,
};
pub use retry::change;
pub(crate) use retry::is_retryable;
pub use rules::is_wider_rule;
pub(crate) use rules::refuse_open_rules;
pub(crate) use trails::{is_unwritten, owns_control, trails_under};
pub use wanted_key::{KeyMismatch, WantedKey};
pub use warnings::overriding_grant;
