//! Takes new certificates without a restart.
//!
//! Contract: the files are read every half minute, and on request ([`Reloader::run`]). If their content has changed, it
//! is checked as at start, and used from the next handshake on; existing connections are not affected. The certificate
//! for clients and the one for peers are replaced independently. Files that cannot be used (expired, of another node, a
//! key that does not fit, half written) change nothing. That is logged once for each content, counted, and tried again
//! at the next check, so certificate and key need not be replaced at the same moment.

use std::{
    path::{Path, PathBuf},
    sync::{Arc, Mutex},
    time::Duration,
};

use quorate_base::time::expiry::Validity;
use quorate_core::position::Micros;
use quorate_runtime::{clock::Clock, sync::lock};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use tokio::sync::Notify;

use super::{Credentials, PeerTls, Roots, ServerTls, TlsError, files};

/// Time between two checks of the files.
const INTERVAL: Duration = Duration::from_secs(30);

/// A digest of files, or of why they cannot be read.
type Digested = [u8; 32];

/// Certificates and keys in PEM.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields, expecting = "struct Tls")]
pub struct CertificateFiles {
    /// The authority that issued all of them.
    pub authority: PathBuf,
    /// The certificate that clients see.
    pub server_certificate: PathBuf,
    /// Its key, mode 0600.
    pub server_key: PathBuf,
    /// The certificate that other nodes see, bound to this node's id.
    pub peer_certificate: PathBuf,
    /// Its key, mode 0600.
    pub peer_key: PathBuf,
}

/// When the certificates in use expire. Clones share this.
#[derive(Debug, Clone, Default)]
pub struct CertificateEnds(Arc<Mutex<Ends>>);

#[derive(Debug, Default)]
struct Ends {
    server: Option<Micros>,
    peer: Option<Micros>,
    server_authority: Option<Validity>,
    peer_authority: Option<Validity>,
}

impl CertificateEnds {
    /// For the certificate that clients see, and the one that nodes see; `None` if there is none.
    #[must_use]
    pub fn now(&self) -> (Option<Micros>, Option<Micros>) {
        let ends = lock(&self.0);
        (ends.server, ends.peer)
    }

    /// The validity of the root or intermediate CA of either certificate that expires first.
    #[must_use]
    pub fn authority(&self) -> Option<Validity> {
        let ends = lock(&self.0);
        ends.server_authority.into_iter().chain(ends.peer_authority).min_by_key(|validity| validity.until)
    }
}

/// Replaces the certificates of a running node by those in its files.
#[derive(Debug)]
pub struct Reloader {
    files: CertificateFiles,
    server: ServerTls,
    peer: PeerTls,
    clock: Clock,
    /// When the certificates in use expire.
    ends: CertificateEnds,
    server_files: KnownFiles,
    peer_files: KnownFiles,
}

/// The files of one port: the content in use, and the one that was refused last.
#[derive(Debug, Default)]
struct KnownFiles {
    used: Digested,
    refused: Option<Digested>,
}

impl Reloader {
    /// Reads the certificates of a node that starts.
    ///
    /// # Errors
    /// [`TlsError`] says which file, and what is wrong with it.
    pub fn start(
        files: &CertificateFiles,
        own: super::PeerIdentity,
        clock: &Clock,
    ) -> Result<Self, TlsError> {
        // The digests come first: if a file changes before it is loaded, the next check finds that.
        let server_files = KnownFiles { used: server_files(files), refused: None };
        let peer_files = KnownFiles { used: peer_files(files), refused: None };
        let credentials = Credentials::load(&files.server_certificate, &files.server_key)?;
        if let Err(problem) = credentials.check_valid(clock.now()) {
            tracing::warn!(file = %files.server_certificate.display(), %problem, "clients will refuse this node");
        }
        let roots = Roots::load(&files.authority)?;
        let server = ServerTls::with_operators(&credentials, &roots, own.cluster)?;
        let ends = CertificateEnds::default();
        lock(&ends.0).server = expires_at("server", credentials.expires_at());
        lock(&ends.0).server_authority = credentials.authority_validity(&files.authority);
        let credentials = Credentials::load(&files.peer_certificate, &files.peer_key)?;
        lock(&ends.0).peer = expires_at("peer", credentials.expires_at());
        lock(&ends.0).peer_authority = credentials.authority_validity(&files.authority);
        let peer = PeerTls::new(own, credentials, roots, clock.now())?;
        Ok(Self { files: files.clone(), server, peer, clock: clock.clone(), ends, server_files, peer_files })
    }

    /// When the certificates in use expire.
    pub fn ends(&self) -> CertificateEnds {
        self.ends.clone()
    }

    /// The configuration towards clients; this replaces its certificate.
    pub fn server(&self) -> ServerTls {
        self.server.clone()
    }

