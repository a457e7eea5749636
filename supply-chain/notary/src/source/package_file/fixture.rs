//! Builds small packages of each format, for the tests and as seeds for the fuzzer.

use std::io::Write as _;

use flate2::Compression;
use flate2::write::{DeflateEncoder, GzEncoder};
use rawzip::{CompressionMethod, ZipArchiveWriter};

const IN_MEMORY: &str = "writing to memory succeeds";
pub(super) const CONTROL: &str =
    "Package: libx1\nSource: x (1:2.0-1)\nVersion: 1:2.0-1+b1\nDescription: x\n Version: 9\n";
pub(super) const PKG_INFO: &str =
    "Metadata-Version: 2.1\r\nName: Zope.X\r\nVersion: 1.0\r\n\r\nName: other\r\n";
pub(super) const PACKAGE_JSON: &str = r#"{"author": {"name": "a"}, "name": "@s/x", "version": "1.0.0"}"#;
pub(super) const CARGO_TOML: &str =
    "[package]\nname = \"x-sys\"\nversion = \"1.0.0+z\"\n[lib]\nname = \"x\"\n";
pub(super) const POM: &str = "META-INF/maven/org.x/core/pom.properties";

pub(super) fn tar(files: &[(&str, &str)]) -> Vec<u8> {
    let mut archive = tar::Builder::new(Vec::new());
    for (path, text) in files {
        let mut header = tar::Header::new_gnu();
        header.set_size(text.len() as u64);
        archive.append_data(&mut header, path, text.as_bytes()).expect(IN_MEMORY);
    }
    archive.into_inner().expect(IN_MEMORY)
}

pub(super) fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    encoder.write_all(bytes).and_then(|()| encoder.finish()).expect(IN_MEMORY)
}

pub(super) fn tgz(files: &[(&str, &str)]) -> Vec<u8> {
    gzip(&tar(files))
}

pub(super) fn zip(files: &[(&str, &str)]) -> Vec<u8> {
    let mut bytes = Vec::new();
    let mut archive = ZipArchiveWriter::new(&mut bytes);
    for (path, text) in files {
        let file = archive.new_file(*path).compression_method(CompressionMethod::DEFLATE);
        let (mut entry, config) = file.start().expect(IN_MEMORY);
        let mut writer = config.wrap(DeflateEncoder::new(&mut entry, Compression::none()));
        writer.write_all(text.as_bytes()).expect(IN_MEMORY);
        let (encoder, descriptor) = writer.finish().expect(IN_MEMORY);
        encoder.finish().expect(IN_MEMORY);
        entry.finish(descriptor).expect(IN_MEMORY);
    }
    archive.finish().expect(IN_MEMORY);
    bytes
}

pub(super) fn ar(members: &[(&str, &[u8])]) -> Vec<u8> {
    let mut bytes = b"!<arch>\n".to_vec();
    for (name, contents) in members {
        bytes.extend(format!("{name:<48}{:<10}`\n", contents.len()).bytes());
        bytes.extend(*contents);
        bytes.resize(bytes.len().next_multiple_of(2), b'\n');
    }
    bytes
}

pub(super) fn deb(control_archive: &[u8]) -> Vec<u8> {
    ar(&[("debian-binary/", b"2.0\n"), ("_odd", b"x"), ("control.tar.gz", control_archive)])
}

/// An RPM file with these tags and values, and without a payload.
pub(super) fn rpm(tags: &[(u32, &[u8])]) -> Vec<u8> {
    let header = |tags: &[(u32, &[u8])]| {
        let (mut index, mut data) = (Vec::new(), Vec::new());
        let word = |number: usize| u32::try_from(number).expect("a fixture is small");
        for (tag, value) in tags {
            index.extend([*tag, 6, word(data.len()), 1]);
            data.extend(*value);
        }
        let words = [0x8ead_e801, 0, word(tags.len()), word(data.len())].into_iter().chain(index);
        words.flat_map(u32::to_be_bytes).chain(data).collect::<Vec<u8>>()
    };
    [b"\xed\xab\xee\xdb".to_vec(), vec![0; 92], header(&[(1000, b"odd")]), vec![0; 5], header(tags)].concat()
}

