//! Decides how the connection to a host is protected, and configures TLS for that.

use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use quorate_base::http::tls;
use rustls::client::WebPkiServerVerifier;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateRevocationListDer, PrivateKeyDer};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::version::{TLS12, TLS13};
use rustls::{ClientConfig, SupportedProtocolVersion};

use super::settings::{Settings, invalid, unusable};
use super::verifier::Verifier;
use crate::error::Error;

/// The values of `sslmode`, from the weakest to the strongest. `allow` counts as `prefer`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum Mode {
    Disable,
    Prefer,
    Require,
    VerifyCa,
    VerifyFull,
}

impl Mode {
    const NAMES: [(Self, &str); 6] = [
        (Self::Disable, "disable"),
        (Self::Prefer, "prefer"),
        (Self::Prefer, "allow"),
        (Self::Require, "require"),
        (Self::VerifyCa, "verify-ca"),
        (Self::VerifyFull, "verify-full"),
    ];

    pub(super) fn name(self) -> &'static str {
        Self::NAMES.iter().find(|(mode, _)| *mode == self).map_or("", |(_, name)| name)
    }
}

/// The files are chosen once and read for each connection. A renewed one is then used, and one that vanishes weakens nothing.
#[derive(Clone)]
pub(super) struct Tls {
    /// `None` unless the user has chosen one.
    chosen: Option<Mode>,
    is_required: bool,
    /// `None` stands for the system's CAs.
    roots: Option<PathBuf>,
    revocations: Option<PathBuf>,
    /// A client certificate and its key.
    identity: Option<(PathBuf, PathBuf)>,
}

impl Tls {
    pub(super) fn new(settings: &Settings) -> Result<Self, Error> {
        let parse = |text| {
            let found = Mode::NAMES.iter().find(|(_, name)| *name == text).map(|(mode, _)| *mode);
            found.ok_or_else(|| {
                invalid("sslmode must be disable, allow, prefer, require, verify-ca or verify-full")
            })
        };
        let given = settings.get("sslmode").map(parse).transpose()?;
        let is_system = settings.get("sslrootcert") == Some("system");
        let roots = settings.file("sslrootcert", "root.crt")?.filter(|_| !is_system);
        // Whoever owns any domain can get a certificate from one of the system's CAs.
        if (is_system && given.is_some_and(|mode| mode != Mode::VerifyFull))
            || (given == Some(Mode::VerifyCa) && roots.is_none())
        {
            return Err(invalid(
                "the system's CAs need sslmode=verify-full; otherwise name a CA file with sslrootcert",
            ));
        }
        let chosen = match given {
            // Naming a CA shows the intent to authenticate the server, so it must not be able to decline TLS.
            None | Some(Mode::Prefer) if settings.get("sslrootcert").is_some() => Some(Mode::VerifyFull),
            Some(Mode::Require) if roots.is_some() => Some(Mode::VerifyCa),
            given => given,
        };
        let mut identity = None;
        if settings.get("sslcertmode") != Some("disable")
            && let Some(certificate) = settings.file("sslcert", "postgresql.crt")?
        {
            let key = settings.file("sslkey", "postgresql.key")?;
            let key = key.ok_or_else(|| unusable(&certificate)("name its key with sslkey"))?;
            identity = Some((certificate, key));
        }
        let is_required = settings.get("requiressl").is_some_and(|value| value.starts_with('1'));
        Ok(Self { chosen, is_required, roots, revocations: settings.file("sslcrl", "root.crl")?, identity })
    }

    /// The mode for a TCP connection.
    pub(super) fn mode(&self, settings: &Settings, is_this_machine: bool) -> Mode {
        match self.chosen {
            None if !is_this_machine => Mode::VerifyFull,
            None if self.is_required => Mode::Require,
            // As libpq's default, `prefer` is often left in a profile. That is no decision to let the network turn TLS off.
            Some(Mode::Prefer) if !is_this_machine && !settings.is_mode_in_url => Mode::Require,
            chosen => chosen.unwrap_or(Mode::Prefer),
        }
    }

