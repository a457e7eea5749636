//! Explains a failure whose cause is this machine's clock.

use quorate_base::time::{clock, rfc3339_secs};
use quorate_core::position::Micros;

/// Clocks that differ by less are no reason for a failure.
const SUSPICIOUS_S: u64 = 10;

/// How far this machine's clock is from that of the cluster, which showed this time just now. `None` if they agree.
pub(crate) fn difference(theirs: Micros) -> Option<String> {
    compare(clock::now().as_secs(), theirs.as_secs())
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
    use super::*;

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
