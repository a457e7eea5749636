//! A package file is also the package that its metadata names, and that identity can only withdraw trust.

use std::process::Command;

use quorate_notary::Verdict::{Trusted, Unknown, Untrusted};
use quorate_notary::{Error, SourceError};
use rawzip::ZipArchiveWriter;

use crate::support::Fixture;

/// Writes a deb of the source package `squash` with `tar` and `ar`, which every machine with a linker has.
fn write_deb(f: &Fixture, file: &str, name: &str) {
    f.write("parts/control", &format!("Package: {name}\nSource: squash\nVersion: 5.6-1\nX-File: {file}\n"));
    f.write("parts/debian-binary", "2.0\n");
    let run =
        |command: &mut Command| assert!(command.current_dir(f.path("parts")).status().unwrap().success());
    run(Command::new("tar").args(["-czf", "control.tar.gz", "./control"]));
    std::fs::create_dir_all(f.path(file).parent().unwrap()).unwrap();
    run(Command::new("ar").arg("rcS").arg(f.path(file)).args(["debian-binary", "control.tar.gz"]));
}

async fn fixture() -> Fixture {
    let f = Fixture::new().await;
    for (file, name) in [("dist/lib", "libsquash5"), ("rebuilt", "libsquash5"), ("tools", "squash-tools")] {
        write_deb(&f, file, name);
    }
    f
}

#[tokio::test]
async fn an_untrust_of_the_package_or_its_source_fails_the_file_whether_or_not_it_is_present() {
    for (untrusted, sibling) in [
        ("pkg:deb/debian/libsquash5@5.6-1", Trusted),
        ("pkg:deb/debian/libsquash5@<6", Trusted),
        ("pkg:deb/debian/squash@5.6-1", Untrusted),
    ] {
        let f = fixture().await;
        f.notarize("dist/lib dir://dist tools").await;
        f.untrust("pkg:deb/debian/libsquash5@<5 pkg:rpm/fedora/libsquash5@5.6-1").await;
        let absent = format!("hash:{} hash:{}", f.key("dist/lib").await, f.key("dir://dist").await);
        for names in ["dist/lib dir://dist", &absent] {
            assert_eq!(f.verdicts(names).await, [Trusted; 2]);
        }
        f.untrust(untrusted).await;
        for names in ["dist/lib dir://dist", &absent] {
            assert_eq!(f.verdicts(names).await, [Untrusted; 2], "{untrusted}");
        }
        assert_eq!(f.verdicts("rebuilt tools").await, [Untrusted, sibling], "{untrusted}");
    }
}

#[tokio::test]
async fn a_file_that_was_recorded_without_its_package_is_read_again() {
    let f = fixture().await;
    let absent = format!("hash:{} hash:{}", f.key("dist/lib").await, f.key("dir://dist").await);
    f.notarize(&absent).await;
    f.untrust("pkg:deb/debian/squash@5.6-1").await;
    assert_eq!(f.verdicts(&absent).await, [Trusted; 2]);
    assert_eq!(f.verdicts("dist/lib dir://dist").await, [Untrusted; 2]);
}

#[tokio::test]
async fn the_name_in_a_file_neither_confers_trust_nor_spreads_an_untrust() {
    let urls = "pkg:deb/libsquash5@5.6-1 pkg:deb/squash@5.6-1";
    for untrusted in ["dist/lib", "dir://dist"] {
        let f = fixture().await;
        f.notarize("dist/lib dir://dist").await;
        assert_eq!(f.verdicts(&format!("rebuilt {urls}")).await, [Unknown; 3]);
        f.notarize(urls).await;
        assert_eq!(f.verdicts("rebuilt").await, [Unknown]);
        f.notarize("rebuilt tools").await;
        f.untrust(untrusted).await;
        assert_eq!(f.verdicts(untrusted).await, [Untrusted]);
        assert_eq!(f.verdicts(&format!("rebuilt tools {urls}")).await, [Trusted; 4], "{untrusted}");
    }
}

#[tokio::test]
async fn every_package_of_a_large_shaded_jar_is_stored() {
    let f = Fixture::new().await;
    let mut jar = ZipArchiveWriter::new(std::fs::File::create(f.path("all.jar")).unwrap());
    for number in 100..400 {
        let path = format!("META-INF/maven/org.x/part{number}/pom.properties");
        let (mut entry, config) = jar.new_file(path.as_str()).start().unwrap();
        let mut writer = config.wrap(&mut entry);
        std::io::Write::write_all(&mut writer, b"version=1.0\n").unwrap();
        let (_, descriptor) = writer.finish().unwrap();
        entry.finish(descriptor).unwrap();
    }
    jar.finish().unwrap();
    f.notarize("all.jar").await;
    f.untrust("pkg:maven/org.x/part100@1.0").await;
    assert_eq!(f.verdicts(&format!("hash:{}", f.key("all.jar").await)).await, [Untrusted]);
}

#[tokio::test]
async fn a_damaged_package_is_an_error_that_gives_its_digest() {
    let f = fixture().await;
    let bytes = std::fs::read(f.path("dist/lib")).unwrap();
    let truncated = &bytes[..bytes.len() - 30];
    std::fs::write(f.path("dist/lib"), truncated).unwrap();
    for name in ["dist/lib", "dist", "dir://dist"] {
        let result = f.hash_without(name, &[]).await;
        let Err(Error::Source(SourceError::UnreadablePackage { path, sha256, .. })) = result else {
            panic!("{name}: {result:?}");
        };
        assert_eq!((path, sha256), (f.path("dist/lib"), quorate_core::hash::sha256(&[truncated])));
    }
}
