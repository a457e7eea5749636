//! What a replica does beside serving: snapshots, scrubbing, certificates, witnesses.

use quorate_base::time::rfc3339;
use quorate_client::{Micros, SnapshotTransfer, Status, WitnessStatus};
use quorate_core::report::Text;
use serde::Serialize;

/// Certificates that expire within this many seconds are shown.
const EXPIRES_SOON_S: u64 = 30 * 24 * 60 * 60;

/// The field `upkeep` of a replica.
#[derive(Debug, Clone, Default, Serialize)]
pub struct Activity {
    pub transfers: Vec<Transfer>,
    /// When everything it stores was last read again and found intact; `null` if unknown.
    pub scrubbed: Option<String>,
    pub scrubbing: bool,
    /// How many erased values its disks may still hold; `null` if its release destroys none.
    pub erased_values: Option<Text<u64>>,
    /// What their removal waits for; `null` if none are left.
    pub erasing: Option<String>,
    pub server_certificate_ends: Option<String>,
    pub peer_certificate_ends: Option<String>,
    /// Whether one of them expires within 30 days, or has expired.
    pub certificate_ends_soon: bool,
    pub disk_free_bytes: Text<u64>,
    /// The outside witnesses that it submits to, for the ledger that is shown.
    pub witnesses: Vec<Witness>,
}

/// A snapshot being sent or received.
#[derive(Debug, Clone, Default, Serialize)]
pub struct Transfer {
    /// `sent` or `received`.
    pub direction: String,
    pub peer: Text<u64>,
    pub done_bytes: Text<u64>,
    pub total_bytes: Text<u64>,
    pub checking: bool,
}

/// What an outside witness has cosigned, as reported by a replica that submits to it.
#[derive(Debug, Clone, Default, Serialize)]
pub struct Witness {
    pub name: String,
    pub ledger: String,
    pub size: Text<u64>,
    /// How many leaves that is behind the newest checkpoint that this replica has certified.
    pub behind: Text<u64>,
    /// When it last cosigned.
    pub cosigned: Option<String>,
    pub submitted: Text<u64>,
    pub accepted: Text<u64>,
    /// Why it did not cosign the last checkpoint that it was sent.
    pub problem: Option<String>,
}

impl Activity {
    pub(super) fn of(status: &Status, ledger: &str) -> Self {
        let certified =
            status.ledgers.iter().find(|one| one.name == ledger).map_or(0, |one| one.certified_size);
        let witnesses = status.witnesses.iter().filter(|witness| witness.ledger == ledger);
        let soon = status.time.saturating_add(EXPIRES_SOON_S.saturating_mul(1_000_000));
        let ends = [status.server_certificate_ends_at, status.peer_certificate_ends_at];
        let erasure = status.erasure.as_ref();
        Self {
            transfers: status.transfers.iter().map(Transfer::of).collect(),
            scrubbed: date(status.scrubbed_at),
            scrubbing: status.scrubbing,
            erased_values: erasure.map(|erasure| Text(erasure.values)),
            erasing: erasure.map(|erasure| erasure.waits_for.clone()).filter(|what| !what.is_empty()),
            server_certificate_ends: date(status.server_certificate_ends_at),
            peer_certificate_ends: date(status.peer_certificate_ends_at),
            certificate_ends_soon: ends.into_iter().any(|ends| ends > 0 && ends < soon),
            disk_free_bytes: Text(status.disk_free_bytes),
            witnesses: witnesses.map(|witness| Witness::of(witness, certified)).collect(),
        }
    }

    /// The lines under the table.
    pub(super) fn lines(&self) -> Vec<String> {
        let mut lines: Vec<String> = self.transfers.iter().map(Transfer::line).collect();
        if self.scrubbing {
            lines.push("is scrubbing: it is re-reading all of its stored data".to_owned());
        }
        if let (Some(values), Some(waits_for)) = (&self.erased_values, &self.erasing) {
            let values = if values.0 == 0 { "" } else { &format!("{values} ") };
            lines.push(format!("may still hold {values}erased values: their removal waits for {waits_for}"));
        }
        if self.certificate_ends_soon {
            let ends = [&self.server_certificate_ends, &self.peer_certificate_ends];
            let first = ends.into_iter().flatten().min().cloned().unwrap_or_default();
            lines.push(format!("a certificate expires {first}: `quorate certificates renew`"));
        }
        lines.extend(self.witnesses.iter().map(Witness::line));
        lines
    }
}

