//! Directories, both as one artifact and as a set of files.

use std::fs::{self, Permissions};
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::os::unix::net::UnixListener;
use std::path::Path;

use quorate_notary::{Authentication, Error, Outcome, Requirements, SourceError};

use crate::support::Fixture;

type Change = fn(&Path);

fn write(path: &Path, contents: &str) {
    fs::write(path, contents).unwrap();
}

fn set_mode(path: &Path, mode: u32) {
    fs::set_permissions(path, Permissions::from_mode(mode)).unwrap();
}

fn replace_with_link(path: &Path, target: &str) {
    fs::remove_file(path).unwrap();
    symlink(target, path).unwrap();
}

fn replace_with_socket(path: &Path) {
    fs::remove_file(path).unwrap();
    UnixListener::bind(path).unwrap();
}

/// Creates a release with an executable, a library, and links to the library and to its directory.
fn create(fixture: &Fixture, name: &str) {
    fixture.write(&format!("{name}/app"), "1");
    fixture.write(&format!("{name}/lib/z.1"), "2");
    let root = fixture.path(name);
    set_mode(&root.join("app"), 0o755);
    symlink("z.1", root.join("lib/z")).unwrap();
    symlink("lib", root.join("lib64")).unwrap();
}

/// Authenticates a changed copy of the release.
async fn check_copy(fixture: &Fixture, scheme: &str, change: Change) -> Result<Authentication, Error> {
    create(fixture, "copy");
    change(&fixture.path("copy"));
    let artifacts = fixture.hash_without(&format!("{scheme}copy"), &["*.log".to_owned()]).await;
    fs::remove_dir_all(fixture.path("copy")).unwrap();
    fixture.notary.authenticate(&artifacts?, &Requirements::default()).await
}

#[tokio::test]
async fn a_directory_is_its_paths_bytes_and_links() {
    let fixture = Fixture::new().await;
    create(&fixture, "release");
    fixture.notarize("dir://release").await;
    let changes: [(Outcome, Change); 8] = [
        (Outcome::Passed, |root| fs::create_dir(root.join("empty")).unwrap()),
        (Outcome::Passed, |root| set_mode(&root.join("lib/z.1"), 0o600)),
        (Outcome::Passed, |root| write(&root.join("x.log"), "")),
        (Outcome::Unknown, |root| fs::remove_file(root.join("lib/z.1")).unwrap()),
        (Outcome::Unknown, |root| write(&root.join("new"), "")),
        (Outcome::Unknown, |root| write(&root.join("lib/z.1"), "3")),
        (Outcome::Unknown, |root| set_mode(&root.join("app"), 0o644)),
        (Outcome::Unknown, |root| replace_with_link(&root.join("lib64"), "app")),
    ];
    for (number, (outcome, change)) in changes.into_iter().enumerate() {
        assert_eq!(check_copy(&fixture, "dir://", change).await.unwrap().outcome(), outcome, "{number}");
    }
    let special = check_copy(&fixture, "dir://", |root| replace_with_socket(&root.join("app"))).await;
    assert!(matches!(special, Err(Error::Source(SourceError::SpecialFileInDirectory(_)))), "{special:?}");
}

#[tokio::test]
async fn the_files_of_a_directory_fail_if_an_entry_was_not_checked() {
    let fixture = Fixture::new().await;
    create(&fixture, "release");
    fixture.write("other", "3");
    fixture.notarize("release").await;
    let unchanged = check_copy(&fixture, "", |_| ()).await.unwrap();
    assert!(unchanged.passed() && unchanged.unchecked.is_empty(), "{unchanged:?}");
    let changes: [Change; 4] = [
        |root| replace_with_link(&root.join("app"), "../other"),
        |root| replace_with_socket(&root.join("app")),
        |root| replace_with_link(&root.join("lib64"), ".."),
        |root| {
            write(&root.join("x.log"), "3");
            replace_with_link(&root.join("app"), "x.log");
        },
    ];
    for (number, change) in changes.into_iter().enumerate() {
        let result = check_copy(&fixture, "", change).await.unwrap();
        assert_eq!((result.outcome(), result.unchecked.len()), (Outcome::Unknown, 1), "{number}");
    }
}
