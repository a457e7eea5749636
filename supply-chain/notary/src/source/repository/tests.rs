//! Unusual and damaged metadata. `tests/scenarios` reads the output of `apt-ftparchive`, `createrepo_c` and `gpg`.

use std::fs;

use quorate_core::hash::sha256;
use quorate_verdict::Artifact;

use super::listed::{Listed, artifacts};
use super::location::Location;
use super::place::{RepositoryPlace, Signers};
use super::{apt, openpgp, release, yum};
use crate::observer::Notice;

fn without_downloads(listed: Vec<Listed>) -> Vec<Artifact> {
    artifacts(listed, |path| panic!("{path} has a SHA-256")).unwrap()
}

fn summary(packages: &[Artifact]) -> Vec<String> {
    packages.iter().map(|it| format!("{} {} {}", it.name, it.size, it.aliases[0])).collect()
}

fn paragraph() -> String {
    let digest = "AB".repeat(32);
    format!("Package: g++\nVersion: 4:12.2-3\nFilename: pool/g.deb\nSize: 7\nSHA256: {digest}\n")
}

#[test]
fn a_description_cannot_add_a_field() {
    let index = format!("{}Description: x\n SHA256: 00\n .\n\n\n{}", paragraph(), paragraph().trim_end());
    let found = without_downloads(apt::packages(&mut index.replace('\n', "\r\n").as_bytes()).unwrap());
    assert_eq!(summary(&found), ["g.deb 7 pkg:deb/g++@4:12.2-3"; 2]);
    assert_eq!(found[0].key(), "ab".repeat(32));
    let error = apt::packages(&mut paragraph().replace("SHA256", "MD5sum").as_bytes()).unwrap_err();
    assert!(error.to_string().contains("g++ 4:12.2-3 is listed without a SHA-256"), "{error}");
}

#[test]
fn an_index_must_match_its_release_file_and_a_missing_one_is_reported() {
    let suite = tempfile::tempdir().unwrap();
    let read = |paths: &[&str], notices: &mut Vec<Notice>| {
        let digest = sha256(&[paragraph().as_bytes()]);
        let lines: String = paths.iter().map(|path| format!(" {digest} 1 {path}\n")).collect();
        fs::write(suite.path().join("Release"), format!("Suite: s\nSHA256:\n{lines}")).unwrap();
        RepositoryPlace::Apt(suite.path().display().to_string())
            .read(&Signers::Unknown, notices)
            .map_err(|it| it.to_string())
    };
    fs::create_dir(suite.path().join("amd64")).unwrap();
    fs::write(suite.path().join("amd64/Packages"), paragraph()).unwrap();
    let mut notices = Vec::new();
    let found = read(&["amd64/Packages.xz", "amd64/Packages", "arm64/Packages"], &mut notices).unwrap();
    assert_eq!((found.len(), &notices), (1, &vec![Notice::MissingIndex("arm64".into())]));
    assert!(read(&["arm64/Packages"], &mut notices).unwrap_err().contains("no Packages index"));
    assert!(read(&["../Packages"], &mut notices).unwrap_err().contains("leads out"));
    fs::write(suite.path().join("amd64/Packages"), paragraph().replace("AB", "CD")).unwrap();
    assert!(read(&["amd64/Packages"], &mut notices).unwrap_err().contains("SHA-256 is not"));
}

#[test]
fn signed_or_remote_metadata_needs_a_keyring() {
    let root = tempfile::tempdir().unwrap();
    let part = root.path().join("dists/stable/main/binary-amd64");
    fs::create_dir_all(&part).unwrap();
    fs::create_dir(root.path().join("repodata")).unwrap();
    fs::write(part.join("Packages"), paragraph()).unwrap();
    let apt = RepositoryPlace::Apt(part.display().to_string());
    let yum = RepositoryPlace::Yum(root.path().display().to_string());
    let index = RepositoryPlace::Apt(part.join("Packages").display().to_string());
    let refusal =
        |place: &RepositoryPlace| place.read(&Signers::Unknown, &mut Vec::new()).unwrap_err().to_string();
    assert_eq!(apt.read(&Signers::Unknown, &mut Vec::new()).unwrap().len(), 1);
    for (place, signature) in [
        (&apt, "dists/stable/InRelease"),
        (&index, "dists/stable/Release.gpg"),
        (&yum, "repodata/repomd.xml.asc"),
    ] {
        fs::write(root.path().join(signature), "any signature").unwrap();
        assert!(refusal(place).ends_with("because it is signed"), "{signature}");
        assert_eq!(apt.read(&Signers::Unchecked, &mut Vec::new()).unwrap().len(), 1);
        fs::remove_file(root.path().join(signature)).unwrap();
    }
    // This is decided before any connection is made.
    let remote = RepositoryPlace::Apt("https://mirror.invalid/dists/stable".to_owned());
    assert!(refusal(&remote).ends_with("on another machine"));
}

