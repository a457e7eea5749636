//! `quorate trail show`.

use quorate_admin::trail;
use quorate_client::LedgerInfo;
use quorate_trail::Member;
use serde::Serialize;

use crate::error::{CliError, Exit};
use crate::output::{Table, text, time};
use crate::session::Session;

/// The document `trail`.
#[derive(Debug, Serialize)]
struct Document {
    trail: String,
    current: String,
    control: String,
    ledgers: Vec<Ledger>,
}

#[derive(Debug, Serialize)]
struct Ledger {
    name: String,
    /// `null` for the first ledger.
    since: Option<String>,
    /// `null` for the current ledger.
    until: Option<String>,
    /// As one node reports it.
    size: Option<String>,
    state: &'static str,
    archive: Option<String>,
}

pub(super) async fn run(session: &Session, name: &str) -> Result<Exit, CliError> {
    let trail = Box::pin(trail::open(&session.client, name)).await?;
    let known = session.client.list_ledgers().await?;
    let ledgers = trail
        .members()
        .iter()
        .map(|member| Ledger::of(member, known.iter().find(|info| info.name == member.ledger.name())));
    let document = Document {
        trail: name.to_owned(),
        current: trail.current().name().to_owned(),
        control: trail.control().name().to_owned(),
        ledgers: ledgers.collect(),
    };
    session.output.result("trail", &document, table)
}

impl Ledger {
    fn of(member: &Member, info: Option<&LedgerInfo>) -> Self {
        let archive = info.and_then(|info| info.archive.clone());
        let state = match (info.map(LedgerInfo::is_frozen), member.rotation.is_some()) {
            _ if archive.is_some() => "dropped",
            (None, _) => "missing",
            (Some(true), true) => "rotated",
            (Some(true), false) => "frozen",
            (Some(false), true) => "thawed",
            (Some(false), false) => "current",
        };
        Self {
            name: member.ledger.name().to_owned(),
            since: member.since.map(time::rfc3339),
            until: member.rotation.as_ref().map(|rotation| time::rfc3339(rotation.time)),
            size: info.and_then(|info| info.size).map(|size| size.to_string()),
            state,
            archive,
        }
    }
}

fn table(document: &Document) -> String {
    let mut table = Table::new(["LEDGER", "UNTIL", "SIZE", "STATE", "ARCHIVE"]);
    for Ledger { name, until, size, state, archive, .. } in &document.ledgers {
        let archive = text::line(archive.as_deref().unwrap_or_default());
        table.row([
            name,
            until.as_deref().unwrap_or_default(),
            size.as_deref().unwrap_or_default(),
            state,
            &archive,
        ]);
    }
    table.to_string()
}
