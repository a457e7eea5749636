//! Checks that `authenticate` without requirements, `list` and a gate with the default policy state the same status.

use quorate_client::{Client, Hash};
use quorate_gate::{Gate, GatePolicy};
use quorate_notary::{Artifact, Filter, Finding, Notary, Requirements, Verdict};

use super::world::LEDGER;

/// Returns what `authenticate` finds, if the gate agrees.
pub(super) async fn authenticate(client: &Client, artifact: Artifact) -> Result<Finding, String> {
    let (notary, name) = (Notary::new(client.ledger(LEDGER)), artifact.name.clone());
    let artifacts = vec![artifact].into();
    let authentication = notary.authenticate(&artifacts, &Requirements::default()).await;
    let finding = authentication.map_err(|error| format!("authenticate failed: {error}"))?.findings.remove(0);
    let decision = gate(client).check(&artifacts).await.decisions.remove(0);
    if (finding.assessment.verdict, finding.outcome) == (decision.verdict(), decision.outcome()) {
        return Ok(finding);
    }
    Err(format!("{name}: authenticate finds {:?}, but the gate {:?}", finding.refusals, decision.refusals))
}

/// Compares every row of the list with the gate's decision on its digest or package URL, which must be among `known`. Returns the
/// number of artifacts that are listed as anything but trusted.
pub(super) async fn compare_list(client: &Client, mut known: Vec<Artifact>) -> Result<usize, String> {
    let failed = |error| format!("list failed: {error}");
    let mut records = Notary::new(client.ledger(LEDGER)).list(Filter::default()).await.map_err(failed)?;
    let mut rows = Vec::new();
    while let Some(page) = records.next_page().await.map_err(failed)? {
        rows.extend(page.into_iter().map(|row| (Hash::from_hex(&row.record.hash).unwrap(), row.current)));
    }
    known.retain(|artifact| rows.iter().any(|(key, _)| *key == artifact.sha256));
    let decisions = gate(client).check(&known.into()).await.decisions;
    for (key, listed) in rows {
        let decision = decisions.iter().find(|decision| decision.sha256 == Some(key)).unwrap();
        if listed != decision.verdict() {
            return Err(format!(
                "{}: the list says {listed:?}, but the gate {:?}",
                decision.name, decision.refusals
            ));
        }
    }
    Ok(decisions.iter().filter(|decision| decision.verdict() != Verdict::Trusted).count())
}

fn gate(client: &Client) -> Gate {
    Gate::new(client, GatePolicy::default(), LEDGER, None)
}
