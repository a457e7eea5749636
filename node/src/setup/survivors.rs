//! Checks that the survivors of a recovery have one history.
//!
//! The longest log is the best one only if no node lied. Otherwise it may be the liar's, or one side of a fork, and the
//! administrator must choose.

use quorate_core::{name::ClusterId, position::BlockHeight};

use super::successor::ContinueError;
use crate::{
    blocks::{CarriedBlock, Link},
    conviction,
    store::log::{LogStore, Payload},
};

const RUNBOOK: &str = "docs/operations/runbook/convicted-node.md";

/// Rejects several survivors if one of them is convicted, or if two have committed different blocks at one height.
pub(super) fn check_one_history(cluster: ClusterId, logs: &[(u64, &LogStore)]) -> Result<(), ContinueError> {
    for (one, log) in logs {
        for (other, other_log) in logs.iter().filter(|(other, _)| other != one) {
            if conviction::recorded(log).keys().any(|node| node.get() == *other) {
                return Err(ContinueError::Plan(format!(
                    "node {one} has convicted node {other}, whose log may be forged: verify the evidence, and leave that node out ({RUNBOOK})"
                )));
            }
            let Some(last) = last_committed(cluster, log, BlockHeight::new(u64::MAX))? else { continue };
            let theirs = last_committed(cluster, other_log, last.height)?;
            if theirs.is_some_and(|theirs| theirs.height == last.height && theirs.hash != last.hash) {
                return Err(ContinueError::Plan(format!(
                    "nodes {one} and {other} have committed different blocks at height {}: name only the node whose history your clients have accepted ({RUNBOOK})",
                    last.height
                )));
            }
        }
    }
    Ok(())
}

/// The last committed block up to a height, unless it is purged. Uncommitted blocks differ between honest nodes too.
fn last_committed(
    cluster: ClusterId,
    log: &LogStore,
    max: BlockHeight,
) -> Result<Option<Link>, ContinueError> {
    let Some(committed) = log.bounds().committed else { return Ok(None) };
    for index in (0..=committed.index).rev().take_while(|index| log.id_at(*index).is_some()) {
        let entry = log.read(index, index.saturating_add(1), 0)?.into_iter().next();
        if let Some(Payload::Block(payload)) = entry.map(|entry| entry.payload) {
            let block = CarriedBlock::parse(cluster, payload);
            let block = block
                .map_err(|error| ContinueError::Plan(format!("log entry {index} of a survivor: {error}")))?;
            if block.link().height <= max {
                return Ok(Some(block.link()));
            }
        }
    }
    Ok(None)
}
