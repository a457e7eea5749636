//! `verify_export DIR POLICY` verifies an export (`quorate backup export`) offline.
//!
//! The checks are in `archive/verify-export`, which uses no other part of this project than `quorate-core`.

use std::{fs, path::Path, process::ExitCode};

use quorate_verify_export::verify_export;

/// The root of an empty file system has this directory.
fn is_not_of_the_disk(file: fs::DirEntry) -> bool {
    file.file_name() != "lost+found"
}

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [dir, policy] = arguments.as_slice() else {
        eprintln!("usage: verify_export DIR POLICY");
        return ExitCode::from(2);
    };
    let has_files =
        fs::read_dir(dir).is_ok_and(|mut files| files.any(|file| file.is_ok_and(is_not_of_the_disk)));
    if let Some((missing, _)) =
        [(dir, has_files), (policy, Path::new(policy).exists())].iter().find(|(_, is_there)| !is_there)
    {
        eprintln!("{missing} is empty or does not exist");
        return ExitCode::FAILURE;
    }
    let print = |name: &str, leaves| println!("verified: {name}, {leaves} leaves");
    match verify_export(Path::new(dir), Path::new(policy), print) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("not verified: {error}");
            ExitCode::from(10)
        }
    }
}