/// A package of apk-tools 3 without compression: `libx 2-r1` from `x`.
fn adb() -> Vec<u8> {
    let words = |words: &[u32]| words.iter().flat_map(|word| word.to_le_bytes()).collect::<Vec<u8>>();
    let info = words(&[8, 0x8000_0008, 0x8000_000d, 0, 0, 0, 0, 0x8000_0012]);
    let strings = b"\x04libx\x042-r1\x01x".to_vec();
    [b"ADB.pckg".to_vec(), words(&[64, 0, 0xe000_0034]), strings, info, words(&[2, 0xe000_0014])].concat()
}

/// A file of each format, and the URLs of its packages.
pub(super) fn samples() -> Vec<(Vec<u8>, &'static str)> {
    let control = [("./md5sums", ""), ("./control", CONTROL)];
    let old_deb = [format!("0.939000\n{}\n", tgz(&control).len()).into_bytes(), tgz(&control)].concat();
    let tags: [(u32, &[u8]); 5] = [
        (1003, &[0, 0, 0, 3]),
        (1000, b"X-libs\0"),
        (1001, b"2\0"),
        (1002, b"1.el9\0"),
        (1044, b"X-2-1.el9.src.rpm\0"),
    ];
    // Each part of an apk is a gzip stream, and only the last has the end of a tar archive.
    let part = |path, text| gzip(&tar(&[(path, text)])[..1024]);
    let pkginfo = "# pkgname = y\npkgname = libx\npkgver = 2-r1\norigin = x\n";
    let apk = [part(".SIGN.RSA.k.pub", "s"), part(".PKGINFO", pkginfo), tgz(&[("usr/x", "")])].concat();
    let mut deflated = DeflateEncoder::new(b"ADBd".to_vec(), Compression::fast());
    let deflated = deflated.write_all(&adb()).and_then(|()| deflated.finish()).expect(IN_MEMORY);
    let shaded = "META-INF/maven/org.y/y/pom.properties";
    let jar = zip(&[
        (POM, "#x\r\nversion=1.0\r\ngroupId=org.x\r\nartifactId=core\r\n"),
        (shaded, "version : 2\\:1"),
    ]);
    let (debs, apks) = ("deb/libx1@1:2.0-1+b1 deb/x@1:2.0-1", "apk/libx@2-r1 apk/x@2-r1");
    let (python, jars) = ("pypi/zope-x@1.0", "maven/org.x/core@1.0 maven/org.y/y@2:1");
    vec![
        (deb(&tgz(&control)), debs),
        (deb(&tar(&control)), debs),
        (old_deb, debs),
        (rpm(&tags), "rpm/X-libs@3:2-1.el9 rpm/X@2-1.el9"),
        (rpm(&tags[1..4]), "rpm/X-libs@2-1.el9"),
        (apk, apks),
        (tar(&[(".PKGINFO", pkginfo)]), apks),
        (adb(), apks),
        (deflated, apks),
        (
            zip(&[("x/_vendor/y-2.dist-info/METADATA", "?"), ("zope_x-1.0.dist-info/METADATA", PKG_INFO)]),
            python,
        ),
        (zip(&[("zope.x-1.0/PKG-INFO", PKG_INFO)]), python),
        (tar(&[("zope_x-1.0/package.json", PACKAGE_JSON), ("zope_x-1.0/PKG-INFO", PKG_INFO)]), python),
        (tgz(&[("package/a/package.json", "?"), ("package/package.json", PACKAGE_JSON)]), "npm/%40s/x@1.0.0"),
        (tar(&[("._x", ""), ("./x v1/package.json", PACKAGE_JSON)]), "npm/%40s/x@1.0.0"),
        (tar(&[("x-sys-1.0.0+z/Cargo.toml", CARGO_TOML)]), "cargo/x-sys@1.0.0+z"),
        ([b"#!/bin/sh\nexec java -jar $0\n", &jar[..]].concat(), jars),
        (jar, jars),
    ]
}
