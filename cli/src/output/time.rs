//! Times as text: RFC 3339 in UTC with microseconds, and seconds for people.

pub(crate) use quorate_base::time::{rfc3339, rfc3339_secs, seconds};
pub(crate) use quorate_core::report::seconds_exact;

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn seconds_are_for_people() {
        assert_eq!(seconds(Duration::from_millis(34)), "34 ms");
        assert_eq!(seconds(Duration::from_millis(4_249)), "4.2 s");
        assert_eq!(seconds_exact(Duration::from_millis(4_049)), "4.049");
    }
}
