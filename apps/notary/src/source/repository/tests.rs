//! Unusual and damaged metadata. `tests/gateway` reads the output of `apt-ftparchive` and `createrepo_c`.

use std::fs;

use quorate_core::hash::sha256;

use super::place::RepositoryPlace;
use super::{apt, yum};
use crate::artifact::Artifact;
use crate::observer::Notice;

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
    let found = apt::packages(&mut index.replace('\n', "\r\n").as_bytes()).unwrap();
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
        RepositoryPlace::Apt(suite.path().display().to_string()).read(notices).map_err(|it| it.to_string())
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
fn a_primary_index_must_be_complete_and_use_sha256() {
    let index = format!(
        r#"<metadata><package type="rpm"><name>xz</name><version epoch="1" ver="5.6" rel="1.el9"/>
        <checksum type="sha256">{}</checksum><size package="9"/><location href="Packages/x&amp;z.rpm"/>
        <format><name>other</name></format></package></metadata>"#,
        "ab".repeat(32)
    );
    let found = yum::packages(&mut index.as_bytes()).unwrap();
    assert_eq!(summary(&found), ["x&z.rpm 9 pkg:rpm/xz@1:5.6-1.el9"]);
    yum::packages(&mut index.replace("</metadata>", "").as_bytes()).unwrap_err();
    yum::packages(&mut index.replace("sha256", "sha3").as_bytes()).unwrap_err();
}
