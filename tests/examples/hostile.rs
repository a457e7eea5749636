//! `hostile [--seconds N] [--seed N]`: hostile input against three nodes of its own (see [`quorate_tests::hostile`]).
//!
//! `make long NAME=hostile` runs it for ten minutes. It takes the binary of `QUORATE_BIN`, or the one beside it, and ends all its nodes,
//! also when it is interrupted. It fails if the honest client waited more than twice as long as usual.

use std::{process::ExitCode, time::Duration};

use quorate_tests::{
    hostile::{Plan, run},
    process,
};

const USAGE: &str = "usage: hostile [--seconds N] [--seed N]";

fn arguments() -> Result<Plan, String> {
    let mut plan = Plan { lasts: Duration::from_secs(600), seed: 1 };
    let mut arguments = std::env::args().skip(1);
    while let Some(name) = arguments.next() {
        let number = arguments.next().and_then(|value| value.parse().ok());
        let number = number.ok_or_else(|| format!("{name} needs a number; {USAGE}"))?;
        match name.as_str() {
            "--seconds" => plan.lasts = Duration::from_secs(number),
            "--seed" => plan.seed = number,
            _ => return Err(format!("{name} is not known; {USAGE}")),
        }
    }
    Ok(plan)
}

#[tokio::main(worker_threads = 2)]
async fn main() -> ExitCode {
    let plan = match arguments() {
        Ok(plan) => plan,
        Err(error) => {
            eprintln!("{error}");
            return ExitCode::from(2);
        }
    };
    println!("{} s of hostile input, seed {}", plan.lasts.as_secs(), plan.seed);
    let report = match process::scenario(run(plan)).await {
        Ok(report) => report,
        Err(code) => return code,
    };
    println!("{report}");
    if report.is_good() {
        return ExitCode::SUCCESS;
    }
    eprintln!("the honest client waited more than twice as long as usual");
    ExitCode::FAILURE
}
