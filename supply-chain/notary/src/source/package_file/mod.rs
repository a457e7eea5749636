//! Reads which packages a file is, according to its own metadata: deb, RPM, apk, wheel, sdist, npm, crate and jar.
//!
//! Contract: the contents decide the format, so a renamed file is still the package. Anybody can write any name into a file, so the
//! results are only ever aliases, which can withdraw trust but never confer it. A file that is clearly a package, but whose metadata
//! cannot be read, is an error. Memory and decompression are bounded, nothing is written to disk, and no process is started.

mod adb;
mod deb;
mod detect;
#[cfg(any(test, feature = "fuzzing"))]
mod fixture;
#[cfg(feature = "fuzzing")]
mod fuzz;
mod input;
mod metadata;
mod rpm;
mod tarball;
#[cfg(test)]
mod tests;
mod walk;
mod zip;

pub(super) use detect::packages;
#[cfg(feature = "fuzzing")]
pub use fuzz::{fuzz_package_file, package_file_seeds};