    /// The configuration towards other nodes; this replaces its certificate.
    pub fn peer(&self) -> PeerTls {
        self.peer.clone()
    }

    /// Checks the files every half minute, and whenever `asked` is notified. Never returns.
    pub async fn run(mut self, asked: Arc<Notify>) {
        loop {
            let requested = tokio::select! {
                () = asked.notified() => true,
                () = tokio::time::sleep(INTERVAL) => false,
            };
            let looked = tokio::task::spawn_blocking(move || {
                self.look(requested);
                self
            });
            match looked.await {
                Ok(reloader) => self = reloader,
                Err(error) => return tracing::error!(%error, "new certificates are no longer looked for"),
            }
        }
    }

    /// Checks the files, and takes new certificates. If it was `requested`, it also logs that nothing is new, or why a
    /// certificate is still refused.
    pub fn look(&mut self, requested: bool) {
        let found = server_files(&self.files);
        let result = self.server_files.is_new(found).then(|| self.replace_server());
        self.server_files.note("server", found, result, requested);
        let found = peer_files(&self.files);
        let result = self.peer_files.is_new(found).then(|| self.replace_peer());
        self.peer_files.note("peer", found, result, requested);
    }

    fn replace_server(&self) -> Result<(), TlsError> {
        let credentials = Credentials::load(&self.files.server_certificate, &self.files.server_key)?;
        credentials.check_valid(self.clock.now())?;
        self.server.replace(&credentials, &Roots::load(&self.files.authority)?)?;
        lock(&self.ends.0).server = expires_at("server", credentials.expires_at());
        lock(&self.ends.0).server_authority = credentials.authority_validity(&self.files.authority);
        Ok(())
    }

    fn replace_peer(&self) -> Result<(), TlsError> {
        let credentials = Credentials::load(&self.files.peer_certificate, &self.files.peer_key)?;
        let until = credentials.expires_at();
        let authority = credentials.authority_validity(&self.files.authority);
        self.peer.replace(credentials, Roots::load(&self.files.authority)?, self.clock.now())?;
        lock(&self.ends.0).peer = expires_at("peer", until);
        lock(&self.ends.0).peer_authority = authority;
        Ok(())
    }
}

impl KnownFiles {
    fn is_new(&self, found: Digested) -> bool {
        found != self.used
    }

    /// Remembers and logs the result of a check.
    fn note(
        &mut self,
        what: &'static str,
        found: Digested,
        result: Option<Result<(), TlsError>>,
        requested: bool,
    ) {
        match result {
            None if requested => {
                tracing::info!(certificate = what, "the certificate in use is the one in the file")
            }
            None => self.refused = None,
            Some(Ok(())) => {
                *self = Self { used: found, refused: None };
                count(what, "taken");
                tracing::info!(certificate = what, "a new certificate is used from the next connection on");
            }
            Some(Err(problem)) => {
                if requested || self.refused != Some(found) {
                    count(what, "refused");
                    tracing::error!(
                        certificate = what,
                        %problem,
                        "the new certificate is not used, the old one goes on: correct the files; they are \
                         read again every half minute and at SIGHUP"
                    );
                }
                self.refused = Some(found);
            }
        }
    }
}

fn server_files(files: &CertificateFiles) -> Digested {
    content(&[&files.authority, &files.server_certificate], &files.server_key)
}

fn peer_files(files: &CertificateFiles) -> Digested {
    content(&[&files.authority, &files.peer_certificate], &files.peer_key)
}

/// A digest of some public files and a secret one. For a file that cannot be read, the error counts as its content.
fn content(public: &[&Path], secret: &Path) -> Digested {
    let mut hash = Sha256::new();
    let mut add = |bytes: &[u8]| {
        hash.update(Sha256::digest(bytes));
    };
    for path in public {
        match files::read_public(path) {
            Ok(bytes) => add(&bytes),
            Err(error) => add(error.to_string().as_bytes()),
        }
    }
    match files::read_secret(secret) {
        Ok(bytes) => add(&bytes),
        Err(error) => add(error.to_string().as_bytes()),
    }
    hash.finalize().into()
}

fn count(certificate: &'static str, result: &'static str) {
    metrics::counter!("quorate_certificate_reloads_total", "certificate" => certificate, "result" => result)
        .increment(1);
}

#[expect(clippy::cast_precision_loss, reason = "gauges are floats; nothing is decided by them")]
fn expires_at(certificate: &'static str, until: Option<Micros>) -> Option<Micros> {
    let seconds = until.map_or(0, |until| until.as_secs());
    metrics::gauge!("quorate_certificate_expiry_seconds", "certificate" => certificate).set(seconds as f64);
    until
}
