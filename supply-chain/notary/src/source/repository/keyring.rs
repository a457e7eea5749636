//! Verifies the OpenPGP signatures of metadata with the system's `gpgv`.
//!
//! `gpgv` sees only the keys of the [`Keyring`], and never uses the network. Its exit code is 0 even for an expired or revoked key,
//! so its status lines decide.

use std::io;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use quorate_base::files::{Draft, Readers};
use quorate_client::files::read_list;

use super::location::Location;
use super::openpgp;
use crate::error::{Error, SourceError};

/// The IDs of SHA-256, SHA-384, SHA-512 and SHA-224. apt accepts the same.
const STRONG_DIGESTS: [&str; 4] = ["8", "9", "10", "11"];
/// In a text signature, GnuPG hashes only the first 19,995 bytes of a line.
const MAX_TEXT_LINE: usize = 16 << 10;

/// The OpenPGP public keys that may sign the metadata of a repository.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Keyring {
    /// Each file or armoured block, in binary form. `gpgv` uses only the first copy of a key, so they are tried separately: a later
    /// one can revoke or extend it.
    parts: Vec<Vec<u8>>,
}

/// What one part of a keyring says about one signature. The greatest of them counts.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Finding {
    Unusable,
    UnknownKey(String),
    Rejected(String),
    Good,
    Revoked(String),
}

impl Keyring {
    /// Reads files of public keys, armoured or binary. Fails if one of them has no key.
    pub fn read(paths: &[PathBuf]) -> Result<Self, Error> {
        let mut parts = Vec::new();
        for path in paths {
            let keys = openpgp::public_keys(&read_list(path)?);
            parts.extend(
                keys.map_err(|problem| SourceError::Keyring(format!("{}: {problem}", path.display())))?,
            );
        }
        Ok(Self { parts })
    }

    /// Succeeds if one of the signatures in `signatures`, which was read from `file`, is a valid one over `data`. The others may be
    /// by unknown keys, as they are while a distribution changes its key.
    pub(super) fn verify(&self, file: &Location, signatures: &[u8], data: &[u8]) -> Result<(), Error> {
        let signatures = openpgp::signatures(signatures).map_err(|problem| file.unverified(problem))?;
        let findings = self.examine(&signatures, data);
        let findings = findings.map_err(|error| SourceError::Keyring(format!("cannot run gpgv: {error}")))?;
        let mut problems = Vec::new();
        for finding in findings {
            problems.push(match finding {
                Finding::Good => return Ok(()),
                Finding::Unusable => "gpgv cannot check the signature".to_owned(),
                Finding::UnknownKey(key) => {
                    format!("it is signed by the key {key}, which is not in the keyring")
                }
                Finding::Rejected(problem) => problem,
                Finding::Revoked(key) => format!("it is signed by the key {key}, which is revoked"),
            });
        }
        Err(file.unverified(problems.join("; ")))
    }

    fn examine(&self, signatures: &[Vec<u8>], data: &[u8]) -> io::Result<Vec<Finding>> {
        let home = quorate_base::files::temporary_dir(&std::env::temp_dir())?;
        let write = |name: &str, bytes: &[u8]| {
            Draft::new(&home.path().join(name), Readers::Owner)?.with(bytes)?.replace_unsynced()
        };
        write("data", data)?;
        let mut findings = Vec::new();
        for signature in signatures {
            write("signature", signature)?;
            let mut finding = Finding::Unusable;
            for part in &self.parts {
                write("keyring", part)?;
                let (has_succeeded, status) = gpgv(home.path())?;
                finding = finding.max(interpret(has_succeeded, &status, data));
            }
            findings.push(finding);
        }
        Ok(findings)
    }
}

fn gpgv(home: &Path) -> io::Result<(bool, String)> {
    let mut command = Command::new("gpgv");
    // Like apt, it tolerates a signer whose clock is ahead.
    command.args(["--status-fd", "1", "--ignore-time-conflict", "--homedir"]).arg(home).arg("--keyring");
    command.args(["keyring", "signature", "data"].map(|name| home.join(name)));
    let output = command.stdin(Stdio::null()).output()?;
    Ok((output.status.success(), String::from_utf8_lossy(&output.stdout).into_owned()))
}

/// Reads the status lines for a single signature. GnuPG's `doc/DETAILS` describes them.
fn interpret(has_succeeded: bool, status: &str, data: &[u8]) -> Finding {
    let field = |keyword: &str, position: usize| {
        let mut lines = status.lines().filter_map(|line| line.strip_prefix("[GNUPG:] ")?.split_once(' '));
        lines.find(|(word, _)| *word == keyword)?.1.split(' ').nth(position)
    };
    if let Some(key) = field("REVKEYSIG", 0) {
        return Finding::Revoked(key.to_owned());
    }
    if let Some(key) = field("NO_PUBKEY", 0) {
        return Finding::UnknownKey(key.to_owned());
    }
    let rejected = |key, problem| Finding::Rejected(format!("the signature by the key {key} {problem}"));
    for (keyword, problem) in [
        ("BADSIG", "does not match the contents"),
        ("EXPKEYSIG", "is not valid, because that key has expired"),
        ("EXPSIG", "has expired"),
    ] {
        if let Some(key) = field(keyword, 0) {
            return rejected(key, problem);
        }
    }
    let (true, Some(key), Some(digest), Some(class)) =
        (has_succeeded, field("GOODSIG", 0), field("VALIDSIG", 7), field("VALIDSIG", 8))
    else {
        return Finding::Unusable;
    };
    // GnuPG also leaves NUL bytes at the end of a line out of a text signature.
    let is_text = |line: &[u8]| line.len() <= MAX_TEXT_LINE && !line.contains(&0);
    match class {
        _ if !STRONG_DIGESTS.contains(&digest) => rejected(key, "uses a weak digest, such as SHA-1"),
        "00" => Finding::Good,
        "01" if data.split(|byte| *byte == b'\n').all(is_text) => Finding::Good,
        _ => rejected(key, "does not cover all of the contents"),
    }
}
