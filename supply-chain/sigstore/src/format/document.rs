//! The files in which attestations are distributed.

use std::borrow::Cow;
use std::collections::BTreeMap;

use quorate_client::Bytes;
use quorate_core::text;
use quorate_verdict::{Sbom, SbomError, allowance};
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
    pub(crate) bytes: Bytes,
    pub(crate) statement: Statement,
    pub(crate) envelope: Option<Envelope>,
    pub(crate) bundle: Option<Bundle>,
}

impl Document {
    /// Parses a file that holds one document, or several as JSON Lines.
    ///
    /// The responses of GitHub's and npm's APIs, PEP 740 files and envelopes with a `cert` are converted to bundles.
    pub fn parse_all(file: Vec<u8>) -> Result<Vec<Self>, Error> {
        let text = text::read(&file).map_err(|error| Error::invalid(WHAT, error))?;
        let mut documents = Vec::new();
        let values = json::split(WHAT, text.as_bytes())?;
        let is_single = values.len() == 1;
        for value in values {
            match published::bundles(value)? {
                Some(bundles) => documents.extend(bundles),
                None if is_single => {
                    drop(text);
                    return Ok(vec![Self::parse(file)?]);
                }
                None => documents.push(value.to_vec()),
            }
        }
        documents.into_iter().map(Self::parse).collect()
    }

    pub(crate) fn parse(bytes: Vec<u8>) -> Result<Self, Error> {
        json::within(WHAT, bytes.len(), || Self::read(bytes.into()))
    }

    fn read(bytes: Bytes) -> Result<Self, Error> {
        let text = match allowance::restore(&bytes).map_err(json::exceeded(WHAT))? {
            Cow::Borrowed(text) => bytes.slice_ref(text),
            Cow::Owned(text) => text.into(),
        };
        let has_fields = allowance::keep(|| {
            let fields: BTreeMap<String, IgnoredAny> = json::parse(WHAT, &text)?;
            Ok::<_, Error>(
                ["subject", "payload", "verificationMaterial"].map(|field| fields.contains_key(field)),
            )
        })?;
        let (statement, envelope, bundle) = match has_fields {
            [true, false, false] => (Statement::parse(&text)?, None, None),
            [false, true, false] => {
                let envelope = json::parse("envelope", &text)?;
                (Statement::in_envelope(&envelope)?, Some(envelope), None)
            }
            [false, false, true] => {
                let bundle = Bundle::parse_shared(&text)?;
                let Content::Envelope(envelope) = &bundle.content else {
                    return Err(Error::invalid(
                        WHAT,
                        "this bundle holds a signature of a file, not an in-toto statement",
                    ));
                };
                (Statement::in_envelope(envelope)?, Some(envelope.clone()), Some(bundle))
            }
            // With the fields of two formats, another tool could read a statement other than the one verified here.
            _ => {
                return Err(Error::invalid(
                    WHAT,
                    "expected an in-toto statement, a DSSE envelope or a Sigstore bundle",
                ));
            }
        };
        allowance::require_small_result().map_err(json::exceeded(WHAT))?;
        Ok(Self { bytes, statement, envelope, bundle })
    }

    /// Fails if a verdict would refuse the document's subjects because it exceeds a limit of SBOMs.
    pub(crate) fn check_limits(&self) -> Result<(), Error> {
        match Sbom::parse(&self.bytes) {
            Err(SbomError::Limit(limit)) => Err(Error::invalid(WHAT, limit)),
            _ => Ok(()),
        }
    }

    /// The document exactly as it was given, or the bundle to which it was converted.
    pub fn bytes(&self) -> &[u8] {
        &self.bytes
    }

    /// The text of the statement, which is what its signatures cover.
    pub fn payload(&self) -> &[u8] {
        self.envelope.as_ref().map_or(&self.bytes, |envelope| &envelope.payload.0)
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
