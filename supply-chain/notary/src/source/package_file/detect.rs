//! Chooses the reader for a file by its first bytes.

use std::io::{self, Read as _};
use std::path::Path;

use quorate_verdict::Package;
use rawzip::ReaderAt;

use super::input::Input;
use super::{adb, deb, rpm, tarball, zip};
use crate::source::compression::is_compressed;

/// The length of a tar header, which has the last of the magic numbers.
const HEAD_BYTES: u64 = 512;
const TAR_MAGIC_OFFSET: usize = 257;
const EXTENSIONS: [&str; 6] = ["apk", "crate", "ear", "jar", "war", "whl"];

/// The packages that a file of `len` bytes is, and their source packages. It is empty for an ordinary file.
pub(in crate::source) fn packages(path: &Path, bytes: &dyn ReaderAt, len: u64) -> io::Result<Vec<Package>> {
    let has_package_name = path.extension().is_some_and(|own| EXTENSIONS.iter().any(|it| own == *it));
    let file = Input { bytes, len, has_package_name };
    let mut head = Vec::with_capacity(512);
    file.part(0, HEAD_BYTES).read_to_end(&mut head)?;
    if head.starts_with(deb::MAGIC) {
        deb::read(file)
    } else if let Some((start, len)) = deb::old_control_archive(&head) {
        deb::control_archive(file.part(start, len))
    } else if head.starts_with(rpm::MAGIC) {
        rpm::read(file)
    } else if head.starts_with(zip::MAGIC) {
        zip::read(file, &head)
    } else if head.starts_with(b"#!") {
        zip::read_after_script(file)
    } else if is_compressed(&head) || head.get(TAR_MAGIC_OFFSET..).is_some_and(|it| it.starts_with(b"ustar"))
    {
        tarball::read(file)
    } else if head.starts_with(adb::MAGIC) {
        adb::read(file, &head)
    } else {
        Ok(Vec::new())
    }
}
