//! Which artifacts a command is about, and what is said about them.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::path::PathBuf;

use quorate_client::Hash;

use crate::artifact::{Artifact, Kind, Source, collect, digest_all, parse_attribute};
use crate::error::CliError;
use crate::output::Output;

#[derive(Debug, Clone, clap::Args)]
pub(crate) struct ArtifactArgs {
    /// PATH              a file, or each file below a directory
    /// dir://PATH        a directory as one artifact
    /// git://PATH@REV    a commit
    /// docker://IMAGE    an image that Docker has; also podman://IMAGE
    /// oci://PATH        the images in an OCI layout or a saved archive; :TAG takes one
    /// sbom://FILE       each component of an SBOM
    /// pkg:TYPE/NAME@V   a package, by its package URL
    /// hash:HEX          a SHA-256 alone
    #[arg(value_name = "ARTIFACT", verbatim_doc_comment, required_unless_present_any = ["git", "hashes"])]
    artifacts: Vec<OsString>,

    /// All commits of a range, as `git rev-list` takes it: HEAD, v1.0..v1.1
    #[arg(long, value_name = "RANGE")]
    git: Option<String>,

    /// The repository for --git
    #[arg(long, value_name = "PATH", default_value = ".")]
    repo: PathBuf,

    /// All hashes in a list that sha256sum wrote, or - for stdin; may be repeated
    #[arg(long, value_name = "LIST")]
    hashes: Vec<PathBuf>,

    /// Leave out files and folders below directories: a name (.git), a path (dist/tmp) or a pattern (*.log); may be
    /// repeated
    #[arg(long, value_name = "NAME")]
    exclude: Vec<String>,
}

pub(crate) struct Hashed {
    /// In the order in which they were named and found.
    pub(crate) all: Vec<Artifact>,
    /// The first of each with the same bytes: they have one key.
    pub(crate) distinct: Vec<Artifact>,
    /// Where the commits are that were named one by one.
    pub(crate) repositories: BTreeMap<Hash, PathBuf>,
    /// What may not be as it was meant; shown already, and part of the documents.
    pub(crate) warnings: Vec<String>,
}

impl Hashed {
    pub(crate) fn warn(&mut self, output: Output, warning: String) {
        output.warn(&warning);
        self.warnings.push(warning);
    }
}

impl ArtifactArgs {
    /// Finds and hashes all artifacts, before anything is written anywhere.
    pub(crate) async fn hash(&self, output: Output) -> Result<Hashed, CliError> {
        let mut sources = self.artifacts.iter().map(Source::parse).collect::<Result<Vec<_>, _>>()?;
        if let Some(range) = &self.git {
            sources.push(Source::range(self.repo.clone(), range)?);
        }
        sources.extend(self.hashes.iter().cloned().map(Source::HashList));
        let excluded = self.exclude.clone();
        let work = tokio::task::spawn_blocking(move || collect(&sources, &excluded));
        let collected =
            work.await.map_err(|error| CliError::other(format!("the search failed: {error}")))??;
        for warning in &collected.warnings {
            output.warn(warning);
        }
        if let Some(skipped) = collected.skipped() {
            output.hint(&skipped);
        }
        let bar = output.progress_bar("hashing", collected.found.len());
        let hashed = digest_all(collected.found, || bar.inc(1)).await;
        bar.finish_and_clear();
        let all = hashed?;
        let mut seen = BTreeSet::new();
        // What an SBOM says of an artifact does not replace the artifact itself.
        let (listed, named): (Vec<_>, Vec<_>) =
            all.iter().partition(|artifact| artifact.kind == Kind::Component);
        let distinct = named
            .into_iter()
            .chain(listed)
            .filter(|artifact| seen.insert(artifact.sha256))
            .cloned()
            .collect();
        Ok(Hashed { all, distinct, repositories: collected.repositories, warnings: collected.warnings })
    }
}

/// What a record says about its artifacts.
#[derive(Debug, Clone, clap::Args)]
pub(crate) struct RecordArgs {
    /// Who records it; shown as claimed, because nothing proves it
    #[arg(long, value_name = "NAME", env = "QUORATE_SIGNER", hide_env_values = true)]
    signer: Option<String>,

    /// Metadata to record; may be repeated
    #[arg(long, value_name = "NAME=VALUE", value_parser = parse_attribute)]
    pub(crate) attr: Vec<(String, String)>,
}

impl RecordArgs {
    /// The signer; empty if none is claimed.
    pub(crate) fn signer(&self) -> &str {
        self.signer.as_deref().unwrap_or_default()
    }
}
