//! Connects to a cluster with the settings that the `quorate` command uses.
//!
//! A [`Context`] names the endpoints, trust policies, CA certificate, identity and trust store of one cluster.
//! `Context::current()?.connect()?` returns a client for the cluster that `quorate` would use in the same environment.
//!
//! | To do this | use this |
//! |---|---|
//! | connect | [`Context::current`], [`Context::connect`], [`Context::builder`] |
//! | use the same ledger as the command line | [`Context::ledger_name`] |
//! | select a context by name, or override some of its settings | [`Overrides`] |
//! | list, add and remove contexts | [`Contexts`], [`contexts_file`] |
//! | read an environment variable as the command line does | [`variables`] |
//! | set the timeout, the age limit and the author, or take them from variables | [`CallOptions`] |
//! | open the trust store | [`Context::trust`], [`Trust`] |
//! | read and store API keys | [`identity`] |
//! | find out whose key it is | [`Account`] |
//! | log in as a CI job or a person, and stay logged in | `login::TokenLogin` and `login::Renewal`, with the feature `job-login` |
//! | use a public ledger | `public::PublicLedger`, with the same feature |
//! | read trust policies, for example to verify a receipt offline | [`policy_files`] |
//! | save the membership file beside a proof, and find it there | [`membership`] |
#![deny(missing_docs)]

mod account;
mod connect;
mod context;
mod directories;
mod duration;
mod error;
#[cfg(feature = "job-login")]
pub mod http;
pub mod identity;
#[cfg(feature = "job-login")]
pub mod login;
pub mod membership;
mod options;
mod overrides;
pub mod policy_files;
#[cfg(feature = "job-login")]
pub mod public;
mod trust;
pub mod variables;

pub use account::{Account, AccountError};
pub use context::{Context, Contexts, endpoint_list};
pub use directories::{
    contexts_file, default_artifacts_dir, default_copies_dir, default_dev_dir, default_trust_dir,
};
pub use duration::{DurationError, parse_duration, parse_nonzero_duration};
pub use error::{ContextError, UserDirectory};
pub use options::CallOptions;
pub use overrides::{Overrides, path_in_list};
pub use trust::Trust;
