//! Gates for package managers: the files of a transaction, and the policy that applies to each.

pub mod apt;
mod file;
mod repositories;
mod uri;

pub use file::{PackageFile, hash};
pub use repositories::Repositories;
