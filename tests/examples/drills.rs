//! The twelve tasks of an operator: `drills [NAME…]` does those with these names, or all of them (see
//! [`quorate_tests::drills`]). The last line says how many statements of the product were compared with the truth.
//!
//! `make long NAME=drills` runs it. It takes the binary of `QUORATE_BIN`, or the one beside it, and leaves nothing behind.

use std::process::ExitCode;

use quorate_tests::drills::{NAMES, run};

#[tokio::main(worker_threads = 2)]
async fn main() -> ExitCode {
    let mut wanted = Vec::new();
    for name in std::env::args().skip(1) {
        let Some(known) = NAMES.iter().find(|known| **known == name) else {
            eprintln!("{name} is no task; there are: {}", NAMES.join(", "));
            return ExitCode::from(2);
        };
        wanted.push(*known);
    }
    let tally = run(if wanted.is_empty() { &NAMES } else { &wanted }).await;
    tally.untrue.iter().for_each(|untrue| println!("UNTRUE {untrue}"));
    println!(
        "{} statements were compared with the truth; {} were untrue",
        tally.compared,
        tally.untrue.len()
    );
    if tally.untrue.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}
