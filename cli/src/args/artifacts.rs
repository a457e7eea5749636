//! Which artifacts a command is about, and what is said about them.

use std::ffi::{OsStr, OsString};
use std::path::{Path, PathBuf};

use quorate_client::Hash;
use quorate_notary::{Artifacts, Claim, Keyring, Record, Signers, Source};

use crate::error::CliError;
use crate::output::Output;
use crate::output::notary::Reporter;

#[derive(Debug, Clone, clap::Args)]
pub(crate) struct ArtifactArgs {
    /// PATH              a file, or every file in a directory tree
    /// dir://PATH        a directory as one artifact
    /// git://PATH@REV    a commit
    /// registry://IMAGE  an image with all its platforms: HOST/NAME:TAG or @sha256:HEX
    /// docker://IMAGE    a local Docker image; also podman://IMAGE
    /// oci://PATH        the images in an OCI layout, a skopeo directory or a saved
    ///                   archive; :TAG selects one
    /// sbom://FILE       each component of an SBOM
    /// apt://DIR         each package of an apt suite or Packages file, by its metadata;
    ///                   DIR may be a URL
    /// yum://DIR         the same for a yum repository
    /// pkg:TYPE/NAME@V   a package, by its package URL
    /// hash:HEX          a SHA-256 hash; also HEX, sha256:HEX or IMAGE@sha256:HEX
    #[arg(value_name = "ARTIFACT", verbatim_doc_comment, required_unless_present_any = ["git", "hashes"])]
    artifacts: Vec<OsString>,

    /// Select all commits in a range, in `git rev-list` syntax: HEAD, v1.0..v1.1
    #[arg(long, value_name = "RANGE")]
    git: Option<String>,

    /// Repository to use for --git
    #[arg(long, value_name = "PATH", default_value = ".")]
    repo: PathBuf,

    /// Select all hashes in a file written by sha256sum, or - for stdin; may be repeated
    #[arg(long, value_name = "LIST")]
    hashes: Vec<PathBuf>,

    /// Exclude files and subdirectories by name (.git), path (dist/tmp) or pattern (*.log); may be repeated
    #[arg(long, value_name = "NAME")]
    exclude: Vec<String>,

    /// OpenPGP keys, armoured or binary, that may sign the metadata of apt:// and yum://; may be repeated. Required, unless the
    /// repository is unsigned and on this machine
    #[arg(long, value_name = "FILE")]
    keyring: Vec<PathBuf>,

    /// Accept the metadata of apt:// and yum:// without checking its signature
    #[arg(long, conflicts_with = "keyring")]
    no_signature_check: bool,
}

impl ArtifactArgs {
    /// Finds and hashes all artifacts, before anything is written anywhere.
    pub(crate) async fn hash(&self, output: Output) -> Result<Artifacts, CliError> {
        let mut sources = self.artifacts.iter().map(Source::parse).collect::<Result<Vec<_>, _>>()?;
        if let Some(range) = &self.git {
            sources.push(Source::range(self.repo.clone(), range)?);
        }
        sources.extend(self.hashes.iter().cloned().map(Source::HashList));
        if !self.keyring.is_empty() {
            self.require_signatures(&mut sources)?;
        }
        for source in sources.iter_mut().filter(|_| self.no_signature_check) {
            if let Source::Repository(_, signers @ Signers::Unknown) = source {
                *signers = Signers::Unchecked;
            }
        }
        Ok(Artifacts::hash_with(sources, &self.exclude, &Reporter::new(output)).await?)
    }

    fn require_signatures(&self, sources: &mut [Source]) -> Result<(), CliError> {
        if !sources.iter().any(|source| matches!(source, Source::Repository(..))) {
            return Err(CliError::usage(
                "--keyring verifies only the metadata of package repositories, and none is named",
                "name one as apt://DIR or yum://DIR, or omit --keyring",
            ));
        }
        let keyring = Keyring::read(&self.keyring)?;
        for source in sources {
            if let Source::Repository(_, signers) = source {
                *signers = Signers::Keyring(keyring.clone());
            }
        }
        Ok(())
    }
}

/// Hashes what one argument names. As for `inspect`, an existing file comes first, and a SHA-256 needs no prefix.
pub(crate) async fn hash_named(
    name: &OsStr,
    exclude: &[String],
    output: Output,
) -> Result<Artifacts, CliError> {
    let source = match Hash::from_hex(&name.to_string_lossy().to_ascii_lowercase()) {
        _ if Path::new(name).is_file() => Source::Path(name.into()),
        Ok(digest) => Source::Hash(digest),
        Err(_) => Source::parse(name)?,
    };
    Ok(Artifacts::hash_with([source], exclude, &Reporter::new(output)).await?)
}

/// What a record says about its artifacts.
#[derive(Debug, Clone, clap::Args)]
pub(crate) struct RecordArgs {
    /// Signer to record; it is not verified, so it is shown as claimed
    #[arg(long, value_name = "NAME", env = "QUORATE_SIGNER", hide_env_values = true)]
    signer: Option<String>,

    /// Metadata to record; may be repeated
    #[arg(long, value_name = "NAME=VALUE", value_parser = parse_attribute)]
    attr: Vec<(String, String)>,

    /// Why the artifacts get this status; `quorate explain` shows it
    #[arg(long, value_name = "TEXT", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    reason: Option<String>,
}

impl RecordArgs {
    pub(crate) fn claim(&self) -> Claim {
        let mut attributes = self.attr.clone();
        attributes.extend(self.reason.clone().map(|reason| (Record::REASON.to_owned(), reason)));
        Claim { signer: self.signer.clone().unwrap_or_default(), attributes }
    }
}

#[derive(Debug, thiserror::Error)]
#[error("{0:?} is not an attribute: write NAME=VALUE")]
pub(crate) struct AttributeError(String);

/// Reads `name=value`, as `--attr` takes it.
pub(crate) fn parse_attribute(text: &str) -> Result<(String, String), AttributeError> {
    match text.split_once('=') {
        Some((name, value)) if !name.is_empty() => Ok((name.to_owned(), value.to_owned())),
        _ => Err(AttributeError(text.to_owned())),
    }
}

#[derive(Debug, thiserror::Error)]
#[error("expected all 64 hex digits of the key ID; `quorate access list -o json` shows them")]
pub(crate) struct KeyIdError;

/// Reads the id of a key. It has to be whole: a forger can find a key whose id only begins alike.
pub(crate) fn parse_key_id(text: &str) -> Result<Hash, KeyIdError> {
    Hash::from_hex(text.trim()).map_err(|_| KeyIdError)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn attributes_are_split_at_the_first_equals_sign() {
        assert_eq!(parse_attribute("a=b=c").unwrap(), ("a".to_owned(), "b=c".to_owned()));
        assert_eq!(parse_attribute("a=").unwrap(), ("a".to_owned(), String::new()));
        assert!(parse_attribute("=b").is_err());
        assert!(parse_attribute("ab").is_err());
    }
}
