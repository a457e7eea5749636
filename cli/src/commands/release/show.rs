//! `quorate release list` and `quorate release explain`.

use quorate_mirror::{AffectedRelease, ImpactReport, ReleaseState};
use quorate_notary::{Release, ReleaseFilter};
use serde::Serialize;

use crate::copy::LocalCopy;
use crate::error::{CliError, Exit};
use crate::output::impact::{fix, select_product, warn};
use crate::output::json::Checkpoint;
use crate::output::{Table, text};
use crate::session::Session;

/// The document `releases`.
#[derive(Debug, Serialize)]
struct Document<'a> {
    ledger: &'a str,
    releases: &'a [ReleaseState],
    affected: &'a [AffectedRelease],
    checkpoint: &'a Checkpoint,
}

pub(super) async fn list(
    session: &Session,
    copy: &LocalCopy,
    filter: Option<&ReleaseFilter>,
) -> Result<Exit, CliError> {
    show(session, copy, filter, |document| {
        let mut table = Table::new(["RELEASE", "STATUS", "ARTIFACTS", "APPROVED"]);
        for state in document.releases {
            let count = text::thousands(state.artifacts.len());
            table.row([&state.release.to_string(), state.status, &count, &approval(state)]);
        }
        format!(
            "{table}the ledger {} has {}\n",
            document.ledger,
            text::count(document.releases.len(), "release")
        )
    })
    .await
}

pub(super) async fn explain(
    session: &Session,
    copy: &LocalCopy,
    release: &Release,
) -> Result<Exit, CliError> {
    let layout = |document: &Document<'_>| {
        document.releases.iter().map(|it| explanation(it, document.affected.first())).collect()
    };
    show(session, copy, Some(&release.clone().into()), layout).await
}

async fn show(
    session: &Session,
    copy: &LocalCopy,
    filter: Option<&ReleaseFilter>,
    layout: impl FnOnce(&Document<'_>) -> String,
) -> Result<Exit, CliError> {
    let mut snapshot = copy.artifacts(session).await?;
    let impact = snapshot.impact(&[]).await?;
    let mut report = snapshot.report(&session.ledger_name, impact, &[]).await?;
    select_product(&mut report, filter)?;
    let ImpactReport { ledger, impact, checkpoint, .. } = &report;
    let document =
        Document { ledger, releases: &impact.all_releases, affected: &impact.releases, checkpoint };
    session.output.result("releases", &document, layout)?;
    warn(&report, session.output);
    session.output.hint_proof(Some(&report.certified));
    Ok(Exit::Done)
}

fn approval(state: &ReleaseState) -> String {
    match (state.approved, state.artifacts.iter().filter(|it| !it.approved).count()) {
        (false, _) => "no".to_owned(),
        (true, 0) => "yes".to_owned(),
        (true, others) => format!("yes, except {}", text::count(others, "artifact")),
    }
}

fn explanation(state: &ReleaseState, affected: Option<&AffectedRelease>) -> String {
    let mut lines = format!("{}: {}\napproved: {}\n", state.release, state.status, approval(state));
    lines.extend(state.public_reason.iter().map(|reason| format!("public reason: {}\n", text::line(reason))));
    lines.extend(affected.map(|it| format!("fixed in: {}\n", fix(it))));
    let mut table = Table::new(["ARTIFACT", "DIGEST", "STATUS", "APPROVED", "REASON"]);
    for it in &state.artifacts {
        let [name, reason] = [&it.name, &it.reason].map(|text| text.as_deref().unwrap_or("-"));
        table.row([name, &it.digest[..12], it.status, if it.approved { "yes" } else { "no" }, reason]);
    }
    let next = state.artifacts.iter().find(|it| it.stopped).map(|it| {
        format!("`quorate explain hash:{}` shows who caused this, and how to lift it\n", it.digest)
    });
    format!("{lines}\n{table}{}", next.unwrap_or_default())
}
