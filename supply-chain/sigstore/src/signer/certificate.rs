//! The code-signing certificates that Fulcio issues.

use std::time::Duration;

use quorate_client::Micros;
use quorate_signature::PublicKey;
use rustls_pki_types::pem::PemObject as _;
use rustls_pki_types::{CertificateDer, UnixTime};
use x509_parser::asn1_rs::{Any, FromDer as _, Oid, Utf8String, oid};
use x509_parser::prelude::{GeneralName, X509Certificate};

use super::pattern::NameKind;
use crate::error::Error;
use crate::format::json::Base64;

const WHAT: &str = "certificate";
/// The OIDC issuer as a DER string.
const ISSUER: Oid<'static> = oid!(1.3.6.1.4.1.57264.1.8);
/// The OIDC issuer as raw bytes, which is all that older Fulcio versions write.
const LEGACY_ISSUER: Oid<'static> = oid!(1.3.6.1.4.1.57264.1.1);
/// The type of the alternative name that holds a username.
const USERNAME: Oid<'static> = oid!(1.3.6.1.4.1.57264.1.7);
const SOURCE_REPOSITORY: Oid<'static> = oid!(1.3.6.1.4.1.57264.1.12);
const SOURCE_REF: Oid<'static> = oid!(1.3.6.1.4.1.57264.1.14);
/// Older Fulcio versions name a source only for GitHub, as raw bytes, and the repository as `OWNER/NAME`.
const GITHUB_REPOSITORY: Oid<'static> = oid!(1.3.6.1.4.1.57264.1.5);
const GITHUB_REF: Oid<'static> = oid!(1.3.6.1.4.1.57264.1.6);
const GITHUB_ISSUER: &str = "https://token.actions.githubusercontent.com";
const CODE_SIGNING: &[u8] = &oid!(raw 1.3.6.1.5.5.7.3.3);

/// A parsed certificate. Its names are only claims unless it [chains](Self::chains_to) to a registered authority.
#[derive(Debug, Clone)]
pub(crate) struct Certificate {
    der: CertificateDer<'static>,
    /// The first email address or URI among its alternative names, or else its username. Fulcio writes exactly one name.
    pub(crate) identity: Option<(NameKind, String)>,
    pub(crate) issuer: Option<String>,
    /// What was built. For a reusable workflow, this is the caller, whereas the identity names the workflow.
    pub(crate) source_repository: Option<String>,
    pub(crate) source_ref: Option<String>,
    pub(crate) is_for_code_signing: bool,
    pub(crate) not_before_secs: u64,
    pub(crate) not_after_secs: u64,
}

impl Certificate {
    pub(crate) fn parse(der: &[u8]) -> Result<(Self, PublicKey), Error> {
        let parsed = decode(der)?;
        let key =
            PublicKey::from_der(parsed.public_key().raw).map_err(|error| Error::invalid(WHAT, error))?;
        let names = parsed.subject_alternative_name().map_err(|error| Error::invalid(WHAT, error))?;
        let identity = names.and_then(|names| identity_in(&names.value.general_names));
        let extension = |oid| parsed.get_extension_unique(&oid).map_err(|error| Error::invalid(WHAT, error));
        let issuer = match extension(ISSUER)? {
            Some(found) => der_string(found.value),
            None => extension(LEGACY_ISSUER)?.and_then(|found| String::from_utf8(found.value.into()).ok()),
        };
        let source = |current, legacy, legacy_prefix: &str| match extension(current).ok()? {
            Some(found) => der_string(found.value),
            None if issuer.as_deref() == Some(GITHUB_ISSUER) => {
                Some(format!("{legacy_prefix}{}", str::from_utf8(extension(legacy).ok()??.value).ok()?))
            }
            None => None,
        };
        let source_repository = source(SOURCE_REPOSITORY, GITHUB_REPOSITORY, "https://github.com/");
        let source_ref = source(SOURCE_REF, GITHUB_REF, "");
        let [not_before_secs, not_after_secs] = [parsed.validity().not_before, parsed.validity().not_after]
            .map(|time| time.timestamp().max(0).unsigned_abs());
        let is_for_code_signing =
            matches!(parsed.extended_key_usage(), Ok(Some(usage)) if usage.value.code_signing);
        Ok((
            Self {
                der: der.to_vec().into(),
                identity,
                issuer,
                source_repository,
                source_ref,
                is_for_code_signing,
                not_before_secs,
                not_after_secs,
            },
            key,
        ))
    }

