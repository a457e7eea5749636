//! What `authenticate --save-verdict` and `verify --verdict` share: the gate policy, the output and the exit code.

use std::path::Path;

use quorate_gate::offline::{ProvenVerdict, WrittenPolicy};

use crate::args::Global;
use crate::error::{CliError, Exit};
use crate::gate::{check_settings, exit_of, text_of};
use crate::output::{text, time};

/// The policy in a file, or else the default one.
pub(crate) fn policy(global: &Global, file: Option<&Path>) -> Result<WrittenPolicy, CliError> {
    let written = match file {
        Some(file) => WrittenPolicy::read(file)?,
        None => global.max_age.into_iter().fold(WrittenPolicy::default(), WrittenPolicy::with_max_age),
    };
    check_settings(global, written.policy())?;
    Ok(written)
}

pub(crate) fn show(global: &Global, verdict: &ProvenVerdict, is_detailed: bool) -> Result<Exit, CliError> {
    let shown = global.output().result("verdict", verdict, |ProvenVerdict { held_at, summary, .. }| {
        let mut lines = format!("{}proven as of {}\n", text_of(summary), time::rfc3339_secs(*held_at));
        for checkpoint in &summary.checkpoints {
            lines.push_str(&format!("  {} at size {}\n", text::line(&checkpoint.origin), checkpoint.size));
        }
        lines
    });
    match shown {
        // That error has exit code 0, and a closed pipe must not let an artifact pass.
        Ok(_) | Err(CliError::ReaderGone) => Ok(exit_of(&verdict.summary, is_detailed)),
        Err(error) => Err(error),
    }
}
