//! One rule of a signer: whose signatures it is about, and who must vouch for them.
//!
//! A rule without a trusted root admits entries to the log. A rule with one admits only the bundles that this root proves, so an
//! outside party never gains the right to write to the log. A restriction is stored only if it is set: earlier releases reject
//! unknown fields, so they read every other rule and cannot overlook a restriction.

use std::fmt;
use std::time::Duration;

use quorate_client::Micros;
use quorate_core::hash::sha256;
use quorate_signature::PublicKey;
use quorate_verdict::matches_wildcard;
use serde::{Deserialize, Serialize};

use super::certificate::read_authorities;
use super::credential::{Credential, SignerId};
use super::pattern::{is_outside_call, is_workflow, matches_identity, matches_location};
use crate::error::Error;
use crate::format::json::Base64;

/// Admits one key, or the certificates of an authority whose identity matches a pattern.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rule(Kind);

/// The number under which a trusted root is stored. It stays the same when the root is updated.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct RootId(pub u32);

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
enum Kind {
    Key(Base64),
    OutsideKey { key: Base64, root: RootId },
    Identity(Identity),
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Identity {
    pattern: String,
    issuer: String,
    /// Empty if there is a root.
    authorities: Vec<Base64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    root: Option<RootId>,
    #[serde(skip_serializing_if = "Option::is_none")]
    source_repository: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    source_ref: Option<String>,
}

/// What a rule requires of a certificate, apart from its authority.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct IdentityPattern<'a> {
    /// The pattern of the identity.
    pub pattern: &'a str,
    /// The OIDC issuer.
    pub issuer: &'a str,
    /// The pattern of the source repository.
    pub source_repository: Option<&'a str>,
    /// The pattern of the source ref.
    pub source_ref: Option<&'a str>,
}

/// How the pattern of an identity is read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Matching {
    Strict,
    /// As the gateways of earlier releases read it: `*` is any text, and any repository may call a workflow.
    Plain,
}

impl Rule {
    /// Admits signatures that name this key directly.
    pub fn key(key: &PublicKey) -> Self {
        Self(Kind::Key(Base64(key.der().into())))
    }

    /// Admits certificates from the authorities in a PEM file. `docs/sigstore.md` describes the pattern.
    pub fn identity(pattern: &str, issuer: &str, chain_pem: &[u8]) -> Result<Self, Error> {
        let identity = Identity::new(pattern, issuer)?;
        Ok(Self(Kind::Identity(Identity { authorities: read_authorities(chain_pem)?, ..identity })))
    }

    /// Admits the bundles of this key that a [stored root](crate::Signers::add_root) proves.
    pub fn outside_key(key: &PublicKey, root: RootId) -> Self {
        Self(Kind::OutsideKey { key: Base64(key.der().into()), root })
    }

    /// Admits the bundles of matching identities that a [stored root](crate::Signers::add_root) proves.
    pub fn outside_identity(pattern: &str, issuer: &str, root: RootId) -> Result<Self, Error> {
        Ok(Self(Kind::Identity(Identity { root: Some(root), ..Identity::new(pattern, issuer)? })))
    }

    /// Also requires the certificate to name a source repository and a ref that match these patterns.
    ///
    /// Without a repository, a workflow counts only if it built its own repository, or one that the identity's pattern covers.
    pub fn with_source(mut self, repository: Option<&str>, reference: Option<&str>) -> Result<Self, Error> {
        if repository == Some("") {
            return Err(Error::invalid("source repository", "it may not be empty"));
        }
        if reference.is_some_and(|it| !it.starts_with("refs/") && it != "*") {
            return Err(Error::invalid(
                "source ref",
                "expected a full ref, such as refs/heads/main or refs/tags/v*",
            ));
        }
        match &mut self.0 {
            Kind::Identity(identity) => {
                identity.source_repository = repository.map(str::to_owned);
                identity.source_ref = reference.map(str::to_owned);
            }
            _ if repository.or(reference).is_none() => {}
            _ => return Err(Error::invalid("source", "only a certificate names its source; a key does not")),
        }
        Ok(self)
    }

