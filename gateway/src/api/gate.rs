//! Evaluates a caller's gate policy, and explains its decisions. No result is kept for an outage, and a failure to evaluate is an error in every mode.

use std::sync::Arc;

use axum::Extension;
use quorate_gate::{Gate, GatePolicy};
use quorate_notary::{Artifact, Artifacts};
use serde::Deserialize;
use serde_json::json;
use tokio::sync::Semaphore;

use super::artifacts::{MAX_AUTHENTICATE_BYTES, MAX_AUTHENTICATED, Named, identify};
use super::input::{Call, Object};
use crate::problem::Problem;
use crate::web::Document;

const MAX_POLICY_BYTES: usize = 64 << 10;
/// Every rule can refuse every artifact, so the response grows with the size of the policy times the number of artifacts.
const MAX_PRODUCT: usize = 16 << 20;
/// Each refusal repeats the artifact's name, so an artifact counts once for each part of this length in its name.
const NAME_BYTES: usize = 128;
/// An explanation has all documents and refusals of an artifact, and reads their authors.
const MAX_EXPLAINED: usize = 20;
/// An explanation keeps what it has read after its check has returned the memory allowance, so only this many are made at a time.
pub(super) const CONCURRENT_EXPLANATIONS: usize = 2;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Body {
    artifacts: Vec<Object<Named>>,
    policy: String,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ExplainBody {
    artifacts: Vec<Object<Named>>,
    policy: Option<String>,
}

pub(super) async fn check(call: Call) -> Result<Document, Problem> {
    let body: Body = call.body_within(MAX_AUTHENTICATE_BYTES)?;
    let artifacts = identify(body.artifacts, MAX_AUTHENTICATED)?;
    check_size(&body.policy, &artifacts)?;
    let ledger = call.ledger.name();
    let policy = parse_policy(&body.policy, ledger)?;
    let gate = Gate::new(&call.client, policy, ledger, None);
    let summary = gate.summarize(&Artifacts::from(artifacts)).await?;
    Ok(Document(json!(summary)))
}

pub(super) async fn explain(
    Extension(turns): Extension<Arc<Semaphore>>,
    call: Call,
) -> Result<Document, Problem> {
    let body: ExplainBody = call.body_within(MAX_AUTHENTICATE_BYTES)?;
    let artifacts = identify(body.artifacts, MAX_EXPLAINED)?;
    check_size(body.policy.as_deref().unwrap_or_default(), &artifacts)?;
    let ledger = call.ledger.name();
    let policy = body.policy.map(|text| parse_policy(&text, ledger)).transpose()?.unwrap_or_default();
    let gate = Gate::new(&call.client, policy, ledger, None);
    let _turn = turns.acquire().await.map_err(Problem::failed)?;
    // Callers name artifacts by digest or URL, so the commands in the explanation need no path.
    let explanation = gate.explain(&Artifacts::from(artifacts), "ARTIFACT").await?;
    Ok(Document(json!(explanation)))
}

fn check_size(policy: &str, artifacts: &[Artifact]) -> Result<(), Problem> {
    if policy.len() > MAX_POLICY_BYTES {
        return Err(
            Problem::too_large(format!("policy: expected at most {MAX_POLICY_BYTES} bytes")).about("policy")
        );
    }
    let count: usize = artifacts.iter().map(|artifact| artifact.name.len().div_ceil(NAME_BYTES)).sum();
    if count.saturating_mul(policy.len()) > MAX_PRODUCT {
        return Err(Problem::too_large(
            "artifacts: too many for a policy of this size; send them in several requests, or use shorter names",
        ).about("artifacts"));
    }
    Ok(())
}

fn parse_policy(text: &str, ledger: &str) -> Result<GatePolicy, Problem> {
    let invalid = |problem: String| Problem::invalid_field("policy", problem.trim_end());
    let policy = quorate_gate::parse_policy(text).map_err(invalid)?;
    // The gateway's memory is shared by all callers.
    if policy.max_memory > GatePolicy::MAX_MEMORY {
        return Err(invalid(format!("max_memory_mib must be at most {}", GatePolicy::MAX_MEMORY >> 20)));
    }
    match policy.ledger() {
        Some(named) if named != ledger => {
            Err(invalid(format!("it names the ledger {named}, but the path names {ledger}")))
        }
        _ => Ok(policy),
    }
}