    /// Verifies that one of the authorities issued it, and that it was valid within `skew` of `time`.
    pub(crate) fn chains_to(
        &self,
        authorities: &[Base64],
        time: Micros,
        skew: Duration,
    ) -> Result<(), webpki::Error> {
        let nearest = time.as_secs().max(self.not_before_secs).min(self.not_after_secs);
        let secs = if nearest.abs_diff(time.as_secs()) <= skew.as_secs() { nearest } else { time.as_secs() };
        let authorities: Vec<CertificateDer<'_>> =
            authorities.iter().map(|der| der.0.as_slice().into()).collect();
        // The top of each chain is its anchor, so that the constraints and expiry of the intermediates apply.
        let parsed: Vec<_> = authorities.iter().filter_map(|der| Some((der, decode(der).ok()?))).collect();
        let is_top = |it: &X509Certificate<'_>| {
            it.issuer() == it.subject() || parsed.iter().all(|(_, other)| other.subject() != it.issuer())
        };
        let anchors =
            parsed.iter().filter(|(_, it)| is_top(it)).map(|(der, _)| webpki::anchor_from_trusted_cert(der));
        webpki::EndEntityCert::try_from(&self.der)?
            .verify_for_usage(
                webpki::ALL_VERIFICATION_ALGS,
                &anchors.collect::<Result<Vec<_>, _>>()?,
                &authorities,
                UnixTime::since_unix_epoch(Duration::from_secs(secs)),
                // An intermediate need not state a usage, so `is_for_code_signing` covers the leaf.
                webpki::KeyUsage::required_if_present(CODE_SIGNING),
                None,
                None,
            )
            .map(drop)
    }
}

fn identity_in(names: &[GeneralName<'_>]) -> Option<(NameKind, String)> {
    let address = names.iter().find_map(|name| match name {
        GeneralName::RFC822Name(name) => Some((NameKind::Email, (*name).to_owned())),
        GeneralName::URI(name) => Some((NameKind::Uri, (*name).to_owned())),
        _ => None,
    });
    let username = |name: &GeneralName<'_>| match name {
        GeneralName::OtherName(kind, tagged) if *kind == USERNAME => {
            Some((NameKind::Username, der_string(Any::from_der(tagged).ok()?.1.data)?))
        }
        _ => None,
    };
    address.or_else(|| names.iter().find_map(username))
}

fn der_string(der: &[u8]) -> Option<String> {
    Utf8String::from_der(der).ok().map(|(_, text)| text.string())
}

/// Reads a PEM file with a root certificate and its intermediates.
pub(crate) fn read_authorities(file: &[u8]) -> Result<Vec<Base64>, Error> {
    let text = quorate_core::text::restore(file);
    let chain = CertificateDer::pem_slice_iter(&text).collect::<Result<Vec<_>, _>>().unwrap_or_default();
    if chain.is_empty() || !chain.iter().all(|der| decode(der).is_ok_and(|it| it.is_ca())) {
        return Err(Error::invalid("certificate chain", "expected one or more CA certificates in PEM"));
    }
    Ok(chain.iter().map(|der| Base64(der.to_vec())).collect())
}

fn decode(der: &[u8]) -> Result<X509Certificate<'_>, Error> {
    match X509Certificate::from_der(der) {
        Ok(([], certificate)) => Ok(certificate),
        _ => Err(Error::invalid(WHAT, "expected one X.509 certificate in DER")),
    }
}