#[test]
fn a_primary_index_must_be_complete_and_use_a_known_checksum() {
    let index = format!(
        r#"<metadata><package type="rpm"><name>xz</name><version epoch="1" ver="5.6" rel="1.el9"/>
        <checksum type="sha256">{}</checksum><size package="9"/><location href="Packages/x&amp;z.rpm"/>
        <format><name>other</name></format></package></metadata>"#,
        "ab".repeat(32)
    );
    let found = without_downloads(yum::packages(&mut index.as_bytes()).unwrap());
    assert_eq!(summary(&found), ["x&z.rpm 9 pkg:rpm/xz@1:5.6-1.el9"]);
    yum::packages(&mut index.replace("</metadata>", "").as_bytes()).unwrap_err();
    yum::packages(&mut index.replace("sha256", "sha3").as_bytes()).unwrap_err();
}

#[test]
fn a_filename_is_relative_to_the_root_of_the_archive() {
    for (directory, path, expected) in [
        ("https://h/debian/dists/stable/", "pool/a.deb", "https://h/debian/pool/a.deb"),
        ("https://h/dists/stable/main/binary-all", "pool/a.deb", "https://h/pool/a.deb"),
        ("https://h/flat", "./a.deb", "https://h/flat/a.deb"),
        ("/srv/flat/x/amd64", "x/amd64/a.deb", "/srv/flat/x/amd64/a.deb"),
        ("/srv/flat/", "pool/a.deb", "/srv/flat/pool/a.deb"),
    ] {
        assert_eq!(apt::locate(&Location::parse(directory), path).unwrap().shown(), expected);
    }
    for path in ["../a.deb", "/a.deb", ""] {
        apt::locate(&Location::parse("/srv/flat"), path).unwrap_err();
    }
}

#[test]
fn valid_until_is_read_as_archives_write_it() {
    let end = 1_799_053_200;
    for date in
        ["Mon, 04 Jan 2027 09:00:00 UTC", "Mon, 4 Jan 2027  9:00:00 GMT", "04 Jan 2027 10:00:00 +0100"]
    {
        let text = format!("Suite: s\r\nvalid-until: {date}\r\n");
        release::check_expiry(&text, end).unwrap();
        assert!(release::check_expiry(&text, end + 1).unwrap_err().contains("expired"), "{date}");
    }
    assert!(release::check_expiry("Valid-Until: soon", 0).unwrap_err().contains("not a date"));
}

#[test]
fn a_signature_file_holds_nothing_but_complete_signatures() {
    let long = [&[0xc2, 192, 8][..], &[0; 200]].concat();
    let packets = [&[0x88, 1, 7][..], &[0x89, 0, 1, 7], &[0xc2, 1, 7], &[0xc2, 255, 0, 0, 0, 1, 7], &long];
    assert_eq!(openpgp::signatures(&packets.concat()).unwrap(), packets);
    let literal_data = [0xcb, 1, 7];
    for rest in [&literal_data[..], &[0x88, 2, 7], &[0x8b, 7], &[0xc2, 224, 7], &packets[0].repeat(16)] {
        openpgp::signatures(&[packets[0], rest].concat()).unwrap_err();
    }
    openpgp::signatures(b"").unwrap_err();
}

#[test]
fn a_release_file_counts_only_for_its_own_suite() {
    for (fields, requested, is_accepted) in [
        ("Suite: stable\nCodename: bookworm", "stable", true),
        ("Suite: stable\nCodename: bookworm", "bookworm", true),
        ("Suite: oldstable\nCodename: buster", "buster/updates", true),
        ("Suite: unstable\nCodename: sid", "stable", false),
        ("Suite: noble-proposed\nCodename: noble", "noble", false),
        ("Suite: noble\nCodename: noble", "noble-security", false),
        ("Codename: sid", "stable", false),
        ("Origin: ours", "stable", true),
    ] {
        assert_eq!(release::check_suite(fields, requested).is_ok(), is_accepted, "{fields}");
    }
}
