//! Creates a log, and writes the files with which Sigstore clients find and verify it.
//!
//! The key is saved before the log is created and is reused if it exists, so an interrupted setup can be repeated. A key that
//! may have signed for another log is never reused.

use std::path::PathBuf;
use std::sync::Arc;

use quorate_client::files::{create_public_directory, read_text, write_secret};
use quorate_client::{Client, Precondition, Transaction};
use quorate_core::tree::Frontier;
use quorate_signature::SecretKey;

use super::authority::approval;
use super::client_files::{self, ClientFiles};
use super::descriptor::Descriptor;
use super::handle::Log;
use super::layout;
use super::signers::{create_ledger, has_signers, with_empty_signers};
use super::succession::Succession;
use crate::error::Error;

/// The parameters of a new log.
#[derive(Debug, Clone, Default)]
pub struct Setup {
    /// The URL at which clients reach the gateways.
    pub url: String,
    /// Where the key and the two client files are written.
    pub directory: PathBuf,
    /// A trusted root whose authorities and logs are kept. The default is the one in the directory, if any.
    pub trusted_root: Option<PathBuf>,
    /// A signing configuration whose other services are kept, with the same default.
    pub signing_config: Option<PathBuf>,
}

impl Setup {
    /// The file name of the log's private key.
    pub const KEY: &str = "log.key";
    /// The file name of the trusted root.
    pub const TRUSTED_ROOT: &str = client_files::TRUSTED_ROOT;
    /// The file name of the signing configuration.
    pub const SIGNING_CONFIG: &str = client_files::SIGNING_CONFIG;

    /// Creates the ledger and the log unless they exist, and writes the files.
    pub async fn run(&self, client: &Client, ledger: &str) -> Result<Log, Error> {
        let files =
            ClientFiles::read(&self.directory, self.trusted_root.as_ref(), self.signing_config.as_ref())?;
        let log = match Log::open(client.ledger(ledger)).await {
            Err(Error::NoLog(_)) => self.create(client, ledger).await?,
            opened => opened?,
        };
        // The port and path may change, because the origin is only the host name.
        let descriptor = Descriptor::new(&self.url, log.descriptor().key.public_key())?;
        if descriptor.key != log.descriptor().key {
            let problem = format!(
                "ledger {ledger} already holds the log at {}, and a log cannot change its host name without a new key: \
                 use `quorate sigstore rotate-log --url`",
                log.descriptor().url
            );
            return Err(Error::invalid("URL", problem));
        }
        files.write(&self.directory, &log.opened, &descriptor)?;
        Ok(log)
    }

    async fn create(&self, client: &Client, ledger: &str) -> Result<Log, Error> {
        let path = self.directory.join(Self::KEY);
        let invalid = |error| Error::invalid(Self::KEY, error);
        let exists = path.exists();
        let pem = if exists { read_text(&path)? } else { SecretKey::generate_pem().map_err(invalid)? };
        let descriptor =
            Descriptor::new(&self.url, &SecretKey::from_pem(pem.as_bytes()).map_err(invalid)?.public_key())?;
        if !exists {
            create_public_directory(&self.directory)?;
            write_secret(&path, pem.as_bytes())?;
        } else if self.directory.join(Self::TRUSTED_ROOT).exists() {
            // Two logs with one key would sign conflicting checkpoints.
            return Err(Error::invalid(
                Self::KEY,
                "the directory holds the files of another log; choose a new directory",
            ));
        } else if client.restore().await?.is_some() {
            let problem = "it may be the key of a log that was lost in the restore; choose a new directory";
            return Err(Error::invalid(Self::KEY, problem));
        }
        let ledger = create_ledger(client, ledger).await?;
        let mut transaction = Transaction::new();
        for (key, value) in
            [(layout::DESCRIPTOR, descriptor.encode()), (layout::HEAD, layout::encode_head(&Frontier::new()))]
        {
            let unwritten = Precondition::at_revision(key.clone(), 0);
            transaction = transaction.put_reserved(key, value, approval()).precondition(unwritten);
        }
        // Outside signers can be registered before there is a log.
        if !has_signers(&ledger).await? {
            transaction = with_empty_signers(transaction);
        }
        let committed = ledger.commit(transaction).await?;
        Ok(Log { ledger, opened: Succession::new(descriptor, committed.index), cut_off_time: Arc::default() })
    }
}
