//! Keeping signed contradictions in files.
//!
//! Contract: the name of a file follows from its content (`evidence-LEDGER-SIZE-HASH.json`). So the same proof is kept
//! once, and no proof replaces another. A file is written under another name, made durable and renamed, so that it is
//! complete or absent. `docs/reference/formats.md`, section 4.2, describes the format; verifying it takes only public keys.

use std::io;
use std::path::{Path, PathBuf};

use quorate_base::files::Readers;
use quorate_core::evidence::Evidence;
use quorate_core::hash::sha256;

/// Hexadecimal digits of the hash in the name of a file.
const NAME_DIGITS: usize = 16;

/// A directory for evidence. It is created when there is something to keep.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EvidenceDir(PathBuf);

impl EvidenceDir {
    /// Uses this directory.
    pub fn new(directory: impl Into<PathBuf>) -> Self {
        Self(directory.into())
    }

    /// The path of the directory.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.0
    }

    /// Writes the evidence to a file, unless it is there already, and returns the path of the file.
    ///
    /// # Errors
    /// The error of the operating system. The caller still has the evidence.
    pub fn keep(&self, evidence: &Evidence) -> io::Result<PathBuf> {
        let json = evidence.to_json();
        let path = self.0.join(name(evidence, &json));
        if path.try_exists()? {
            return Ok(path);
        }
        quorate_base::files::create_dir(&self.0, Readers::Owner)?;
        quorate_base::files::replace(&path, format!("{json}\n").as_bytes(), Readers::Owner)?;
        Ok(path)
    }
}

fn name(evidence: &Evidence, json: &str) -> String {
    let hash = sha256(&[json.as_bytes()]).to_string();
    let hash = hash.get(..NAME_DIGITS).unwrap_or_default();
    // The later note is the one of the larger size.
    match evidence.notes().last().map(|note| note.checkpoint()) {
        Some(checkpoint) => {
            let ledger = checkpoint.origin.rsplit('/').next().unwrap_or_default();
            format!("evidence-{ledger}-{}-{hash}.json", checkpoint.size)
        }
        None => format!("evidence-blocks-{hash}.json"),
    }
}
