//! Packages of each format, files that only resemble them, damage, and the limits.

use std::cell::Cell;
use std::io;
use std::path::Path;

use quorate_verdict::Package;
use rawzip::ReaderAt;

use super::detect::packages;
use super::fixture::{
    CARGO_TOML, CONTROL, PACKAGE_JSON, PKG_INFO, POM, ar, deb, gzip, rpm, samples, tar, tgz, zip,
};
use super::tarball::SEARCH_BYTES;
use super::zip::MAX_METADATA_FILES;

fn read_as(name: &str, bytes: &[u8]) -> Result<String, String> {
    let found = packages(Path::new(name), &bytes, bytes.len() as u64).map_err(|error| error.to_string())?;
    Ok(found.iter().map(|package| package.to_string().replace("pkg:", "")).collect::<Vec<_>>().join(" "))
}

fn read(bytes: &[u8]) -> Result<String, String> {
    read_as("renamed.txt", bytes)
}

fn half(bytes: &[u8]) -> Vec<u8> {
    bytes[..bytes.len() / 2].to_vec()
}

/// A file of `head`, `zeros` zero bytes and `tail`, which counts what is read of it.
struct Counted {
    head: Vec<u8>,
    zeros: usize,
    tail: Vec<u8>,
    read: Cell<usize>,
}

impl ReaderAt for Counted {
    fn read_at(&self, into: &mut [u8], offset: u64) -> io::Result<usize> {
        let tail = (self.head.len() + self.zeros) as u64;
        let read = if offset < self.head.len() as u64 {
            self.head.read_at(into, offset)?
        } else if offset < tail {
            let len = into.len().min(usize::try_from(tail - offset).unwrap());
            into[..len].copy_from_slice(&vec![0; len]);
            len
        } else {
            self.tail.read_at(into, offset - tail)?
        };
        self.read.set(self.read.get() + read);
        Ok(read)
    }
}

/// The number of packages, and the bytes that were read to find them.
fn cost(head: Vec<u8>, zeros: u64, tail: Vec<u8>) -> (Result<usize, String>, usize) {
    let len = (head.len() + tail.len()) as u64 + zeros;
    let file = Counted { head, zeros: zeros.try_into().unwrap(), tail, read: Cell::new(0) };
    let found = packages(Path::new("file"), &file, len);
    (found.map(|found| found.len()).map_err(|error| error.to_string()), file.read.get())
}

fn tar_header(path: &str, kind: tar::EntryType, size: u64) -> Vec<u8> {
    let mut header = tar::Header::new_gnu();
    header.set_path(path).unwrap();
    header.set_entry_type(kind);
    header.set_size(size);
    header.set_cksum();
    header.as_bytes().to_vec()
}

#[test]
fn each_format_is_recognised_under_any_name() {
    for (bytes, urls) in samples() {
        assert_eq!(read(&bytes).as_deref(), Ok(urls));
        assert_eq!(read_as("a.whl", &bytes).as_deref(), Ok(urls));
    }
}

#[test]
fn metadata_is_read_as_leniently_as_its_package_manager_reads_it() {
    let npm = |json: &str| tgz(&[("package/package.json", json)]);
    let rust = PKG_INFO.replace("Zope.X", "x-sys");
    let later = "\npackage : b\nVERSION:\n\t2\n";
    for (bytes, urls) in [
        (
            npm(
                "\u{feff}{\"name\":\"a\",\"name\":\"b\",\"version\":\"1\",\"x\":\"\\ud83d\",\"private\":true}",
            ),
            "npm/b@1",
        ),
        (deb(&tgz(&[("control", CONTROL), ("control", later), ("DEBIAN/control", CONTROL)])), "deb/b@2"),
        (
            rpm(&[
                (1003, &[0; 4]),
                (1000, b"a\0"),
                (1001, b"1\0"),
                (1002, b"2\0"),
                (1044, b"a-1-2.src.rpm\0"),
            ]),
            "rpm/a@1-2",
        ),
        (tgz(&[("package/a", ""), ("b/c", ""), ("package/package.json", PACKAGE_JSON)]), "npm/%40s/x@1.0.0"),
        (
            tgz(&[("x-sys-1.0.0+z/Cargo.toml", CARGO_TOML), ("x-sys-1.0.0+z/PKG-INFO", &rust)]),
            "pypi/x-sys@1.0 cargo/x-sys@1.0.0+z",
        ),
    ] {
        assert_eq!(read(&bytes).as_deref(), Ok(urls));
    }
}

