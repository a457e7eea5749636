//! The files in which attestations are distributed.

use std::collections::BTreeMap;

use quorate_core::text::restore;
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};

use super::bundle::{Bundle, Content};
use super::envelope::Envelope;
use super::statement::Statement;
use super::{json, published};
use crate::error::Error;

const WHAT: &str = "attestation";

/// How a statement is packaged.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Format {
    /// A bare statement, which has no signature.
    Statement,
    /// A DSSE envelope.
    Dsse,
    /// A Sigstore bundle that contains a DSSE envelope.
    Bundle,
}

/// One in-toto statement with its original bytes. Its signatures have not been verified.
#[derive(Debug, Clone)]
pub struct Document {
    pub(crate) bytes: Vec<u8>,
    pub(crate) statement: Statement,
    pub(crate) envelope: Option<Envelope>,
    pub(crate) bundle: Option<Bundle>,
}

impl Document {
    /// Parses a file that holds one document, or several as JSON Lines.
    ///
    /// The responses of GitHub's and npm's APIs, PEP 740 files and envelopes with a `cert` are converted to bundles.
    pub fn parse_all(file: Vec<u8>) -> Result<Vec<Self>, Error> {
        let (text, mut documents) = (restore(&file), Vec::new());
        let values = json::split(WHAT, &text)?;
        for value in &values {
            match published::bundles(value)? {
                Some(bundles) => documents.extend(bundles),
                None if values.len() == 1 => return Ok(vec![Self::parse(file)?]),
                None => documents.push(value.to_vec()),
            }
        }
        documents.into_iter().map(Self::parse).collect()
    }

    pub(crate) fn parse(bytes: Vec<u8>) -> Result<Self, Error> {
        let text = restore(&bytes);
        let fields: BTreeMap<String, IgnoredAny> = json::parse(WHAT, &text)?;
        let (envelope, bundle) =
            match ["subject", "payload", "verificationMaterial"].map(|field| fields.contains_key(field)) {
                [true, false, false] => (None, None),
                [false, true, false] => (Some(json::parse("envelope", &text)?), None),
                [false, false, true] => {
                    let bundle = Bundle::parse(&text)?;
                    let Content::Envelope(envelope) = &bundle.content else {
                        return Err(Error::invalid(
                            WHAT,
                            "this bundle holds a signature of a file, not an in-toto statement",
                        ));
                    };
                    (Some(envelope.clone()), Some(bundle))
                }
                // With the fields of two formats, another tool could read a statement other than the one verified here.
                _ => {
                    return Err(Error::invalid(
                        WHAT,
                        "expected an in-toto statement, a DSSE envelope or a Sigstore bundle",
                    ));
                }
            };
        let statement = envelope.as_ref().map_or_else(|| Statement::parse(&text), Statement::in_envelope)?;
        Ok(Self { bytes, statement, envelope, bundle })
    }

    /// The document exactly as it was given, or the bundle to which it was converted.
    pub fn bytes(&self) -> &[u8] {
        &self.bytes
    }

    /// The statement in it.
    pub const fn statement(&self) -> &Statement {
        &self.statement
    }

    /// How the statement is packaged.
    pub const fn format(&self) -> Format {
        match (&self.bundle, &self.envelope) {
            (Some(_), _) => Format::Bundle,
            (None, Some(_)) => Format::Dsse,
            (None, None) => Format::Statement,
        }
    }
}
