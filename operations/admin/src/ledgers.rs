//! Describes the ledgers of a cluster.

use quorate_client::LedgerInfo;
use quorate_trail::names;
use serde::Serialize;

/// The document `ledgers`.
#[derive(Debug, Serialize)]
#[expect(missing_docs, reason = "docs/reference/documents.md describes the fields")]
pub struct Listing {
    pub ledgers: Vec<Ledger>,
    /// Whether the registry in `_system` proves names, keys and freeze states. Sizes are reported by one node.
    pub verified: bool,
}

/// A ledger in a [`Listing`].
#[derive(Debug, Serialize)]
#[expect(missing_docs, reason = "docs/reference/documents.md describes the fields")]
pub struct Ledger {
    pub name: String,
    pub origin: String,
    pub log_vkey: String,
    pub size: Option<String>,
    pub frozen: bool,
    /// `null`: it was never frozen.
    pub freeze: Option<Freeze>,
    /// The location of its archive; `null` unless it was dropped.
    pub archive: Option<String>,
    /// Whether the retention of the dropped ledger has ended.
    pub expired: bool,
    /// The next ledger of its trail; `null` unless a rotation has frozen it.
    pub rotated_to: Option<String>,
}

/// The last decision of an operator.
#[derive(Debug, Serialize)]
#[expect(missing_docs, reason = "docs/reference/documents.md describes the fields")]
pub struct Freeze {
    pub frozen: bool,
    pub reason: String,
    pub revision: String,
}

impl Listing {
    /// Describes these ledgers.
    pub fn of(ledgers: &[LedgerInfo]) -> Self {
        Self {
            ledgers: ledgers.iter().map(Ledger::of).collect(),
            verified: ledgers.iter().all(|ledger| ledger.verified),
        }
    }
}

impl Ledger {
    /// Its state in one word.
    pub const fn state(&self) -> &'static str {
        match (&self.archive, self.frozen) {
            (Some(_), _) if self.expired => "expired",
            (Some(_), _) => "dropped",
            (None, true) if self.rotated_to.is_some() => "rotated",
            (None, true) => "frozen",
            (None, false) => "open",
        }
    }

    fn of(ledger: &LedgerInfo) -> Self {
        let freeze = ledger.freeze.as_ref().filter(|freeze| freeze.frozen);
        Self {
            name: ledger.name.clone(),
            origin: ledger.origin.clone(),
            log_vkey: ledger.log_vkey.clone(),
            size: ledger.size.map(|size| size.to_string()),
            frozen: ledger.is_frozen(),
            freeze: ledger.freeze.as_ref().map(|freeze| Freeze {
                frozen: freeze.frozen,
                reason: freeze.reason.clone(),
                revision: freeze.revision.to_string(),
            }),
            archive: ledger.archive.clone(),
            expired: ledger.is_expired,
            rotated_to: freeze
                .and_then(|freeze| names::successor(&ledger.name, &freeze.reason))
                .map(str::to_owned),
        }
    }
}
