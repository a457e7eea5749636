//! Stores and lists in-toto attestations with the caller's own permissions. Trusted roots and times never come from the request.

use axum::response::{IntoResponse as _, Response};
use quorate_client::{Error as ClientError, Hash, ReadOptions};
use quorate_keys::registry::ATTESTATION;
use quorate_sigstore::{
    Attestation, AttestationReport, Attestations, Error, ListedAttestation, Log, PublicKey, SignerRegistry,
    read_public_key,
};
use serde::Deserialize;
use serde_json::{Value as Json, json};

use super::input::{Call, Data};
use crate::problem::Problem;
use crate::web::{Document, JSON, response};

const MAX_BODY_BYTES: usize = 32 << 20;
/// Each key is tried on each document, so both numbers are limited.
const MAX_DOCUMENTS: usize = 100;
const MAX_KEYS: usize = 16;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Body {
    document: Data,
    keys: Option<Vec<String>>,
}

/// The attestations of a ledger, as the caller sees them.
struct Store {
    attestations: Attestations,
    /// Set if the caller may not read the signers. Any of them could then be untrusted.
    warning: Option<String>,
}

impl Store {
    async fn open(call: &Call) -> Result<Self, Problem> {
        // This also authorises the caller before its documents are parsed and their signatures are checked.
        call.ledger.get(ATTESTATION.root(), ReadOptions::new()).await?;
        let named = call.parameter("log", "the name of a ledger", |name| Some(name.to_owned()))?;
        let log = named.as_deref().unwrap_or(Log::DEFAULT_LEDGER);
        let mut warning = None;
        let registry = match SignerRegistry::open(call.client.ledger(log)).await {
            Ok(registry) => Some(registry),
            Err(Error::NoLog(_)) if named.is_none() => None,
            Err(Error::Client(ClientError::Denied { .. })) if named.is_none() => {
                warning = Some(format!(
                    "the status of every signer is unknown, because the caller lacks the role reader in ledger {log}"
                ));
                None
            }
            Err(error) => return Err(Problem::from(error).about("log")),
        };
        Ok(Self { attestations: Attestations::open(call.ledger.clone(), registry).await?, warning })
    }

    fn row(&self, attestation: &Attestation) -> Json {
        let mut row = json!(AttestationReport::from(attestation));
        if self.warning.is_some() {
            row["signers"]
                .as_array_mut()
                .into_iter()
                .flatten()
                .for_each(|signer| signer["status"] = "unknown".into());
        }
        row
    }

    /// Attributes a failed verification to the request, unless the cluster caused it.
    fn refusal(&self, position: usize, error: Error) -> Problem {
        let problem = Problem::from(error);
        if !problem.is_invalid() {
            return problem;
        }
        let hint = self.warning.as_ref().map(|warning| format!("; {warning}")).unwrap_or_default();
        Problem::invalid_field("document", format!("attestation {}: {}{hint}", position + 1, problem.detail))
    }
}

/// An attestation is stored under the hash of its content, so a repeated request writes nothing and needs no idempotency key.
pub(super) async fn store(call: Call) -> Result<Document, Problem> {
    let Body { document: Data(file), keys } = call.body_within(MAX_BODY_BYTES)?;
    let keys = public_keys(&keys.unwrap_or_default())?;
    let store = Store::open(&call).await?;
    let parsed = tokio::task::spawn_blocking(|| quorate_sigstore::Document::parse_all(file)).await;
    let documents =
        parsed.map_err(Problem::failed)?.map_err(|error| Problem::invalid_field("document", error))?;
    if !(1..=MAX_DOCUMENTS).contains(&documents.len()) {
        let problem = format!("expected 1 to {MAX_DOCUMENTS} attestations, not {}", documents.len());
        return Err(Problem::invalid_field("document", problem));
    }
    let mut verified = Vec::new();
    for (position, document) in documents.into_iter().enumerate() {
        let attestation = store.attestations.verify(document, &keys).await;
        verified.push(attestation.map_err(|error| store.refusal(position, error))?);
        // Verification need not wait for anything, so other requests would otherwise wait for the whole file.
        tokio::task::yield_now().await;
    }
    let mut warnings = Vec::from_iter(store.warning.clone());
    for attestation in &verified {
        store.attestations.store(attestation).await?;
        warnings.extend(attestation.warning());
    }
    let rows: Json = verified.iter().map(|attestation| store.row(attestation)).collect();
    Ok(Document(json!({"attestations": rows, "warnings": warnings})))
}

fn public_keys(keys: &[String]) -> Result<Vec<PublicKey>, Problem> {
    if keys.len() > MAX_KEYS {
        return Err(Problem::invalid_field("keys", format!("expected at most {MAX_KEYS}")));
    }
    let each = keys.iter().enumerate().map(|(position, pem)| {
        read_public_key(pem.as_bytes())
            .map_err(|error| Problem::invalid_field(format!("keys[{position}]"), error))
    });
    each.collect()
}

/// Serves `attestations/SUBJECT` and `attestations/SUBJECT/SHA256`.
pub(super) async fn read(call: Call) -> Result<Response, Problem> {
    let target = String::from_utf8_lossy(&call.target);
    let (subject, wanted) = target.split_once('/').map_or((&*target, None), |(it, rest)| (it, Some(rest)));
    let subject = subject_digest(subject)?;
    let wanted = wanted.map(|hex| Hash::from_hex(&hex.to_ascii_lowercase())).transpose();
    let wanted = wanted.map_err(|_| Problem::invalid_field("sha256", "expected 64 hex digits"))?;
    let store = Store::open(&call).await?;
    let (mut valid, mut invalid, mut found) = (Vec::new(), Vec::new(), None);
    let add = |ListedAttestation { key, index, verified }| match verified {
        Ok(attestation) if wanted.is_some() => found = Some(attestation),
        Ok(attestation) => valid.push(store.row(&attestation)),
        Err(error) => {
            invalid.push(json!({"key": key, "index": index.to_string(), "reason": error.to_string()}))
        }
    };
    store.attestations.for_each(&[subject], wanted, add).await?;
    if wanted.is_some() {
        let found = found
            .ok_or_else(|| Problem::not_found("the subject has no valid attestation with this SHA-256"))?;
        return Ok(response(JSON, found.document.bytes().to_vec()));
    }
    let body = json!({"attestations": valid, "invalid": invalid, "warnings": store.warning.as_slice()});
    Ok(Document(body).into_response())
}

/// Subjects are stored without the name of their algorithm. Their digests range from SHA-1 to SHA-512.
fn subject_digest(text: &str) -> Result<String, Problem> {
    let (algorithm, hex) = text.split_once(':').unwrap_or_default();
    let is_named = !algorithm.is_empty() && algorithm.bytes().all(|it| it.is_ascii_alphanumeric());
    if is_named && (40..=128).contains(&hex.len()) && hex.bytes().all(|it| it.is_ascii_hexdigit()) {
        return Ok(hex.to_ascii_lowercase());
    }
    Err(Problem::invalid_field(
        "subject",
        "expected a digest such as sha256:HEX, sha512:HEX or gitCommit:HEX",
    ))
}
