//! What the cluster file says about a continued history.

use quorate_core::{
    hash::Hash,
    name::{ClusterOrigin, LedgerName},
    position::TreeSize,
};
use serde::{Deserialize, Serialize};

use crate::ValidationError;

/// The section `[continues]` of a cluster file.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ContinuedFile {
    /// `restored` or `recovered`.
    pub kind: String,
    /// Origin of the previous cluster.
    pub previous: String,
    /// Where each of its ledgers continues.
    #[serde(rename = "ledger")]
    pub ledgers: Vec<ContinuedLedgerFile>,
}

/// A ledger in the file.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ContinuedLedgerFile {
    pub name: String,
    /// Its size at that point.
    pub size: u64,
    /// Its log root there, 64 hex digits.
    pub root: String,
}

/// The same section, validated.
#[derive(Debug, Clone)]
pub struct Continued {
    /// `restored` or `recovered`.
    pub kind: String,
    /// Origin of the previous cluster.
    pub previous: ClusterOrigin,
    /// Name, size and log root of each ledger.
    pub ledgers: Vec<(LedgerName, TreeSize, Hash)>,
}

impl Continued {
    /// Validates the section; the error names the key.
    pub fn from_file(file: &ContinuedFile) -> Result<Self, ValidationError> {
        if !["restored", "recovered"].contains(&file.kind.as_str()) {
            return Err(ValidationError::value(
                "kind",
                format!("{:?} is neither \"restored\" nor \"recovered\"", file.kind),
            ));
        }
        let previous = ClusterOrigin::parse(&file.previous)
            .map_err(|error| ValidationError::value("previous", error))?;
        let ledger = |ledger: &ContinuedLedgerFile| {
            let name =
                LedgerName::new(&ledger.name).map_err(|error| ValidationError::value("ledger", error))?;
            let root = Hash::from_hex(&ledger.root).map_err(|error| {
                ValidationError::value(format!("ledger {name}"), format!("root: {error}"))
            })?;
            Ok((name, TreeSize::new(ledger.size), root))
        };
        let ledgers = file.ledgers.iter().map(ledger).collect::<Result<Vec<_>, ValidationError>>()?;
        Ok(Self { kind: file.kind.clone(), previous, ledgers })
    }

    /// The section of the cluster file.
    #[must_use]
    pub fn to_file(&self) -> ContinuedFile {
        let ledger = |(name, size, root): &(LedgerName, TreeSize, Hash)| ContinuedLedgerFile {
            name: name.as_str().to_owned(),
            size: size.get(),
            root: root.to_string(),
        };
        ContinuedFile {
            kind: self.kind.clone(),
            previous: self.previous.as_str().to_owned(),
            ledgers: self.ledgers.iter().map(ledger).collect(),
        }
    }
}
