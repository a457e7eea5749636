//! The URL and public key of a log. A successor has another descriptor.

use quorate_client::{Checkpoint, Hash, SignedNote};
use quorate_core::hash::sha256;
use quorate_core::key::{SignatureType, VerifierKey};
use quorate_core::tree::Frontier;
use quorate_keys::Key;
use serde::{Deserialize, Serialize};
use url::Url;

use super::layout;
use crate::error::Error;
use crate::format::json;

const FORMAT: u32 = 1;

/// Identifies a log to its clients.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Descriptor {
    /// The base URL, without a trailing slash.
    pub url: String,
    /// The log key. Its name is the log's origin, which cosign requires to be the host name in the URL.
    pub key: VerifierKey,
}

#[derive(Serialize, Deserialize)]
pub(super) struct Stored {
    format: u32,
    url: String,
    key: String,
}

impl From<&Descriptor> for Stored {
    fn from(descriptor: &Descriptor) -> Self {
        Self { format: FORMAT, url: descriptor.url.clone(), key: descriptor.key.to_string() }
    }
}

impl Stored {
    /// `source` is the ledger key that held it.
    pub(super) fn parse(self, source: Key) -> Result<Descriptor, Error> {
        let Self { format, url, key } = self;
        if format != FORMAT {
            return Err(Error::invalid(
                "Sigstore log",
                format!("its format {format} needs a newer release of Quorate"),
            ));
        }
        Ok(Descriptor { url, key: key.parse().map_err(|_| Error::damaged_key(source))? })
    }
}

impl Descriptor {
    pub(crate) fn new(url: &str, public_key: &[u8; 32]) -> Result<Self, Error> {
        let invalid = || {
            Error::invalid(
                "URL",
                "expected the address at which cosign reaches the gateways, such as https://log.example.org",
            )
        };
        let url = Url::parse(url).map_err(|_| invalid())?;
        let has_extras = url.authority().contains('@') || url.query().is_some() || url.fragment().is_some();
        let host = url
            .host_str()
            .filter(|_| matches!(url.scheme(), "http" | "https") && !has_extras)
            .ok_or_else(invalid)?;
        let key = VerifierKey::new(host.trim_matches(['[', ']']), SignatureType::Ed25519, public_key)
            .map_err(|_| invalid())?;
        Ok(Self { url: url.as_str().trim_end_matches('/').to_owned(), key })
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        json::encode(&Stored::from(self))
    }

    pub(crate) fn decode(value: &[u8]) -> Result<Self, Error> {
        let stored: Stored =
            serde_json::from_slice(value).map_err(|_| Error::damaged_key(layout::DESCRIPTOR))?;
        stored.parse(layout::DESCRIPTOR)
    }

    /// Sigstore's log ID: the key ID of a signed note before it is truncated.
    pub(crate) fn id(&self) -> Hash {
        sha256(&[self.key.name().as_bytes(), b"\n", &[self.key.kind().to_byte()], self.key.public_key()])
    }

    pub(crate) fn checkpoint(&self, tree: &Frontier) -> Checkpoint {
        Checkpoint { origin: self.key.name().to_owned(), size: tree.size(), root: tree.root() }
    }

    pub(crate) fn has_signed(&self, note: &SignedNote) -> bool {
        note.clone().open(std::slice::from_ref(&self.key)).is_ok_and(|opened| opened.is_signed_by(&self.key))
    }
}
