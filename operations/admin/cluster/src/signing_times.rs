//! Finds nodes whose cosignatures are future-dated.
//!
//! A key's signing time never falls, so correcting the clock does not help such a node. The check uses verified cosignatures,
//! and does not depend on what a node reports about itself. Signing times are kept per ledger, so it reads every ledger.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::StreamExt as _;
use quorate_client::quorate_core::policy::MAX_CLOCK_SKEW_S;
use quorate_client::{Client, ClusterHealth, Micros};
use quorate_config::check::Finding;

const CHECK: &str = "signing time";
const TIME_LIMIT: Duration = Duration::from_secs(5);
const LEDGERS_IN_FLIGHT: usize = 16;

/// Checks the `selected` ledger first, and then as many others as the time limit and the caller's permissions allow.
pub(crate) async fn examine(
    client: &Client,
    health: &ClusterHealth,
    selected: &str,
    now_us: u64,
) -> Vec<Finding> {
    let statuses = || health.nodes.iter().filter_map(|node| node.answer.as_ref().ok());
    // A slow clock on this machine must not condemn the nodes.
    let mut clocks: Vec<u64> = statuses().map(|status| status.time).collect();
    clocks.sort_unstable();
    let Some(median) = clocks.get(clocks.len() / 2) else { return Vec::new() };
    let now = Micros::new(now_us.max(*median)).as_secs();

    let names: BTreeSet<_> =
        statuses().flat_map(|status| &status.ledgers).map(|ledger| &ledger.name).collect();
    let mut names = Vec::from_iter(names);
    names.sort_by_key(|name| *name != selected);
    let reads: Vec<_> =
        names.iter().map(|name| async move { client.ledger(*name).compare_replicas().await }).collect();
    let reads = futures::stream::iter(reads).buffer_unordered(LEDGERS_IN_FLIGHT);
    let comparisons: Vec<_> = reads.take_until(tokio::time::sleep(TIME_LIMIT)).collect().await;

    let replicas = comparisons.iter().flatten().flat_map(|comparison| &comparison.replicas);
    let mut ahead = BTreeMap::new();
    for (key, time) in replicas.flat_map(|replica| &replica.checkpoint).flat_map(|it| it.cosigners()) {
        if let Some(node) = client.cluster().node_of(key.name()) {
            let seconds = ahead.entry(node).or_insert(0);
            *seconds = time.saturating_sub(now).max(*seconds);
        }
    }
    ahead.retain(|_, seconds| *seconds > MAX_CLOCK_SKEW_S);
    let failures = ahead.into_iter().map(|(node, seconds)| {
        let found = format!("its cosignatures are dated {seconds} s in the future, and do not count for freshness or expiry");
        let next = "replace the node, because a key's signing time cannot be set back (docs/operations/runbook/time.md#wrong-clock)";
        Finding::fail(CHECK, format!("node {node}"), found, next)
    });
    let unchecked = names.len() - comparisons.len();
    let incomplete = (unchecked > 0).then(|| {
        Finding::ok(CHECK, "other ledgers", format!("not checked in time: {unchecked}; --ledger selects one"))
    });
    failures.chain(incomplete).collect()
}
