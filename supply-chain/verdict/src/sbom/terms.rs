//! The vocabulary of SPDX 3. JSON-LD can write a name as a term of SPDX's context, as an IRI, or as the document itself defines.

use std::borrow::Cow;
use std::collections::BTreeMap;

use serde_json::Value;

use crate::allowance::{self, Limit};

/// A longer definition is not an IRI of SPDX, and would be copied for each use.
const MAX_DEFINITION: usize = 256;

/// The properties that are read.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Property {
    Type,
    Name,
    Version,
    PackageUrl,
    /// The package URL in drafts of SPDX 3. It has never been the key, so it is only an alias.
    DraftPackageUrl,
    Purpose,
    DownloadLocation,
    SourceInfo,
    RootElement,
    ExternalIdentifier,
    Identifier,
    ContentIdentifier,
    ContentIdentifierValue,
    VerifiedUsing,
    Algorithm,
    HashValue,
}

impl Property {
    /// Those that determine a key, and so may have only one value.
    pub(super) const SINGLE: [Self; 6] =
        [Self::Name, Self::Version, Self::PackageUrl, Self::Identifier, Self::Algorithm, Self::HashValue];

    /// Converters leave some names of SPDX 2 and CycloneDX in place.
    pub(super) fn of(term: &str) -> Option<Self> {
        Some(match term {
            "type" | "@type" => Self::Type,
            "name" | "fileName" => Self::Name,
            "software_packageVersion" | "versionInfo" | "version" => Self::Version,
            "software_packageUrl" | "purl" => Self::PackageUrl,
            "packageUrl" => Self::DraftPackageUrl,
            "software_primaryPurpose" | "primaryPackagePurpose" => Self::Purpose,
            "software_downloadLocation" | "downloadLocation" => Self::DownloadLocation,
            "software_sourceInfo" | "sourceInfo" => Self::SourceInfo,
            "rootElement" | "documentDescribes" => Self::RootElement,
            "externalIdentifier" | "externalRefs" => Self::ExternalIdentifier,
            "identifier" | "referenceLocator" => Self::Identifier,
            "software_contentIdentifier" | "contentIdentifier" => Self::ContentIdentifier,
            "software_contentIdentifierValue" | "contentIdentifierValue" => Self::ContentIdentifierValue,
            "verifiedUsing" | "checksums" | "hashes" => Self::VerifiedUsing,
            "algorithm" | "alg" => Self::Algorithm,
            "hashValue" | "checksumValue" | "content" => Self::HashValue,
            _ => return None,
        })
    }
}

/// The terms and prefixes that a document defines. A definition applies until the end of the document.
#[derive(Default)]
pub(super) struct Terms(BTreeMap<String, String>);

impl Terms {
    /// Adds the definitions in the value of a `@context`.
    pub(super) fn define(&mut self, context: &Value) -> Result<(), Limit> {
        for item in context.as_array().into_iter().flatten() {
            self.define(item)?;
        }
        for (term, definition) in context.as_object().into_iter().flatten() {
            let target = definition.as_str().or_else(|| definition["@id"].as_str());
            // The terms of SPDX keep their meaning, so that a definition cannot hide a component.
            if let Some(target) = target
                && target.len() <= MAX_DEFINITION
                && Property::of(term).is_none()
            {
                if !self.0.contains_key(term) {
                    allowance::spend(4 * size_of::<String>() + term.len() + MAX_DEFINITION)?;
                }
                self.0.insert(term.clone(), target.to_owned());
            }
            if let Some(scoped) = definition.get("@context") {
                self.define(scoped)?;
            }
        }
        Ok(())
    }

    /// The name that SPDX's context has for a property, a class or an entry of a vocabulary.
    pub(super) fn name<'a>(&self, written: &'a str) -> Result<Cow<'a, str>, Limit> {
        if written.len() > Limit::FIELD {
            return Err(allowance::exceed(Limit::Field));
        }
        let defined = self.0.get(written);
        let iri = defined.map_or(written, String::as_str);
        let expanded =
            iri.split_once(':').and_then(|(prefix, rest)| Some(self.0.get(prefix)?.clone() + rest));
        Ok(match (compact(expanded.as_deref().unwrap_or(iri)), defined) {
            (Some(name), _) => name.into(),
            (None, Some(target)) if !target.contains(':') => target.clone().into(),
            (None, _) => written.into(),
        })
    }
}

/// Turns `https://spdx.org/rdf/3.0.1/terms/Software/File` and `spdx:Software/File` into `software_File`.
fn compact(iri: &str) -> Option<String> {
    let path = match iri.strip_prefix("spdx:") {
        Some(path) => path,
        None => iri.split_once("spdx.org/rdf/3")?.1.split_once("/terms/")?.1,
    };
    let (profile, name) = path.split_once('/')?;
    Some(match name.split_once('/') {
        Some((_vocabulary, entry)) => entry.to_owned(),
        None if profile == "Core" => name.to_owned(),
        None => format!("{}_{name}", profile.to_ascii_lowercase()),
    })
}
