//! Options for backups and archives: where they are, the age keys that encrypt them, and the policy that verifies them.

use std::path::PathBuf;

use quorate_admin::backup::Archives;
use quorate_archive::{Archive, Identities, Recipients};
use quorate_archive_s3::Location;
use quorate_client::files::read_text;
use quorate_core::policy::{Policy, PolicyFileError};

use super::global::Global;
use crate::error::CliError;
use crate::output::Output;

#[derive(Debug, clap::Args)]
#[command(next_help_heading = "Dropped ledgers")]
pub(crate) struct ArchiveArgs {
    /// Read a dropped ledger from this directory or s3://BUCKET/PREFIX instead of the recorded location
    #[arg(long, value_name = "LOCATION")]
    archive: Option<Location>,

    /// Read only the archive, without contacting the cluster; erasures that were made after it was written are not seen
    #[arg(long, requires = "archive")]
    offline: bool,

    #[command(flatten)]
    identities: IdentityArgs,
}

impl ArchiveArgs {
    pub(crate) fn is_given(&self) -> bool {
        self.archive.is_some() || self.identities.is_given()
    }

    /// The archive to read without the cluster, if that was asked for.
    pub(crate) fn offline(&self) -> Option<&Location> {
        self.archive.as_ref().filter(|_| self.offline)
    }

    pub(crate) fn read(&self) -> Result<Archives, CliError> {
        self.identities.archives(self.archive.as_ref())
    }
}

const KEYGEN: &str = "`age-keygen -o backup.key` creates an identity, and prints its public key";

#[derive(Debug, clap::Args)]
pub(crate) struct RecipientArgs {
    /// Encrypt to this age public key (age1...); may be repeated
    #[arg(long = "recipient", value_name = "KEY")]
    recipients: Vec<String>,

    /// Encrypt to the age public keys in this file, one per line; may be repeated
    #[arg(long = "recipients-file", value_name = "FILE")]
    recipients_files: Vec<PathBuf>,
}

#[derive(Debug, clap::Args)]
pub(crate) struct IdentityArgs {
    /// Decrypt with the age identity in this file; may be repeated
    #[arg(long = "identity", value_name = "FILE")]
    identities: Vec<PathBuf>,
}

/// The keys of a command that turns a backup into an export, or back.
#[derive(Debug, clap::Args)]
pub(crate) struct ConversionArgs {
    #[command(flatten)]
    pub(crate) identities: IdentityArgs,

    #[command(flatten)]
    recipients: RecipientArgs,

    /// Do not encrypt the result [default: without recipients, it is encrypted to the keys in --identity]
    #[arg(long, conflicts_with_all = ["recipients", "recipients_files"])]
    unencrypted: bool,
}

impl ConversionArgs {
    /// Only an identity opens an encrypted source. The recipients that a backup lists are not used, because anyone who can write to
    /// it can add one.
    pub(crate) fn recipients(&self, output: Output) -> Result<Option<Recipients>, CliError> {
        let named = self.recipients.read()?;
        if named.is_some() || self.unencrypted || !self.identities.is_given() {
            return Ok(named);
        }
        output.hint("the result is encrypted to the keys in --identity alone; --recipient names others");
        let own = self.identities.read()?.recipients();
        own.map(Some).map_err(|error| CliError::usage(error, "name the recipients with --recipient"))
    }
}

impl RecipientArgs {
    /// `None` if encryption was not asked for.
    pub(crate) fn read(&self) -> Result<Option<Recipients>, CliError> {
        if self.recipients.is_empty() && self.recipients_files.is_empty() {
            return Ok(None);
        }
        // An unset variable in a script must not silently drop a recipient.
        if self.recipients.iter().any(|key| key.trim().is_empty()) {
            return Err(CliError::usage("--recipient is empty", KEYGEN));
        }
        let files =
            self.recipients_files.iter().map(|path| read_text(path)).collect::<Result<Vec<_>, _>>()?;
        let lines =
            self.recipients.iter().map(String::as_str).chain(files.iter().flat_map(|file| file.lines()));
        Recipients::parse(lines).map(Some).map_err(|error| CliError::usage(error, KEYGEN))
    }
}

impl IdentityArgs {
    pub(crate) fn is_given(&self) -> bool {
        !self.identities.is_empty()
    }

    /// Opens a backup, which may be encrypted.
    pub(crate) fn open(&self, location: &Location, output: Output) -> Result<Archive, CliError> {
        let archive = Archive::open_in(location.open()?)?.decrypt_with(self.read()?)?;
        if !self.identities.is_empty() && !archive.is_encrypted() {
            output.warn("the backup is not encrypted, so --identity is not needed");
        }
        Ok(archive)
    }

    /// The archives of dropped ledgers, at this location or at their recorded ones.
    pub(crate) fn archives(&self, location: Option<&Location>) -> Result<Archives, CliError> {
        Ok(Archives { location: location.cloned(), identities: self.read()?, recipients: None })
    }

    pub(crate) fn read(&self) -> Result<Identities, CliError> {
        let mut identities = Identities::default();
        for path in &self.identities {
            let added = identities.add(&read_text(path)?);
            added.map_err(|error| CliError::usage(format!("{}: {error}", path.display()), KEYGEN))?;
        }
        Ok(identities)
    }
}

#[derive(Debug, clap::Args)]
pub(crate) struct EmbeddedPolicyArgs {
    /// Verify with the policy stored in the backup or archive, if yours is lost. This proves integrity, but not which cluster made it
    #[arg(long)]
    trust_embedded_policy: bool,
}

impl EmbeddedPolicyArgs {
    /// The policy and its origin: `given`, and extended to the ledgers of the archive; or `inside` the archive.
    pub(crate) fn choose(
        &self,
        global: &Global,
        inside: &Policy,
        extend: impl FnOnce(&Policy) -> Result<Policy, PolicyFileError>,
    ) -> Result<(Policy, &'static str), CliError> {
        if !self.trust_embedded_policy {
            return Ok((global.archive_policy(extend)?, "given"));
        }
        if global.has_flag("policy") {
            return Err(CliError::usage(
                "--policy and --trust-embedded-policy each name a policy",
                "give only one of them",
            ));
        }
        let fingerprint = inside.fingerprint();
        global.output().warn(&format!(
            "the signers are not checked: the embedded policy has the fingerprint {fingerprint}"
        ));
        Ok((inside.clone(), "inside"))
    }
}
