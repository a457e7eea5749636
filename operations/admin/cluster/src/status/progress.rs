//! How far each replica has come between two surveys.

use quorate_client::Status;
use quorate_core::report::Text;
use serde::Serialize;

use super::survey::Survey;

/// The rates and backlogs of a replica, as it reports them.
#[derive(Debug, Serialize)]
pub struct Progress {
    pub endpoint: String,
    pub leaves_per_second: Option<Text<u64>>,
    pub blocks_per_second: Option<Text<u64>>,
    pub lag: Option<Text<u64>>,
    pub uncertified: Option<Text<u64>>,
}

impl Progress {
    /// The progress of each replica of `survey`, in the same order. Rates need an `earlier` survey.
    pub fn since(earlier: Option<&Survey>, survey: &Survey) -> Vec<Self> {
        let nodes = &survey.health.nodes;
        // A node that is cut off does not know how far it is behind.
        let committed =
            nodes.iter().filter_map(|node| Some(node.answer.as_ref().ok()?.committed_index)).max();
        let sizes = |status: &Status| {
            let ledger = status.ledgers.iter().find(|ledger| ledger.name == survey.ledger)?;
            Some((ledger.size, ledger.certified_size))
        };
        let each = nodes.iter().map(|node| {
            let now = node.answer.as_ref().ok();
            let before =
                earlier.and_then(|it| it.health.nodes.iter().find(|it| it.endpoint == node.endpoint));
            let both = before.and_then(|before| before.answer.as_ref().ok()).zip(now);
            Self {
                endpoint: node.endpoint.clone(),
                leaves_per_second: both
                    .and_then(|both| rate(both, |status| Some(sizes(status)?.0)))
                    .map(Text),
                blocks_per_second: both
                    .and_then(|both| rate(both, |status| Some(status.applied_index)))
                    .map(Text),
                lag: now.zip(committed).map(|(now, all)| Text(all.saturating_sub(now.applied_index))),
                uncertified: now
                    .and_then(sizes)
                    .map(|(size, certified)| Text(size.saturating_sub(certified))),
            }
        });
        each.collect()
    }
}

/// Growth per second, rounded up so that 0 means none. It goes by the node's clock, because a view may have waited for another
/// node. `None` if the count or the clock went back, as after a restart.
fn rate((before, now): (&Status, &Status), count: impl Fn(&Status) -> Option<u64>) -> Option<u64> {
    let micros = now.time.checked_sub(before.time).filter(|micros| *micros > 0)?;
    let grown = count(now)?.checked_sub(count(before)?)?;
    Some(grown.saturating_mul(1_000_000).div_ceil(micros))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rate_goes_by_the_clock_of_the_node_and_is_unknown_after_a_step_back() {
        let at = |time, applied_index| Status { time, applied_index, ..Status::default() };
        let until = |now| rate((&at(1_000_000, 100), &now), |status| Some(status.applied_index));
        assert_eq!(until(at(1_500_000, 150)).unwrap(), 100);
        assert_eq!(until(at(9_000_000, 101)).unwrap(), 1);
        assert_eq!(until(at(9_000_000, 100)).unwrap(), 0);
        assert_eq!([at(2_000_000, 99), at(1_000_000, 101), at(0, 101)].map(until), [None, None, None]);
    }
}
