//! The fuzz target of the readers of package files.

use std::path::Path;

use quorate_verdict::Package;

use super::detect::packages;
use super::fixture::samples;

/// A package file of each format.
pub fn package_file_seeds() -> Vec<Vec<u8>> {
    samples().into_iter().map(|(bytes, _)| bytes).collect()
}

/// Returns whether `input` is a package file.
///
/// # Panics
/// If a package has no version, if its URL is read back as another package, or if the name of the file changes its packages.
pub fn fuzz_package_file(input: &[u8]) -> bool {
    let read = |name| packages(Path::new(name), &input, input.len() as u64);
    let Ok(found) = read("file") else { return false };
    for package in &found {
        assert!(!package.version().is_empty(), "{package}");
        assert_eq!(Package::parse(&package.to_string()).map(|it| it.key()), Some(package.key()), "{package}");
    }
    assert!(found.is_empty() || read("file.jar").ok().is_none_or(|named| named == found));
    !found.is_empty()
}
