//! What an exported range contains, and how far it is known to be complete.

use quorate_base::time::rfc3339;
use quorate_client::report::Checkpoint;
use quorate_core::policy::CertifiedCheckpoint;
use quorate_core::position::Micros;
use quorate_core::report::Text;
use serde::ser::SerializeMap as _;
use serde::{Serialize, Serializer};

use crate::streams::Streams;

/// How far commit times may lag behind the cosigners' clocks before an idle ledger's range is wrongly taken as complete.
const CLOCK_MARGIN_S: u64 = 60;

/// What shows that no later transaction belongs to a range.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum End {
    /// The log has a leaf after the range. Commit times never decrease, so this is a proof. So is the drop record of a trail's
    /// rotated ledger.
    Leaf,
    /// The log has no leaf after the range, and the quorum cosigned that log at least a minute after the range ended. In a
    /// trail, the end of at least one ledger is shown in this way.
    Cosignatures,
    /// Nothing does. The range contains everything up to its checkpoint.
    Open,
}

/// An exported range, and the document `range`.
#[derive(Debug, Clone)]
pub struct Summary {
    /// The first commit time that belongs to the range.
    pub since: Micros,
    /// Every transaction from `since` up to, but not including, this time is in the range. An [open](End::Open) range may also
    /// have later ones.
    pub complete_until: Micros,
    /// What shows that the range ends.
    pub end: End,
    /// The number of transactions.
    pub transactions: u64,
    /// The number of rows, one for each operation.
    pub rows: u64,
    /// The number of rows whose value was erased.
    pub erased: u64,
    /// The checkpoint that the range is proven under. In a trail, that of the last ledger in the range.
    pub checkpoint: CertifiedCheckpoint,
    /// `None` if the range is proven without a later ledger or a control ledger.
    pub trail: Option<TrailSummary>,
    /// The streams that the range is limited to. The counts are of these streams.
    pub streams: Streams,
    /// Whether `complete_until` is only the time of the ledger's last commit, because the proof does not show that the idle ledger
    /// was not rotated afterwards.
    pub is_rotation_unknown: bool,
    /// The time of the last leaf in the proof.
    pub(crate) last: Micros,
}

/// The ledgers of a trail's range.
#[derive(Debug, Clone, Serialize)]
pub struct TrailSummary {
    /// The name of the trail.
    pub name: String,
    /// Whether the range is of one ledger of the trail, and says nothing about the others.
    #[serde(skip)]
    pub is_single_ledger: bool,
    /// The ledgers that were current during the range, oldest first.
    pub ledgers: Vec<String>,
    /// The ledger that limits [`Summary::complete_until`]: the first whose end is not proven, or else the last.
    pub complete_until_ledger: String,
}

impl Serialize for Summary {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let streams = (!self.streams.is_all()).then(|| Vec::from_iter(self.streams.names()));
        let mut map = serializer.serialize_map(None)?;
        map.serialize_entry("since", &self.start().map(rfc3339))?;
        map.serialize_entry("complete_until", &rfc3339(self.complete_until))?;
        map.serialize_entry("end", &self.end)?;
        map.serialize_entry("transactions", &Text(self.transactions))?;
        map.serialize_entry("rows", &Text(self.rows))?;
        map.serialize_entry("erased", &Text(self.erased))?;
        map.serialize_entry("verified", &true)?;
        map.serialize_entry("checkpoint", &Checkpoint::of(&self.checkpoint))?;
        map.serialize_entry("trail", &self.whole_trail())?;
        map.serialize_entry("streams", &streams)?;
        map.end()
    }
}

impl Summary {
    /// `None` if the range begins with the ledger.
    pub fn start(&self) -> Option<Micros> {
        Some(self.since).filter(|since| since.get() > 0)
    }

    /// `None` if the range is only of the ledger of its checkpoint.
    pub fn whole_trail(&self) -> Option<&TrailSummary> {
        self.trail.as_ref().filter(|trail| !trail.is_single_ledger)
    }

    /// The rotated ledger whose end is not proven, if later ledgers follow it in the range.
    pub fn unended_ledger(&self) -> Option<&str> {
        let trail = self.trail.as_ref()?;
        (trail.ledgers.last() != Some(&trail.complete_until_ledger)).then_some(&trail.complete_until_ledger)
    }

    /// How the range falls short of a time that its verifier requires.
    pub fn shortfall(&self, time: Micros) -> Option<String> {
        let trail = self.trail.as_ref();
        let (limit, own, ledger) = if time < self.since {
            ("begins at", self.since, trail.and_then(|trail| trail.ledgers.first()))
        } else if time > self.complete_until {
            ("is complete only until", self.complete_until, trail.map(|trail| &trail.complete_until_ledger))
        } else {
            return None;
        };
        let ledger = ledger.map(|ledger| format!(" in ledger {ledger}")).unwrap_or_default();
        Some(format!("it {limit} {}{ledger}, so it does not reach {}", rfc3339(own), rfc3339(time)))
    }

    /// A range without rows, which is open until [`Summary::close`] is called.
    pub(crate) const fn new(since: Micros, checkpoint: CertifiedCheckpoint, streams: Streams) -> Self {
        Self {
            since,
            complete_until: since,
            end: End::Open,
            transactions: 0,
            rows: 0,
            erased: 0,
            checkpoint,
            trail: None,
            streams,
            is_rotation_unknown: false,
            last: since,
        }
    }

    /// A rotated ledger is idle for ever, so idleness counts only until the time at which the ledger is known to have been current.
    /// Returns whether that shortens the range.
    pub(crate) fn limit_idleness(&mut self, current_until: Micros) -> bool {
        let proven = current_until.max(self.last);
        let is_shortened = proven < self.complete_until;
        if is_shortened {
            (self.end, self.complete_until) = (End::Open, proven);
        }
        is_shortened
    }

    /// Records how the range ends. `last` is the time of the last leaf in the proof, which must be either the first leaf after
    /// the range or the last leaf of the checkpoint.
    pub(crate) fn close(&mut self, until: Option<Micros>, last: Micros) {
        (self.end, self.complete_until) = end(until, last, &self.checkpoint);
        self.last = last;
    }
}

/// The time before which a ledger committed nothing that the checkpoint lacks, by the cosigners' clocks.
pub(crate) fn idle_until(checkpoint: &CertifiedCheckpoint) -> Micros {
    let cosigned_s = checkpoint.kth_newest_time().unwrap_or(0).saturating_sub(CLOCK_MARGIN_S);
    Micros::from_secs(cosigned_s).unwrap_or(Micros::new(0))
}

pub(crate) fn end(until: Option<Micros>, last: Micros, checkpoint: &CertifiedCheckpoint) -> (End, Micros) {
    let idle_until = idle_until(checkpoint);
    match until {
        Some(until) if until <= last => (End::Leaf, until),
        Some(until) if until <= idle_until => (End::Cosignatures, until),
        // The next block may have the same time as the last one, so `last` itself is not complete.
        _ => (End::Open, last.max(idle_until)),
    }
}
