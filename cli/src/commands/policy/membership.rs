//! `quorate policy membership`: supplies the membership file for proofs that were already issued.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::path::{Path, PathBuf};

use quorate_client::files::read_receipt;
use quorate_client::{MembershipFile, Receipt, SignedNote};
use quorate_context::membership;
use quorate_core::name::Origin;
use serde::Serialize;

use crate::args::Global;
use crate::error::{CliError, Exit};
use crate::output::range::{proof_beside, refused};
use crate::output::{Table, json, text};
use crate::session::{Session, online};

#[derive(Debug, Serialize)]
struct Saved {
    file: String,
    epochs: String,
    anchors: String,
}

pub(super) fn run(global: &Global, paths: &[PathBuf]) -> Result<Exit, CliError> {
    let directories = proofs_by_directory(paths)?;
    online(global, async |session| {
        let changes = session.client.membership_file().await?;
        let mut files = Vec::new();
        let mut exit = Exit::Done;
        for (directory, proofs) in &directories {
            let mut file = changes.clone();
            let mut anchored = BTreeSet::new();
            // One bad proof must not keep the others from getting their anchors.
            for proof in proofs {
                let Err(error) = add_anchors(session, proof, &mut file, &mut anchored).await else {
                    continue;
                };
                exit = match error.exit().0 {
                    Exit::Unavailable => return Err(error),
                    _ if exit == Exit::Unverified => exit,
                    failure => failure,
                };
                session.output.warn(&format!("{} has no anchor: {}", proof.display(), error.full_message()));
            }
            let (path, file) = membership::save(session.client.cluster(), directory, &file)?;
            files.push(Saved {
                file: path.display().to_string(),
                epochs: file.epochs().len().to_string(),
                anchors: file.anchors().len().to_string(),
            });
        }
        session.output.result("membership", &json::field("files", &files), |_| table(&files))?;
        Ok(exit)
    })
}

fn proofs_by_directory(paths: &[PathBuf]) -> Result<BTreeMap<PathBuf, Vec<PathBuf>>, CliError> {
    let mut directories: BTreeMap<PathBuf, Vec<PathBuf>> = BTreeMap::new();
    for path in paths {
        if !fs::metadata(path).map_err(CliError::io("read", path))?.is_dir() {
            let proof = Some(proof_beside(path)).filter(|proof| proof.is_file());
            let directory = path.parent().unwrap_or(Path::new("")).to_owned();
            directories.entry(directory).or_default().push(proof.unwrap_or_else(|| path.clone()));
            continue;
        }
        let proofs = directories.entry(path.clone()).or_default();
        for entry in fs::read_dir(path).map_err(CliError::io("read", path))? {
            let file = entry.map_err(CliError::io("read", path))?.path();
            if file.is_file() && file.extension().is_some_and(|it| it == "tlog-proof" || it == "proof") {
                proofs.push(file);
            }
        }
    }
    Ok(directories)
}

/// Anchors the checkpoints of a proof that the current members' policy does not accept. `anchored` has the bodies of those done.
async fn add_anchors(
    session: &Session,
    proof: &Path,
    file: &mut MembershipFile,
    anchored: &mut BTreeSet<String>,
) -> Result<(), CliError> {
    for note in checkpoints_in(proof)? {
        let checkpoint = note.checkpoint();
        let origin = Origin::parse(&checkpoint.origin).map_err(CliError::other)?;
        if origin.cluster() != session.client.cluster() {
            session.output.warn(&format!(
                "skipped {}, which is of the cluster {}",
                proof.display(),
                origin.cluster()
            ));
            return Ok(());
        }
        let ledger = session.client.ledger(origin.ledger().as_str());
        if anchored.contains(&checkpoint.body()) || ledger.policy().await?.certify(note.clone()).is_ok() {
            continue;
        }
        file.add_anchor(ledger.anchor(checkpoint).await?);
        anchored.insert(checkpoint.body());
    }
    Ok(())
}

fn checkpoints_in(proof: &Path) -> Result<Vec<SignedNote>, CliError> {
    let range = quorate_range::checkpoints(File::open(proof).map_err(CliError::io("read", proof))?);
    if range.is_ok() || proof.extension().is_some_and(|it| it == "proof") {
        return range.map_err(refused(proof, proof));
    }
    let receipt = Receipt::parse(&read_receipt(proof)?);
    let receipt = receipt.map_err(|source| CliError::Receipt { path: proof.to_owned(), source })?;
    Ok(vec![receipt.note().clone()])
}

fn table(files: &[Saved]) -> String {
    let mut table = Table::new(["FILE", "EPOCHS", "ANCHORS"]);
    for saved in files {
        table.row([&text::line(&saved.file), &saved.epochs, &saved.anchors]);
    }
    table.to_string()
}
