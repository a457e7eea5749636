//! The customer's trust file: a trust policy for the status ledger, whose comments also pin the product and the publisher.

use std::fmt;

use quorate_core::hash::{Hash, sha256};
use quorate_core::key::{SignatureType, VerifierKey};
use quorate_core::policy::Policy;
use quorate_core::text;

use crate::refusal::Refusal;

/// The longest trust file that is read.
pub const MAX_TRUST_BYTES: usize = 64 << 10;

const PREFIX: &str = "# quorate-status-";

/// What a customer trusts for one product. Prints as its file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Trust {
    /// The product whose status it verifies.
    pub product: String,
    /// The key that signs the statuses.
    pub publisher: VerifierKey,
    /// No status counts for longer, whatever expiry it states.
    pub max_lifetime_secs: u64,
    /// It lists one log, and requires cosignatures.
    pub policy: Policy,
}

impl Trust {
    /// Reads a trust file, also as editors and mail programs save it.
    pub fn parse(file: &[u8]) -> Result<Self, Refusal> {
        if file.len() > MAX_TRUST_BYTES {
            return Err(invalid(format!("it is longer than {MAX_TRUST_BYTES} bytes")));
        }
        let text = text::read(file).map_err(invalid)?;
        let product = field(&text, "product")?;
        // It becomes part of a path or a URL.
        let is_allowed = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || ".-_+~".contains(c);
        if !product.starts_with(|c: char| c.is_ascii_alphanumeric()) || !product.chars().all(is_allowed) {
            return Err(invalid("the name of its product is invalid"));
        }
        let publisher = VerifierKey::parse(field(&text, "publisher")?).map_err(invalid)?;
        if publisher.kind() != SignatureType::Ed25519 {
            return Err(invalid("the publisher's key is not of the type Ed25519"));
        }
        let max_lifetime_secs = field(&text, "max-lifetime")?
            .parse()
            .map_err(|_| invalid("its max-lifetime is not a number of seconds"))?;
        let policy = Policy::parse(&text).map_err(invalid)?;
        if policy.logs().len() != 1 || policy.threshold() == 0 {
            return Err(invalid("it must list one log, and require cosignatures"));
        }
        Ok(Self { product: product.to_owned(), publisher, max_lifetime_secs, policy })
    }

    /// The product whose status it verifies.
    pub fn product(&self) -> &str {
        &self.product
    }

    /// Identifies the series of statuses. It leaves the cluster out, so that a new trust file after a restore continues the series.
    pub fn series(&self) -> Hash {
        sha256(&[self.publisher.public_key(), self.product.as_bytes()])
    }

    /// The SHA-256 of the file as the publisher writes it.
    pub fn sha256(&self) -> Hash {
        sha256(&[self.to_string().as_bytes()])
    }
}

impl fmt::Display for Trust {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{PREFIX}product {}", self.product)?;
        writeln!(f, "{PREFIX}publisher {}", self.publisher)?;
        writeln!(f, "{PREFIX}max-lifetime {}", self.max_lifetime_secs)?;
        f.write_str(&String::from_utf8_lossy(&self.policy.to_bytes()))
    }
}

fn field<'a>(text: &'a str, name: &str) -> Result<&'a str, Refusal> {
    let mut values =
        text.lines().filter_map(|line| line.strip_prefix(PREFIX)?.strip_prefix(name)?.strip_prefix(' '));
    match (values.next(), values.next()) {
        (Some(value), None) => Ok(value),
        _ => Err(invalid(format!("it must have one line `{PREFIX}{name}`"))),
    }
}

fn invalid(problem: impl fmt::Display) -> Refusal {
    Refusal::Trust(problem.to_string())
}
