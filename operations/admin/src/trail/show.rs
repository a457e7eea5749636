//! Lists the ledgers of a trail with their periods and states.

use quorate_client::report::as_time;
use quorate_client::{Error, LedgerInfo, Micros, TreeSize};
use quorate_core::report::Text;
use quorate_trail::{Member, Trail};
use serde::Serialize;

use super::checks::find;

/// The document `trail`.
#[derive(Debug, Serialize)]
#[expect(missing_docs, reason = "docs/reference/documents.md describes the fields")]
pub struct Overview {
    pub trail: String,
    pub current: String,
    pub control: String,
    pub ledgers: Vec<Listed>,
}

/// A ledger in an [`Overview`]. Its size is as one node reports it.
#[derive(Debug, Serialize)]
#[expect(missing_docs, reason = "docs/reference/documents.md describes the fields")]
pub struct Listed {
    #[serde(flatten)]
    pub tenure: Tenure,
    pub size: Option<Text<TreeSize>>,
    pub state: &'static str,
    pub archive: Option<String>,
}

/// A ledger of a trail, and when it was current.
#[derive(Debug, Clone, Serialize)]
pub struct Tenure {
    /// The name of the ledger.
    pub name: String,
    /// `None` for the first ledger.
    #[serde(serialize_with = "as_time")]
    pub since: Option<Micros>,
    /// `None` for the current ledger.
    #[serde(serialize_with = "as_time")]
    pub until: Option<Micros>,
}

impl Tenure {
    pub(super) fn of(member: &Member) -> Self {
        let until = member.rotation.as_ref().map(|rotation| rotation.time);
        Self { name: member.ledger.name().to_owned(), since: member.since, until }
    }
}

/// Lists the ledgers of a trail, oldest first.
pub async fn show(trail: &Trail) -> Result<Overview, Error> {
    let known = trail.client().list_ledgers().await?;
    let ledgers = trail.members().iter().map(|member| listed(member, find(&known, member.ledger.name())));
    Ok(Overview {
        trail: trail.name().to_owned(),
        current: trail.current().name().to_owned(),
        control: trail.control().name().to_owned(),
        ledgers: ledgers.collect(),
    })
}

fn listed(member: &Member, info: Option<&LedgerInfo>) -> Listed {
    let archive = info.and_then(|info| info.archive.clone());
    let state = match (info.map(LedgerInfo::is_frozen), member.rotation.is_some()) {
        _ if archive.is_some() => "dropped",
        (None, _) => "missing",
        (Some(true), true) => "rotated",
        (Some(true), false) => "frozen",
        (Some(false), true) => "thawed",
        (Some(false), false) => "current",
    };
    Listed { tenure: Tenure::of(member), size: info.and_then(|info| info.size).map(Text), state, archive }
}