/// 0 means that it is unknown.
fn date(micros: u64) -> Option<String> {
    (micros > 0).then(|| rfc3339(Micros::new(micros)))
}

impl Witness {
    fn of(witness: &WitnessStatus, certified: u64) -> Self {
        Self {
            name: witness.name.clone(),
            ledger: witness.ledger.clone(),
            size: Text(witness.size),
            behind: Text(certified.saturating_sub(witness.size)),
            cosigned: date(witness.time_s.saturating_mul(1_000_000)),
            submitted: Text(witness.submitted),
            accepted: Text(witness.accepted),
            problem: Some(witness.problem.clone()).filter(|problem| !problem.is_empty()),
        }
    }

    fn line(&self) -> String {
        let Self { name, size, behind, problem, cosigned, .. } = self;
        let when = cosigned.as_ref().map_or_else(String::new, |when| format!(", {when}"));
        match (problem, size.0) {
            (Some(problem), _) => {
                format!("witness {name} is at size {size}, {behind} behind{when}: {problem}")
            }
            (None, 0) => format!("witness {name} has not cosigned yet"),
            (None, _) => format!("witness {name} cosigned size {size}, {behind} behind{when}"),
        }
    }
}

impl Transfer {
    fn of(transfer: &SnapshotTransfer) -> Self {
        Self {
            direction: transfer.direction.clone(),
            peer: Text(transfer.peer),
            done_bytes: Text(transfer.done_bytes),
            total_bytes: Text(transfer.total_bytes),
            checking: transfer.checking,
        }
    }

    fn line(&self) -> String {
        let (done, total) = (self.done_bytes.0, self.total_bytes.0);
        let percent = done.saturating_mul(100).checked_div(total).unwrap_or(100);
        let what = if self.direction == "sent" { "sends a snapshot to" } else { "receives a snapshot from" };
        let checking = if self.checking { ", checking it" } else { "" };
        let (peer, done, total) = (&self.peer, done >> 20, total >> 20);
        format!("{what} node {peer}: {percent} % ({done} of {total} MiB){checking}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_that_still_holds_erased_values_is_named() {
        let lines = |values, waits_for: &str| {
            let erasure = quorate_client::ErasureStatus { values, waits_for: waits_for.to_owned() };
            Activity::of(&Status { erasure: Some(erasure), ..Status::default() }, "default").lines()
        };
        assert_eq!(
            lines(2, "its turn"),
            ["may still hold 2 erased values: their removal waits for its turn"]
        );
        assert_eq!(lines(0, "its turn"), ["may still hold erased values: their removal waits for its turn"]);
        assert!(lines(0, "").is_empty());
    }

    #[test]
    fn a_snapshot_on_its_way_and_a_certificate_that_ends_are_shown() {
        let transfer = quorate_client::SnapshotTransfer {
            direction: "received".to_owned(),
            peer: 1,
            done_bytes: 45 << 20,
            total_bytes: 100 << 20,
            checking: false,
        };
        let day = 24 * 60 * 60 * 1_000_000;
        let status = Status {
            time: 1_000 * day,
            transfers: vec![transfer],
            server_certificate_ends_at: 1_029 * day,
            peer_certificate_ends_at: 2_000 * day,
            ..Status::default()
        };
        let lines = Activity::of(&status, "default").lines();
        assert_eq!(lines[0], "receives a snapshot from node 1: 45 % (45 of 100 MiB)");
        assert!(lines[1].starts_with("a certificate expires 1972-10-26"), "{lines:?}");
        let well = Status { server_certificate_ends_at: 1_031 * day, transfers: vec![], ..status };
        let witness = quorate_client::WitnessStatus {
            name: "w.example/1".to_owned(),
            ledger: "default".to_owned(),
            size: 5,
            problem: "it did not answer in time".to_owned(),
            ..Default::default()
        };
        let ledgers = vec![quorate_client::LedgerStatus {
            name: "default".to_owned(),
            certified_size: 12,
            ..Default::default()
        }];
        let asking = Status { witnesses: vec![witness], ledgers, ..well.clone() };
        assert_eq!(
            Activity::of(&asking, "default").lines(),
            ["witness w.example/1 is at size 5, 7 behind: it did not answer in time"]
        );
        assert!(Activity::of(&asking, "other").lines().is_empty());
        assert!(Activity::of(&well, "default").lines().is_empty());
    }
}
