//! Times as text: RFC 3339 in UTC with microseconds, and seconds for people.

use std::time::Duration;

pub(crate) use quorate_base::time::{rfc3339, rfc3339_secs};
pub(crate) use quorate_core::report::seconds_exact;

/// `4.2 s`, or `34 ms` below a second.
pub(crate) fn seconds(duration: Duration) -> String {
    let millis = duration.as_millis();
    if millis < 1_000 {
        return format!("{millis} ms");
    }
    format!("{}.{} s", millis / 1_000, millis % 1_000 / 100)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seconds_are_for_people() {
        assert_eq!(seconds(Duration::from_millis(34)), "34 ms");
        assert_eq!(seconds(Duration::from_millis(4_249)), "4.2 s");
        assert_eq!(seconds_exact(Duration::from_millis(4_049)), "4.049");
    }
}