#[test]
fn files_that_only_resemble_packages_are_ordinary() {
    let texts = [
        "",
        "0.93\n12\n0.95\n",
        "#!/bin/sh\n",
        "ADB",
        "ADBd is a daemon",
        "ADB.indx",
        "PK\x03\x04",
        "!<arch>\n",
    ];
    let archives = [
        ar(&[("a.o/", b"x"), ("control.tar", &tar(&[("control", CONTROL)]))]),
        gzip(b"a log"),
        half(&tgz(&[("app-1.0/README", CONTROL)])),
        half(&zip(&[("word/document.xml", CONTROL)])),
        zip(&[("META-INF/MANIFEST.MF", ""), ("a/PKG-INFO", "notes")]),
        tgz(&[(".SIGN.RSA.k.pub", ""), ("APKINDEX", "")]),
        tgz(&[(".BUILDINFO", ""), (".PKGINFO", "pkgname = arch\npkgver = 1-1\n")]),
        tgz(&[("app/package.json", r#"{"name": "app", "version": "1.0.0", "private": true}"#)]),
        tgz(&[("app/package.json", "{{template}}"), ("app/Cargo.toml", "{{template}}")]),
        tgz(&[("package/package.json", r#"{"type": "module"}"#)]),
        tgz(&[("app/node_modules/x/package.json", PACKAGE_JSON), ("app/Cargo.toml", CARGO_TOML)]),
        tgz(&[("a-1/Cargo.toml", "[package]\nname = \"a\"\nversion.workspace = true\n")]),
        tgz(&[("etc/a", ""), ("opt/package.json", PACKAGE_JSON)]),
    ];
    for (number, bytes) in texts.map(Vec::from).into_iter().chain(archives).enumerate() {
        assert_eq!(read(&bytes).as_deref(), Ok(""), "{number}");
    }
}

#[test]
fn a_package_whose_metadata_cannot_be_read_is_an_error_that_names_the_cause() {
    let control = tgz(&[("control", CONTROL)]);
    let mut wrong_checksum = control.clone();
    wrong_checksum[control.len() - 8] ^= 1;
    let mut wheel = zip(&[("x-1.dist-info/METADATA", PKG_INFO)]);
    let name = wheel.windows(4).position(|it| it == b"Zope").unwrap();
    wheel[name] = b'N';
    let long = format!("Package: {}\nVersion: 1\n", "a".repeat(2000));
    for (bytes, cause) in [
        (deb(&half(&control)), "the control archive of the deb: "),
        (deb(&wrong_checksum), "checksum"),
        (deb(&tgz(&[("md5sums", "")])), "it has no control file"),
        (
            deb(&tgz(&[("control", "Package: a\n\nVersion: 1\n")])),
            "the control file of the deb: it states no version",
        ),
        (deb(&tgz(&[("control", &long)])), "its name has a control character or more than 1024 bytes"),
        (ar(&[("debian-binary", b"2.0\n")]), "the ar archive of the deb: it is truncated"),
        (half(&rpm(&[])), "the RPM header: it is truncated"),
        (rpm(&[(1000, b"a\0")]), "it states no version"),
        (rpm(&[(1000, b"a\0"), (1000, b"b\0")]), "the tag 1000 is repeated"),
        (rpm(&[(1000, b"a\0"), (1001, b"1")]), "truncated or too long"),
        (tgz(&[(".PKGINFO", "pkgver = 1\n")]), ".PKGINFO: it states no name"),
        (tar(&[(".SIGN.RSA.k.pub", "s"), (".PKGINFO", "")])[..1100].to_vec(), "the tar archive: "),
        (b"ADB.pckg\x10\0\0\0".to_vec(), "the metadata of the apk: it is damaged"),
        (wheel, "x-1.dist-info/METADATA: "),
        (zip(&[(POM, "groupId=org.x\n")]), "pom.properties: it states no version"),
        (half(&zip(&[(POM, "version=1\n")])), "the zip archive is damaged"),
        (tgz(&[("a-1/PKG-INFO", "Metadata-Version: 1.0\nName: a\n")]), "a-1/PKG-INFO: it states no version"),
        (tgz(&[("package/package.json", "{")]), "package/package.json: EOF"),
        (tgz(&[("package/package.json", r#"{"name": "a/", "version": "1"}"#)]), "not the name of a package"),
        (tar(&[("package/index.js", CONTROL)])[..520].to_vec(), "the tar archive: "),
        (tgz(&[("a-1/Cargo.toml", "["), ("a-1/Cargo.toml.orig", "")]), "Cargo.toml: "),
    ] {
        let result = read(&bytes);
        assert!(result.as_ref().is_err_and(|error| error.contains(cause)), "{cause}: {result:?}");
    }
    let truncated = half(&zip(&[("x.py", CONTROL), ("x-1.dist-info/METADATA", PKG_INFO)]));
    assert!(read_as("x.whl", &truncated).unwrap_err().contains("the zip archive is damaged"));
}

#[test]
fn a_truncated_package_is_never_another_package() {
    for (bytes, urls) in samples() {
        for len in (0..bytes.len()).step_by(3) {
            let found = read(&bytes[..len]).unwrap_or_default();
            // An sdist that has lost its last file is left with its `package.json`.
            let is_sdist = urls.starts_with("pypi") && found.starts_with("npm");
            assert!(found.is_empty() || found == urls || is_sdist, "{urls} at {len}: {found}");
        }
    }
}

#[test]
fn a_changed_byte_never_yields_a_url_that_is_read_back_as_another() {
    for (original, _) in samples() {
        for position in (0..original.len()).filter(|position| original[*position] != 0) {
            for byte in [b'/', b'@', 0xff] {
                let mut bytes = original.clone();
                bytes[position] = byte;
                for package in packages(Path::new("file"), &bytes, bytes.len() as u64).unwrap_or_default() {
                    assert_eq!(Package::parse(&package.qualified_url()).as_ref(), Some(&package));
                }
            }
        }
    }
}

#[test]
fn an_ordinary_file_costs_only_its_first_bytes() {
    assert_eq!(cost(b"\x7fELF".to_vec(), 1 << 40, Vec::new()), (Ok(0), 512));
    let (found, read) = cost(b"#!/bin/sh\n".to_vec(), 1 << 40, Vec::new());
    assert!(found == Ok(0) && read < 4096, "{found:?} {read}");
}

#[test]
fn only_an_archive_that_looks_like_a_package_is_searched_beyond_the_bound() {
    let search = |path, size, manifest: (&str, &str)| {
        cost(tar_header(path, tar::EntryType::Regular, size), size, tar(&[manifest]))
    };
    let sdist = ("x-1.0/PKG-INFO", PKG_INFO);
    assert_eq!(search("x-1.0/data", SEARCH_BYTES - 512, sdist).0, Ok(1));
    assert_eq!(search("x-1.0/x/__init__.py", SEARCH_BYTES, sdist).0, Ok(1));
    assert_eq!(search("package/data", SEARCH_BYTES, ("package/package.json", PACKAGE_JSON)).0, Ok(1));
    for (path, size) in [("x-1.0/data", SEARCH_BYTES), ("package/data", 1 << 40)] {
        let (found, read) = search(path, size, sdist);
        assert!(found == Ok(0) && read < 1 << 20, "{path}: {found:?} {read}");
    }
}

#[test]
fn oversized_metadata_is_refused_before_it_fills_memory() {
    let first = tar_header("package/a", tar::EntryType::Regular, 0);
    for (path, kind, cause) in [
        ("name", tar::EntryType::GNULongName, "a tar header is longer than"),
        ("pax", tar::EntryType::XHeader, "a tar header is longer than"),
        ("package/package.json", tar::EntryType::Regular, "package.json: it is longer than"),
    ] {
        let (found, read) =
            cost([first.clone(), tar_header(path, kind, 1 << 30)].concat(), 1 << 30, Vec::new());
        assert!(found.as_ref().is_err_and(|it| it.contains(cause)) && read < 8 << 20, "{found:?} {read}");
    }
    let poms = |count| read(&zip(&vec![(POM, "version=1"); count]));
    assert_eq!(poms(MAX_METADATA_FILES).as_deref(), Ok("maven/org.x/core@1"));
    assert!(poms(MAX_METADATA_FILES + 1).unwrap_err().contains("more than 4096 metadata files"));
}
