//! Combines the checks of a bundle into the proof of when its signature existed.

use quorate_base::time::rfc3339_secs;
use quorate_client::Micros;
use quorate_signature::PublicKey;

use super::body::Signed;
use super::chain::{self, Usage};
use super::root::{Log, Services, TrustedRoot};
use super::{der, rekor, timestamp};
use crate::error::Error;
use crate::format::bundle::{Bundle, Content, MEDIA_TYPE_0_1, MEDIA_TYPES};
use crate::signer::credential::Credential;

/// The most log entries, and the most timestamps, in one bundle. Each costs signature checks.
const MAX_EVIDENCE: usize = 10;

/// A signature that a trusted root vouches for. Its signer may be anyone whom the root's authorities certify.
///
/// Its times are upper bounds: the signature existed by then. Anyone can have an old signature timestamped or logged again, and can
/// remove evidence from a bundle.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Proof {
    /// The key or certificate that made the signature.
    pub credential: Credential,
    /// The earliest time that a log or a timestamp authority has signed.
    pub earliest: Micros,
    /// The latest such time.
    pub latest: Micros,
}

impl TrustedRoot {
    /// Verifies a bundle offline. One without a certificate must be signed with one of `keys`.
    ///
    /// The bundle needs a log entry if the root lists logs, an SCT if it lists CT logs, and always a signed time. Its certificate must
    /// have been valid at every such time. The caller checks the signer's identity, and what was signed.
    pub fn verify(&self, bundle: &Bundle, keys: &[PublicKey]) -> Result<Proof, Error> {
        self.services.verify(bundle, keys).map_err(Error::NotProven)
    }
}

impl Services {
    fn verify(&self, bundle: &Bundle, keys: &[PublicKey]) -> Result<Proof, String> {
        if !MEDIA_TYPES.contains(&bundle.media_type.as_str()) {
            return Err("its mediaType is not that of version 0.1, 0.2 or 0.3".to_owned());
        }
        if bundle.log_entries.len().max(bundle.timestamps.len()) > MAX_EVIDENCE {
            return Err(format!("it has more than {MAX_EVIDENCE} log entries or timestamps"));
        }
        let (credential, signature) = signer(bundle, keys)?;
        let logs = self.verify_entries(&Signed { bundle, signature, key: credential.key() })?;
        let mut times: Vec<_> = logs.iter().filter_map(|(_, time)| *time).collect();

        // For an attestation in a registry, cosign 2 has the whole envelope timestamped, which includes the signature.
        let messages = match bundle.content {
            Content::Message(_) => &[signature][..],
            Content::Envelope(_) => &[signature, &bundle.envelope_json],
        };
        let mut problem = "it has neither a signed entry timestamp nor an RFC 3161 timestamp".to_owned();
        for response in &bundle.timestamps {
            // A bundle may also carry timestamps for other verifiers.
            match timestamp::verify(&response.0, messages, &self.timestamp_authorities) {
                Ok(time) => times.push(time),
                Err(why) => problem = why,
            }
        }
        times.sort_unstable();
        let (Some(&earliest), Some(&latest)) = (times.first(), times.last()) else { return Err(problem) };

        for (log, own_time) in logs {
            let times = own_time.map_or([earliest, latest], |time| [time; 2]);
            if let Some(time) = times.into_iter().find(|time| !log.is_valid_at(*time)) {
                return Err(format!("the key of its log was not valid at {}", rfc3339_secs(time.as_secs())));
            }
        }
        if let Some(certificate) = &bundle.certificate {
            times.into_iter().try_for_each(|time| self.verify_certificate(certificate, time))?;
        }
        Ok(Proof { credential, earliest, latest })
    }

    /// The logs that hold the signature, each with the time that it signed. Entries of other logs are ignored.
    fn verify_entries(&self, signed: &Signed<'_>) -> Result<Vec<(&Log, Option<Micros>)>, &'static str> {
        let (bundle, mut logs) = (signed.bundle, Vec::new());
        for entry in &bundle.log_entries {
            if let Some(log) = self.tlogs.iter().find(|log| log.log_id.key_id == entry.log_id.key_id) {
                let version = signed.match_entry(&entry.canonicalized_body.0)?;
                logs.push((log, rekor::verify(entry, log, version, bundle.media_type != MEDIA_TYPE_0_1)?));
            }
        }
        if logs.is_empty() && !self.tlogs.is_empty() {
            return Err("it has no entry in a log of the trusted root");
        }
        Ok(logs)
    }

    fn verify_certificate(&self, certificate: &[u8], time: Micros) -> Result<(), String> {
        let parsed = der::certificate(certificate).ok_or("its certificate is malformed")?;
        let mut issuers: Vec<_> = self.certificate_authorities.iter().collect();
        issuers.retain(|authority| authority.parsed().any(|it| it.subject() == parsed.issuer()));
        // Successive authorities share a name. The last error is reported, and the one in force explains it best.
        issuers.sort_by_key(|authority| authority.is_valid_at(time));
        let mut problem = "does not chain to an authority of the trusted root".to_owned();
        for authority in issuers {
            problem = match chain::verify(authority, certificate, Usage::CodeSigning, time) {
                Ok(()) if self.ctlogs.is_empty() || chain::has_sct(authority, certificate, &self.ctlogs) => {
                    return Ok(());
                }
                Ok(()) => {
                    "has no valid SCT from a certificate transparency log of the trusted root".to_owned()
                }
                Err(why) => why,
            };
        }
        Err(format!("its certificate {problem}"))
    }
}

/// Who made the bundle's only signature, and that signature.
fn signer<'a>(bundle: &'a Bundle, keys: &[PublicKey]) -> Result<(Credential, &'a [u8]), String> {
    let candidates = match &bundle.certificate {
        Some(der) => vec![Credential::from_certificate(der).map_err(|error| error.to_string())?],
        None => keys.iter().cloned().map(Credential::from).collect(),
    };
    let mut candidates = candidates.into_iter();
    let (signer, signature) = match &bundle.content {
        Content::Message(message) => {
            let (algorithm, digest) = (message.message_digest.algorithm, &message.message_digest.digest.0);
            let has_signed = |it: &Credential| {
                digest.len() == algorithm.digest_len()
                    && it.key().verifies_digest(digest, &message.signature.0)
            };
            (candidates.find(has_signed), &message.signature)
        }
        Content::Envelope(envelope) => {
            let [signature] = envelope.signatures().unwrap_or_default()[..] else {
                return Err("its envelope must have exactly one signature".to_owned());
            };
            let message = envelope.signed_message();
            (candidates.find(|it| it.key().verifies_message(&message, &signature.0)), signature)
        }
    };
    let problem = match bundle.certificate {
        Some(_) => "its signature does not match its certificate and the signed content",
        None => "it has no certificate, and no known key verifies its signature",
    };
    Ok((signer.ok_or(problem)?, &signature.0))
}