    /// The key that it admits, unless it is a rule for certificates.
    pub fn public_key(&self) -> Option<PublicKey> {
        match &self.0 {
            Kind::Key(key) | Kind::OutsideKey { key, .. } => PublicKey::from_der(&key.0).ok(),
            Kind::Identity(_) => None,
        }
    }

    /// The certificates that it admits, unless it is a rule for a key.
    pub fn identity_pattern(&self) -> Option<IdentityPattern<'_>> {
        let Kind::Identity(identity) = &self.0 else { return None };
        Some(IdentityPattern {
            pattern: &identity.pattern,
            issuer: &identity.issuer,
            source_repository: identity.source_repository.as_deref(),
            source_ref: identity.source_ref.as_deref(),
        })
    }

    /// The certificates (DER) of its authorities. A rule for a key or with a trusted root has none.
    pub fn authorities(&self) -> Vec<&[u8]> {
        match &self.0 {
            Kind::Key(_) | Kind::OutsideKey { .. } => Vec::new(),
            Kind::Identity(identity) => identity.authorities.iter().map(|der| der.0.as_slice()).collect(),
        }
    }

    /// The trusted root that must prove a bundle, if it is a rule for an outside signer.
    pub const fn root(&self) -> Option<RootId> {
        match &self.0 {
            Kind::Key(_) => None,
            Kind::OutsideKey { root, .. } => Some(*root),
            Kind::Identity(identity) => identity.root,
        }
    }

    /// Whether it admits everything that `narrow` does and more, as far as their patterns show.
    pub(super) fn is_wider_than(&self, narrow: &Self) -> bool {
        let has_same_authority = self.authorities() == narrow.authorities() && self.root() == narrow.root();
        has_same_authority && self.covers(narrow) && !narrow.covers(self)
    }

    /// Whether it is about every signer that `narrow` is about, as far as their patterns show, and both are for the log or both are for
    /// an outside signer. Their authorities and trusted roots may differ.
    pub fn covers(&self, narrow: &Self) -> bool {
        let source_covers = |wide: Option<&str>, narrow: Option<&str>| {
            wide.is_none_or(|wide| matches_wildcard(wide, narrow.unwrap_or("*")))
        };
        let is_about_all = match (self.identity_pattern(), narrow.identity_pattern()) {
            (Some(wide), Some(narrow)) => {
                let adds_callers = wide.source_repository.is_none()
                    && narrow.pattern.contains("://")
                    && narrow
                        .source_repository
                        .is_some_and(|it| is_outside_call(wide.pattern, narrow.pattern, it));
                wide.issuer == narrow.issuer
                    && !adds_callers
                    && matches_wildcard(wide.pattern, narrow.pattern)
                    && source_covers(wide.source_repository, narrow.source_repository)
                    && source_covers(wide.source_ref, narrow.source_ref)
            }
            _ => self.signer() == narrow.signer(),
        };
        is_about_all && self.root().is_some() == narrow.root().is_some()
    }

    /// The same rule with another number for its trusted root, if it has one.
    pub(super) fn with_root(&self, id: RootId) -> Self {
        let mut rule = self.clone();
        match &mut rule.0 {
            Kind::OutsideKey { root, .. } | Kind::Identity(Identity { root: Some(root), .. }) => *root = id,
            Kind::Key(_) | Kind::Identity(_) => {}
        }
        rule
    }

    /// Describes the issuer and the source.
    pub(super) fn conditions(&self) -> Vec<String> {
        let Kind::Identity(rule) = &self.0 else { return Vec::new() };
        let mut conditions = vec![format!("issuer {}", rule.issuer)];
        conditions.extend(rule.source_repository.iter().map(|it| format!("source repository {it}")));
        conditions.extend(rule.source_ref.iter().map(|it| format!("source ref {it}")));
        conditions
    }

    pub(super) fn describe(&self, f: &mut fmt::Formatter<'_>, conditions: &[String]) -> fmt::Result {
        match &self.0 {
            Kind::Identity(rule) => write!(f, "identity:{}", rule.pattern)?,
            Kind::Key(_) | Kind::OutsideKey { .. } => write!(f, "{}", self.signer())?,
        }
        if conditions.is_empty() { Ok(()) } else { write!(f, " ({})", conditions.join(", ")) }
    }

    /// The key, or the pattern read as one identity.
    pub fn signer(&self) -> SignerId {
        match &self.0 {
            Kind::Key(key) | Kind::OutsideKey { key, .. } => SignerId::key(sha256(&[&key.0])),
            Kind::Identity(identity) => SignerId::identity(&identity.pattern),
        }
    }

    /// Whether the rule is about this signer, going by what its certificate claims. The error says which claim is in the way.
    pub(super) fn is_about(&self, credential: &Credential, matching: Matching) -> Result<bool, String> {
        let (rule, certificate) = match (&self.0, &credential.certificate) {
            // Not within a certificate: anyone can wrap a registered key in one that names another identity.
            (Kind::Key(key) | Kind::OutsideKey { key, .. }, None) => {
                return Ok(key.0 == credential.key().der());
            }
            (Kind::Identity(rule), Some(certificate)) => (rule, certificate),
            _ => return Ok(false),
        };
        let Some((kind, identity)) = &certificate.identity else { return Ok(false) };
        if credential.issuer() != Some(&rule.issuer) || !matches_wildcard(&rule.pattern, identity) {
            return Ok(false);
        }
        if matching == Matching::Strict && !matches_identity(&rule.pattern, *kind, identity) {
            return Err(format!("the pattern {} does not match its identity part by part", rule.pattern));
        }
        if matching == Matching::Strict
            && rule.source_repository.is_none()
            && let Some(source) = &certificate.source_repository
            && is_workflow(identity)
            && is_outside_call(&rule.pattern, identity, source)
        {
            return Err(format!(
                "its workflow was called by {source}, and only a rule with `--source-repository {source}` admits that"
            ));
        }
        for (what, required, claimed) in [
            ("source repository", &rule.source_repository, &certificate.source_repository),
            ("source ref", &rule.source_ref, &certificate.source_ref),
        ] {
            let Some(required) = required else { continue };
            match claimed {
                Some(claimed) if matches_location(required, claimed) => {}
                Some(claimed) => return Err(format!("its {what} is {claimed}, not {required}")),
                None => return Err(format!("it names no {what}, and {required} is required")),
            }
        }
        Ok(true)
    }

    /// Whether it admits a signature that the ledger recorded at `time`, without any outside proof.
    pub(super) fn admits(
        &self,
        credential: &Credential,
        time: Micros,
        skew: Duration,
        matching: Matching,
    ) -> Result<bool, String> {
        if self.root().is_some() || !self.is_about(credential, matching)? {
            return Ok(false);
        }
        let (Kind::Identity(rule), Some(certificate)) = (&self.0, &credential.certificate) else {
            return Ok(true);
        };
        certificate.chains_to(&rule.authorities, time, skew).map_err(|error| error.to_string())?;
        Ok(certificate.is_for_code_signing)
    }
}

impl Identity {
    fn new(pattern: &str, issuer: &str) -> Result<Self, Error> {
        if pattern.is_empty() || issuer.is_empty() {
            return Err(Error::invalid("identity", "neither the pattern nor the issuer may be empty"));
        }
        Ok(Self { pattern: pattern.into(), issuer: issuer.into(), ..Self::default() })
    }
}

impl fmt::Display for RootId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl fmt::Display for Rule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut conditions = self.conditions();
        conditions.extend(self.root().map(|root| format!("trusted root {root}")));
        self.describe(f, &conditions)
    }
}
