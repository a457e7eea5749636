//! A rule together with its trusted root, so that it can be compared and stored independently of the numbers of one registry.

use std::fmt;

use quorate_core::hash::sha256;
use quorate_signature::PublicKey;
use serde_json::Value;

use super::roots::documents;
use super::rule::{RootId, Rule};
use crate::error::Error;
use crate::trust::root::TrustedRoot;

/// No stored root has this number.
const UNNUMBERED: RootId = RootId(0);

/// A rule as an administrator writes it. [`Signers::rule_for`](crate::Signers::rule_for) turns it into a [`Rule`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RuleDefinition {
    pub(super) rule: Rule,
    /// The documents of the trusted root, for an outside signer. There are none if the root was withdrawn.
    pub(super) root: Option<Vec<Value>>,
}

impl RuleDefinition {
    pub(super) fn new(rule: &Rule, root: Option<Vec<Value>>) -> Self {
        Self { rule: rule.with_root(UNNUMBERED), root }
    }

    /// A key that may submit entries to the log or, with a trusted root, whose bundles count if that root proves them.
    pub fn key(key: &PublicKey, root: Option<&[TrustedRoot]>) -> Result<Self, Error> {
        Ok(match root {
            Some(root) => Self::new(&Rule::outside_key(key, UNNUMBERED), Some(documents(root)?)),
            None => Self::new(&Rule::key(key), None),
        })
    }

    /// See [`Rule::identity`].
    pub fn identity(pattern: &str, issuer: &str, chain_pem: &[u8]) -> Result<Self, Error> {
        Ok(Self::new(&Rule::identity(pattern, issuer, chain_pem)?, None))
    }

    /// See [`Rule::outside_identity`].
    pub fn outside_identity(pattern: &str, issuer: &str, root: &[TrustedRoot]) -> Result<Self, Error> {
        Ok(Self::new(&Rule::outside_identity(pattern, issuer, UNNUMBERED)?, Some(documents(root)?)))
    }

    /// See [`Rule::with_source`].
    pub fn with_source(self, repository: Option<&str>, reference: Option<&str>) -> Result<Self, Error> {
        Ok(Self { rule: self.rule.with_source(repository, reference)?, ..self })
    }

    /// The rule, whose root has no meaningful number.
    pub const fn rule(&self) -> &Rule {
        &self.rule
    }

    /// The trusted root as JSON Lines, which [`TrustedRoot::parse_all`] reads back. The text is empty if the root was withdrawn.
    pub fn trusted_root(&self) -> Option<String> {
        Some(self.root.as_ref()?.iter().map(|document| format!("{document}\n")).collect())
    }
}

/// Unlike a [`Rule`], it shows a digest of the authorities and of the root, so different definitions look different.
impl fmt::Display for RuleDefinition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let digest = |parts: &[&[u8]]| sha256(parts).to_string().chars().take(16).collect::<String>();
        let mut conditions = self.rule.conditions();
        if !self.rule.authorities().is_empty() {
            conditions.push(format!("CA {}", digest(&self.rule.authorities())));
        }
        conditions.extend(self.trusted_root().map(|root| match root.as_str() {
            "" => "withdrawn trusted root".to_owned(),
            root => format!("trusted root {}", digest(&[root.as_bytes()])),
        }));
        self.rule.describe(f, &conditions)
    }
}
