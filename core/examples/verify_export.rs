//! `verify_export DIR POLICY` verifies an export (`quorate backup export`) offline.
//!
//! The checks are in `archive/verify-export`, which uses no other part of this project than `quorate-core`.

use std::{path::Path, process::ExitCode};

use quorate_verify_export::verify_export;

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [dir, policy] = arguments.as_slice() else {
        eprintln!("usage: verify_export DIR POLICY");
        return ExitCode::from(2);
    };
    let print = |name: &str, leaves| println!("verified: {name}, {leaves} leaves");
    match verify_export(Path::new(dir), Path::new(policy), print) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("not verified: {error}");
            ExitCode::from(10)
        }
    }
}
