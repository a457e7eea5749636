//! The rules of reloading and backoff.
#![cfg(test)]

use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use quorate_base::service::{Backoff, Reloading};
use quorate_base::time::clock::Deadline;

/// Follows a file that holds a number. The value is 0 until the file is usable.
fn number_in(path: &Path) -> Reloading<u32> {
    let load = |[path]: &[PathBuf; 1]| fs::read_to_string(path).unwrap().parse::<u32>();
    Reloading::new(0, [path.to_owned()], load)
}

fn no_problem(problem: &str) {
    panic!("{problem}");
}

fn make_pipe(path: &Path) {
    assert!(Command::new("mkfifo").arg(path).status().unwrap().success());
}

#[test]
fn the_value_changes_only_with_the_contents() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("number");
    fs::write(&path, "1").unwrap();
    let number = number_in(&path);
    let first = number.value();
    assert_eq!(*first, 1);
    fs::write(&path, "1").unwrap();
    assert!(Arc::ptr_eq(&first, &number.reload(no_problem)));

    fs::write(&path, "2").unwrap();
    let deadline = Deadline::after(Duration::from_secs(30));
    while *number.current(no_problem) != 2 {
        assert!(deadline.remaining().is_some(), "the change was not noticed");
        std::thread::sleep(Duration::from_millis(20));
    }
}

#[test]
fn an_unusable_file_keeps_the_value_and_is_reported_once() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("number");
    fs::write(&path, "1").unwrap();
    let number = number_in(&path);
    let problems = || {
        let mut problems = Vec::new();
        for _ in 0..3 {
            assert_eq!(*number.reload(|problem| problems.push(problem.to_owned())), 1);
        }
        problems
    };
    let invalid = [format!("{}: invalid digit found in string", path.display())];
    for _ in 0..2 {
        fs::write(&path, "x").unwrap();
        assert_eq!(problems(), invalid);
        fs::write(&path, "1").unwrap();
        assert!(problems().is_empty());
    }
    fs::remove_file(&path).unwrap();
    assert_eq!(problems().len(), 1);
    make_pipe(&path);
    assert_eq!(problems(), [format!("cannot read {}: it is not a regular file", path.display())]);
}

#[test]
fn a_pipe_is_never_read_again() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("pipe");
    make_pipe(&path);
    assert_eq!(*number_in(&path).reload(no_problem), 0);
}

/// Kubernetes updates a mounted Secret by replacing a link to its directory.
#[test]
fn a_replaced_link_is_followed() {
    let directory = tempfile::tempdir().unwrap();
    let at = |name: &str| directory.path().join(name);
    let publish = |version: &str| {
        fs::create_dir(at(version)).unwrap();
        fs::write(at(version).join("number"), version).unwrap();
        symlink(version, at("next")).unwrap();
        fs::rename(at("next"), at("data")).unwrap();
    };
    publish("1");
    let number = number_in(&at("data/number"));
    publish("2");
    assert_eq!(*number.reload(no_problem), 2);
}

#[test]
fn paths_do_not_depend_on_the_working_directory() {
    let load = |[path]: &[PathBuf; 1]| Ok::<_, String>(path.is_absolute());
    assert!(*Reloading::new(false, [PathBuf::from("Cargo.toml")], load).value());
}

#[test]
fn delays_double_up_to_the_limit_and_start_again() {
    let mut backoff = Backoff::new(Duration::from_secs(1), Duration::from_secs(5));
    assert_eq!([(); 5].map(|()| backoff.next_delay().as_secs()), [1, 2, 4, 5, 5]);
    backoff.reset();
    assert_eq!(backoff.next_delay().as_secs(), 1);
}
