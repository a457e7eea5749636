//! Explains a failure whose cause is this machine's clock.

use quorate_base::time::{clock, rfc3339_secs};
use quorate_client::{Client, Error};
use quorate_core::position::Micros;

use crate::error::CliError;

/// Clocks that differ by less are no reason for a failure.
const SUSPICIOUS_S: u64 = 10;

/// Says how far this machine's clock is off, if a write was refused because the time that it carries does not fit the cluster's.
pub(crate) async fn explain(client: &Client, error: CliError) -> CliError {
    if !error.client_alone().is_some_and(Error::is_about_clock) {
        return error;
    }
    // The leader's clock dates the blocks.
    let mut statuses = client.status().await.into_iter().filter_map(|(_, status)| status.ok());
    match statuses.find(|status| status.node_id == status.leader) {
        Some(leader) => with_difference(error, Micros::new(leader.time)),
        None => error,
    }
}

/// Replaces the node's message, which has only times that the user never gave.
fn with_difference(error: CliError, theirs: Micros) -> CliError {
    let Some(difference) = compare(clock::now().as_secs(), theirs.as_secs()) else { return error };
    let message = format!("nothing was written: {difference}");
    CliError::Explained { next: error.exit().1, error: Box::new(error), message }
}

fn compare(ours: u64, theirs: u64) -> Option<String> {
    let off = Some(ours.abs_diff(theirs)).filter(|off| *off >= SUSPICIOUS_S)?;
    let off = match off {
        0..120 => format!("{off} s"),
        120..7_200 => format!("{} min", off / 60),
        7_200..172_800 => format!("{} h", off / 3_600),
        _ => format!("{} days", off / 86_400),
    };
    let side = if ours < theirs { "behind" } else { "ahead of" };
    let [ours, theirs] = [ours, theirs].map(rfc3339_secs);
    Some(format!(
        "the clock of this machine is {off} {side} that of the cluster: it shows {ours}, the cluster's {theirs}"
    ))
}

#[cfg(test)]
mod tests {
    use quorate_client::Rejection;

    use super::*;

    #[test]
    fn a_wrong_clock_is_named_instead_of_times_that_nobody_gave() {
        let field = || "not_after".to_owned();
        let rejection = Rejection {
            reason: "too_late".into(),
            message: String::new(),
            field: field(),
            precondition: None,
        };
        let early = Error::InvalidArgument { field: field(), message: "too far ahead".into() };
        for (error, code) in [(Error::Rejected(Box::new(rejection)), 1), (early.clone(), 2)] {
            assert!(error.is_about_clock());
            let error = with_difference(error.into(), Micros::new(1_700_000_000_000_000));
            let (exit, next) = error.exit();
            assert!(error.full_message().contains("clock of this machine"), "{}", error.full_message());
            assert!(error.full_message().contains("the cluster's 2023-11-14T22:13:20Z"));
            assert_eq!(exit.code(), code);
            assert!(next.unwrap().contains("quorate doctor"));
        }
        assert_eq!(with_difference(early.into(), clock::now()).full_message(), "not_after: too far ahead");
    }

    #[test]
    fn clocks_that_differ_are_told_apart() {
        let now = 1_700_000_000;
        assert_eq!(compare(now, now + 9), None);
        assert_eq!(
            compare(now, now + 3_600).unwrap(),
            "the clock of this machine is 60 min behind that of the cluster: it shows 2023-11-14T22:13:20Z, the \
             cluster's 2023-11-14T23:13:20Z"
        );
        for (ahead, text) in [(10, "10 s ahead"), (86_400, "24 h ahead"), (800_000, "9 days ahead")] {
            assert!(compare(now + ahead, now).unwrap().contains(text), "{ahead}");
        }
    }
}
