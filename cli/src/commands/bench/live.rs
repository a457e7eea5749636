//! The line that is updated once a second during a run.

use std::time::Duration;

use indicatif::{ProgressBar, ProgressStyle};
use quorate_bench::Progress;

use super::report::millis;
use crate::output::Output;
use crate::output::text::thousands;

/// Shows the line on stderr if that is a terminal. The line is cleared when the function is dropped.
pub(super) fn printer(output: Output, warm_up: Duration) -> impl FnMut(Progress) {
    let bar = if output.shows_progress() { ProgressBar::new_spinner() } else { ProgressBar::hidden() };
    if let Ok(style) = ProgressStyle::with_template("{msg}") {
        bar.set_style(style);
    }
    move |progress| bar.set_message(line(progress, warm_up))
}

fn line(progress: Progress, warm_up: Duration) -> String {
    let Progress { elapsed, operations_per_second, p99_us, errors } = progress;
    let phase = if elapsed < warm_up { "warm-up" } else { "measuring" };
    let rate = thousands(operations_per_second);
    let p99 = p99_us.map_or_else(|| "-".to_owned(), millis);
    format!("{phase:9} {:>4} s  {rate:>9} operations/s  p99 {p99:>9}  {errors} errors", elapsed.as_secs())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_line_shows_the_phase_and_the_last_second() {
        let warm_up = Duration::from_secs(2);
        let busy =
            Progress { elapsed: warm_up / 2, operations_per_second: 1_200, p99_us: Some(41_023), errors: 1 };
        assert_eq!(line(busy, warm_up), "warm-up      1 s      1,200 operations/s  p99   41.0 ms  1 errors");
        let idle = Progress { elapsed: warm_up, operations_per_second: 0, p99_us: None, errors: 0 };
        assert_eq!(line(idle, warm_up), "measuring    2 s          0 operations/s  p99         -  0 errors");
    }
}
