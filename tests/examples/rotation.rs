//! Shows that rotating ledgers keeps disk use and memory flat, and fails if they grow (see [`quorate_tests::rotation`]).
//!
//! `make long NAME=rotation` runs twelve rotations of 100,000 entries. It takes the binary of `QUORATE_BIN`, or the one beside it.

use std::process::ExitCode;

use quorate_tests::{
    process,
    rotation::{Plan, rotate},
};

const USAGE: &str = "usage: rotation [--rotations N (at least 4)] [--entries N] [--value-bytes N] [--keep]";

fn arguments() -> Option<Plan> {
    let mut plan = Plan { rotations: 12, entries: 100_000, value_bytes: 512, keep: false };
    let mut arguments = std::env::args().skip(1);
    while let Some(name) = arguments.next() {
        let mut number = || arguments.next()?.parse().ok().filter(|number| *number > 0);
        match name.as_str() {
            "--rotations" => plan.rotations = number().filter(|rotations| *rotations >= 4)?,
            "--entries" => plan.entries = number()?,
            "--value-bytes" => plan.value_bytes = number()?,
            "--keep" => plan.keep = true,
            _ => return None,
        }
    }
    Some(plan)
}

#[tokio::main(worker_threads = 2)]
async fn main() -> ExitCode {
    let Some(plan) = arguments() else {
        eprintln!("{USAGE}");
        return ExitCode::from(2);
    };
    match process::scenario(rotate(plan)).await {
        Ok(grown) if grown.is_empty() => {
            println!("disk use and memory are flat");
            ExitCode::SUCCESS
        }
        Ok(grown) => {
            eprintln!("{}", grown.join("\n"));
            ExitCode::FAILURE
        }
        Err(code) => code,
    }
}