    pub(super) fn config(&self, settings: &Settings, mode: Mode) -> Result<ClientConfig, Error> {
        let provider = Arc::clone(tls::config().crypto_provider());
        let own_roots = match self.roots.as_ref().filter(|_| mode >= Mode::VerifyCa) {
            Some(path) => tls::certificates(&read(path)?).map_err(unusable(path))?,
            None => Vec::new(),
        };
        let verifier = Verifier {
            own_roots,
            has_revocations: self.revocations.is_some(),
            algorithms: provider.signature_verification_algorithms,
            chain: (mode >= Mode::VerifyCa).then(|| self.chain_verifier(&provider)).transpose()?,
            checks_name: mode == Mode::VerifyFull,
        };
        let builder = ClientConfig::builder_with_provider(Arc::clone(&provider))
            .with_protocol_versions(&versions(settings)?)
            .map_err(|_| {
                invalid(
                    "ssl_min_protocol_version and ssl_max_protocol_version leave neither TLSv1.2 nor TLSv1.3",
                )
            })?
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(verifier));
        let mut config = match self.identity.as_ref().filter(|_| mode != Mode::Disable) {
            Some((certificate, key)) => {
                let identity = SingleCertAndKey::from(read_identity(certificate, key, &provider)?);
                builder.with_client_cert_resolver(Arc::new(identity))
            }
            None => builder.with_no_client_auth(),
        };
        config.enable_sni = settings.get("sslsni") != Some("0");
        if settings.get("sslnegotiation") == Some("direct") {
            config.alpn_protocols = vec![b"postgresql".to_vec()];
        }
        Ok(config)
    }

    fn chain_verifier(&self, provider: &Arc<CryptoProvider>) -> Result<Arc<WebPkiServerVerifier>, Error> {
        let roots = match &self.roots {
            Some(path) => tls::roots(&read(path)?).map_err(unusable(path))?,
            None => tls::system_roots()
                .map_err(|_| invalid("no CA certificate was found; name a PEM file with sslrootcert"))?,
        };
        let mut builder = WebPkiServerVerifier::builder_with_provider(Arc::new(roots), Arc::clone(provider));
        if let Some(path) = &self.revocations {
            let pem = read(path)?;
            let lists = CertificateRevocationListDer::pem_slice_iter(&pem).collect::<Result<Vec<_>, _>>();
            let lists = lists.ok().filter(|lists| !lists.is_empty());
            let lists = lists.ok_or_else(|| unusable(path)("it is not a revocation list in PEM"))?;
            builder = builder.with_crls(lists).enforce_revocation_expiration();
        }
        builder.build().map_err(|error| invalid(format!("sslcrl: {error}")))
    }
}

fn read(path: &Path) -> Result<Vec<u8>, Error> {
    fs::read(path).map_err(unusable(path))
}

fn read_identity(certificate: &Path, key: &Path, provider: &CryptoProvider) -> Result<CertifiedKey, Error> {
    let chain = tls::certificates(&read(certificate)?).map_err(unusable(certificate))?;
    let metadata = fs::metadata(key).map_err(unusable(key))?;
    let forbidden = if metadata.uid() == 0 { 0o037 } else { 0o077 };
    if metadata.mode() & forbidden != 0 {
        return Err(unusable(key)("a key must have mode 0600, or 0640 if root owns it"));
    }
    let parsed = PrivateKeyDer::from_pem_slice(&read(key)?).ok();
    let loaded = parsed.and_then(|parsed| provider.key_provider.load_private_key(parsed).ok());
    Ok(CertifiedKey::new(chain, loaded.ok_or_else(|| unusable(key)("it is not an unencrypted key in PEM"))?))
}

fn versions(settings: &Settings) -> Result<Vec<&'static SupportedProtocolVersion>, Error> {
    let minor = |name: &str, default: usize| {
        let Some(text) = settings.get(name) else { return Ok(default) };
        let known = ["TLSv1", "TLSv1.1", "TLSv1.2", "TLSv1.3"];
        let found = known.iter().position(|known| known.eq_ignore_ascii_case(text));
        found.ok_or_else(|| invalid(format!("{name} must be TLSv1.2 or TLSv1.3")))
    };
    let allowed = minor("ssl_min_protocol_version", 2)?..=minor("ssl_max_protocol_version", 3)?;
    let supported = [(2, &TLS12), (3, &TLS13)].into_iter();
    Ok(supported.filter(|(minor, _)| allowed.contains(minor)).map(|(_, version)| version).collect())
}
