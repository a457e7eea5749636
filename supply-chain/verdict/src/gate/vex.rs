//! Turns signed OpenVEX statements into exceptions (`docs/incidents.md`).
//!
//! A statement in favour of an artifact counts only from a key that the policy names. One against it counts from anybody, because it
//! only refuses, and because a writer could otherwise hide it by damaging the reference that names its keys.

use core::time::Duration;
use std::collections::BTreeMap;

use chrono::DateTime;
use quorate_core::hash::Hash;
use quorate_core::position::{LogIndex, Micros};
use serde_json::Value;

use super::policy::VexRule;
use crate::package::Package;
use crate::rule::{Exception, Grant, Justification, Names, Profile};

/// A signer's clock may be ahead by this much.
const CLOCK_SKEW: Duration = Duration::from_secs(300);

/// One attestation with an OpenVEX predicate.
#[derive(Debug)]
pub struct VexDocument {
    index: LogIndex,
    keys: Vec<Hash>,
    statements: Vec<Statement>,
}

#[derive(Debug)]
struct Statement {
    name: String,
    aliases: Vec<String>,
    time: Option<Micros>,
    /// `None` unless the status is `not_affected`, for a standard reason.
    justification: Option<Justification>,
    reason: String,
    /// `None` unless it names exactly one product, by its digest.
    digest: Option<Hash>,
    components: Vec<String>,
}

impl VexDocument {
    /// The beginning of its predicate type, which may continue with a version.
    pub const TYPE: &str = "https://openvex.dev/ns";
    /// The longest attestation that is read, in bytes.
    pub const MAX_SIZE: usize = 1 << 20;

    /// Reads an in-toto statement. `index` is the transaction that stored it, and `keys` are those whose signatures of it count.
    pub fn read(statement: &[u8], index: LogIndex, keys: Vec<Hash>) -> Option<Self> {
        let statement: Value = serde_json::from_slice(statement).ok()?;
        let predicate = &statement["predicate"];
        let statements =
            predicate["statements"].as_array()?.iter().map(|it| Statement::read(it, &predicate["timestamp"]));
        Some(Self { index, keys, statements: statements.collect::<Option<_>>()? })
    }
}

impl Statement {
    fn read(value: &Value, document_time: &Value) -> Option<Self> {
        let text = |value: &Value| value.as_str().map(str::to_owned);
        let time = value["timestamp"]
            .as_str()
            .or(document_time.as_str())
            .and_then(|it| DateTime::parse_from_rfc3339(it).ok());
        let product = match elements(&value["products"]) {
            [only] => only,
            _ => &Value::Null,
        };
        let by_url = url(product).and_then(|it| Hash::from_hex(it.version().strip_prefix("sha256:")?).ok());
        let justification = text(&value["justification"]).filter(|_| value["status"] == "not_affected");
        // A component that cannot be named matches none, so that the statement does not become one about all of them.
        let components = elements(&product["subcomponents"])
            .iter()
            .map(|it| url(it).map(|it| it.to_string()).unwrap_or_default());
        Some(Self {
            name: text(&value["vulnerability"]["name"])?,
            aliases: elements(&value["vulnerability"]["aliases"]).iter().filter_map(text).collect(),
            time: time.and_then(|it| it.timestamp_micros().try_into().ok()).map(Micros::new),
            justification: justification.and_then(|it| it.try_into().ok()),
            reason: text(&value["impact_statement"]).unwrap_or_else(|| "a signed VEX statement".to_owned()),
            digest: by_url.or_else(|| Hash::from_hex(product["hashes"]["sha-256"].as_str()?).ok()),
            components: components.collect(),
        })
    }

    fn mentions(&self, advisory: &Names) -> bool {
        [&self.name].into_iter().chain(&self.aliases).any(|name| advisory.is_called(name))
    }

    /// A distribution's advisory can fix several vulnerabilities, and a statement about one of them says nothing about the others.
    fn answers(&self, advisory: &Names) -> bool {
        let cves = advisory.all().filter(|name| name.to_ascii_uppercase().starts_with("CVE-")).count();
        advisory.has_id(&self.name) || (cves <= 1 && advisory.is_called(&self.name))
    }
}

fn elements(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

fn url(component: &Value) -> Option<Package> {
    [&component["@id"], &component["identifiers"]["purl"]]
        .into_iter()
        .find_map(|it| Package::parse(it.as_str()?))
}

/// The exceptions that statements grant to an artifact at the time `now`.
///
/// `rules` are those that speak for it, and `documents` must be all of its OpenVEX attestations. A statement that was made before
/// `not_before` grants nothing.
pub fn vex_grants(
    rules: &[&VexRule],
    profile: &Profile,
    documents: &[VexDocument],
    not_before: Micros,
    now: Micros,
) -> Vec<Grant> {
    let artifact = &profile.review.artifact;
    let all =
        || documents.iter().flat_map(|document| document.statements.iter().map(move |it| (document, it)));
    let max_age = |document: &VexDocument| {
        rules
            .iter()
            .filter(|rule| document.keys.iter().any(|key| rule.keys.contains(key)))
            .map(|rule| rule.max_age)
            .max()
    };
    let is_own = |it: &Statement| artifact.content_digests().any(|digest| it.digest == Some(digest));
    let grants = |advisory: &Names| {
        let signed = || {
            all().filter(|(document, it)| max_age(document).is_some() && is_own(it) && it.answers(advisory))
        };
        let latest = signed().filter_map(|(_, it)| it.time).max()?;
        let is_against = |it: &Statement| {
            it.justification.is_none() && it.mentions(advisory) && (is_own(it) || it.digest.is_none())
        };
        if all().any(|(_, it)| is_against(it) && it.time.is_none_or(|time| time >= latest))
            || latest <= not_before
            || latest > after(now, CLOCK_SKEW)
        {
            return None;
        }
        // A document has one statement for each component.
        let grant = |(document, it): (&VexDocument, &Statement)| {
            let exception = Exception {
                artifact: artifact.sha256,
                product: None,
                advisory: advisory.id.clone(),
                expires: Some(after(latest, max_age(document)?)).filter(|end| *end > now)?,
                reason: it.reason.clone(),
                justification: it.justification,
                manifests: Vec::new(),
                index: document.index,
            };
            Some(Grant { exception, components: it.components.clone() })
        };
        Some(Vec::from_iter(signed().filter(|(_, it)| it.time == Some(latest)).filter_map(grant)))
    };
    let advisories: BTreeMap<_, _> = profile.advisories().map(|it| (&it.names.id, &it.names)).collect();
    advisories.into_values().filter_map(grants).flatten().collect()
}

fn after(time: Micros, duration: Duration) -> Micros {
    Micros::new(time.get().saturating_add(u64::try_from(duration.as_micros()).unwrap_or(u64::MAX)))
}
