//! Carries an auditor's directory over to a cluster that was restored from the audited one.
//!
//! Contract: nothing changes unless every ledger can be carried over. An audit takes the new origin only if the cluster
//! [proves](Continuity) that it has kept everything. Otherwise its state is set aside, and only on request.
//!
//! Either step separates the old origin from the record of what the witness signed for it. The origin is therefore *retired*
//! first, in `<ledger>.retired`, and the key never signs for it again. **If we crash** in between, the next start repeats the steps.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::{fs, io};

use quorate_client::files::{FileError, write_atomically};
use quorate_client::{Client, Continuity, Error, LogIndex, Loss, Seen};
use quorate_core::failure::{Diagnose, Diagnosis, Kind};
use quorate_core::name::{ClusterOrigin, LedgerName, Origin};

use crate::finding::Finding;
use crate::store::{Position, Store, StoreError};
use crate::transactions;

/// Cached pages of a database of which only the position is used, in bytes.
const CACHE: usize = 1 << 20;

/// Why the audits of an earlier cluster cannot go on.
#[derive(Debug, thiserror::Error)]
pub enum SuccessionError {
    #[error(
        "{}. The auditor had verified these entries. This is a restore, not a fork",
        .0.iter().map(Loss::to_string).collect::<Vec<_>>().join("; ")
    )]
    Lost(Vec<Loss>),
    #[error(
        "this directory has audited {audited}, and {present} does not prove that it continues that cluster"
    )]
    Unrelated { audited: Origin, present: ClusterOrigin },
    #[error("{finding}")]
    Forked { name: LedgerName, finding: Finding },
    #[error(transparent)]
    Client(#[from] Error),
    #[error(transparent)]
    File(#[from] FileError),
    #[error(transparent)]
    Store(#[from] StoreError),
}

/// What happened to the audit of a ledger in an earlier cluster.
#[derive(Debug, Clone)]
pub enum Succession {
    /// It continues at `next` in the present cluster.
    Continued { from: Origin, next: LogIndex },
    /// Its state was moved to `file`, and the audit starts again.
    SetAside { from: Origin, file: PathBuf, loss: Option<Loss> },
}

/// The stored audit of a ledger in another cluster.
struct Earlier {
    store: Store,
    position: Position,
    seen: Seen,
}

/// Carries the audits of `ledgers` in a directory over to the client's cluster. If the cluster has not kept what was audited in one
/// of the clusters `given_up`, that audit is set aside. [`Service::open`](crate::Service::open) does this without giving up any.
///
/// # Errors
/// [`SuccessionError`].
pub async fn carry_over(
    client: &Client,
    directory: &Path,
    ledgers: &[LedgerName],
    given_up: &[ClusterOrigin],
) -> Result<Vec<Succession>, SuccessionError> {
    let (mut steps, mut losses) = (Vec::new(), Vec::new());
    for (earlier, continuity) in compare(client, directory, ledgers).await? {
        let origin = &earlier.seen.origin;
        match continuity {
            Continuity::Forked(size) => {
                let what = format!(
                    "{} claims to continue {}, but its first {size} leaves are not those that were audited there",
                    client.cluster(),
                    origin.cluster()
                );
                let (name, index) = (origin.ledger().clone(), size.last_index().unwrap_or_default());
                let finding = Finding { ledger: client.cluster().ledger(&name).to_string(), index, what };
                return Err(SuccessionError::Forked { name, finding });
            }
            Continuity::Lost(loss) if !given_up.contains(origin.cluster()) => losses.push(loss),
            Continuity::Unrelated if !given_up.contains(origin.cluster()) => {
                let (audited, present) = (origin.clone(), client.cluster().clone());
                return Err(SuccessionError::Unrelated { audited, present });
            }
            continuity => steps.push((earlier, continuity)),
        }
    }
    if !losses.is_empty() {
        return Err(SuccessionError::Lost(losses));
    }
    let step = |(earlier, continuity): (Earlier, Continuity)| match continuity {
        Continuity::Kept => earlier.continue_in(client.cluster(), directory),
        Continuity::Lost(loss) => earlier.set_aside(directory, Some(loss)),
        _ => earlier.set_aside(directory, None),
    };
    steps.into_iter().map(step).collect()
}

async fn compare(
    client: &Client,
    directory: &Path,
    ledgers: &[LedgerName],
) -> Result<Vec<(Earlier, Continuity)>, SuccessionError> {
    let mut compared = Vec::new();
    for name in ledgers {
        if let Some(earlier) = Earlier::open(directory, name, client.cluster())? {
            let continuity = earlier.seen.continuity(client).await?;
            compared.push((earlier, continuity));
        }
    }
    // An audit of all ledgers no longer lists one that the backup did not have at all.
    if compared.iter().any(|(earlier, _)| earlier.seen.origin.ledger().is_registry()) {
        for name in stored_ledgers(directory)?.iter().filter(|name| !ledgers.contains(name)) {
            // Another process may be auditing it.
            let Ok(Some(earlier)) = Earlier::open(directory, name, client.cluster()) else { continue };
            if let Some(size) = earlier.seen.inherited_size(client).await?.filter(|size| size.get() == 0) {
                let continuity = earlier.seen.kept_up_to(size);
                compared.push((earlier, continuity));
            }
        }
    }
    // `_system` is changed last, so that the search above is repeated after a crash.
    compared.sort_by_key(|(earlier, _)| earlier.seen.origin.ledger().is_registry());
    Ok(compared)
}

fn stored_ledgers(directory: &Path) -> Result<Vec<LedgerName>, FileError> {
    let mut names = Vec::new();
    for entry in fs::read_dir(directory).map_err(FileError::io("list", directory))? {
        let file = entry.map_err(FileError::io("list", directory))?.file_name();
        names.extend(file.to_str().and_then(|file| LedgerName::new(file.strip_suffix(".audit")?).ok()));
    }
    names.sort();
    Ok(names)
}

pub(crate) fn state_file(directory: &Path, ledger: &LedgerName) -> PathBuf {
    directory.join(format!("{ledger}.audit"))
}

impl Earlier {
    /// Returns `None` unless the directory has an audit of this ledger in a cluster other than `present`.
    fn open(
        directory: &Path,
        name: &LedgerName,
        present: &ClusterOrigin,
    ) -> Result<Option<Self>, StoreError> {
        let path = state_file(directory, name);
        if !path.exists() {
            return Ok(None);
        }
        let store = Store::open(&path, CACHE)?;
        let Some(position) = store.any_position()? else { return Ok(None) };
        let origin = Origin::parse(&position.origin).ok();
        Ok(origin.filter(|origin| origin.ledger() == name && origin.cluster() != present).map(|origin| {
            let seen = Seen { origin, tree: position.tree.clone(), time: position.time };
            Self { store, position, seen }
        }))
    }

    fn continue_in(self, cluster: &ClusterOrigin, directory: &Path) -> Result<Succession, SuccessionError> {
        let next = self.seen.tree.size().next_index();
        // Other checks may have been ahead of the recomputation, in entries that are different now.
        self.leave(directory, next)?;
        let origin = cluster.ledger(self.seen.origin.ledger()).to_string();
        self.store.replace_position(&Position { origin, ..self.position })?;
        Ok(Succession::Continued { from: self.seen.origin, next })
    }

    fn set_aside(self, directory: &Path, loss: Option<Loss>) -> Result<Succession, SuccessionError> {
        self.leave(directory, LogIndex::default())?;
        let from = self.seen.origin;
        let path = state_file(directory, from.ledger());
        let file = path.with_added_extension(from.cluster().as_str().rsplit('/').next().unwrap_or_default());
        quorate_base::files::rename(&path, &file).map_err(FileError::io("move", &path))?;
        Ok(Succession::SetAside { from, file, loss })
    }

    fn leave(&self, directory: &Path, next: LogIndex) -> Result<(), SuccessionError> {
        let origin = &self.seen.origin;
        if self.store.promise()?.is_some() && !is_retired(directory, origin.as_str())? {
            let path = retired_file(directory, origin);
            write_atomically(&path, format!("{}{origin}\n", read_retired(&path)?).as_bytes())?;
        }
        // The file's name must be durable before the record of the signatures leaves the origin.
        quorate_base::files::sync(directory).map_err(FileError::io("sync", directory))?;
        Ok(transactions::rewind(directory, origin.ledger(), next)?)
    }
}

/// Whether the witness key of this directory must not sign for an origin.
pub(crate) fn is_retired(directory: &Path, origin: &str) -> Result<bool, FileError> {
    let Ok(parsed) = Origin::parse(origin) else { return Ok(false) };
    Ok(read_retired(&retired_file(directory, &parsed))?.lines().any(|line| line == origin))
}

fn retired_file(directory: &Path, origin: &Origin) -> PathBuf {
    directory.join(format!("{}.retired", origin.ledger()))
}

fn read_retired(path: &Path) -> Result<String, FileError> {
    match fs::read_to_string(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(String::new()),
        read => read.map_err(FileError::io("read", path)),
    }
}

impl Diagnose for SuccessionError {
    fn diagnose(&self) -> Diagnosis<'_> {
        match self {
            Self::Lost(losses) => {
                let options: BTreeSet<_> =
                    losses.iter().map(|loss| format!(" --accept-loss {}", loss.origin.cluster())).collect();
                Kind::Failed.advise(format!(
        "{}. Then run this command with{}, which audits the ledger again from its beginning. Keep \
                 the directory, because it records what the witness key has signed",
        Loss::RECONCILE,
        String::from_iter(options)
    ))
            }
            Self::Unrelated { audited, .. } => Kind::Failed.advise(format!(
                "check --dir and the policy. A restore by an earlier release can only be proven with the \
                 policy of _system and the right to read it. To give up the earlier audit, add \
                 --accept-loss {}",
                audited.cluster()
            )),
            Self::Forked { .. } => Kind::Unverified.diagnosis(),
            Self::Client(error) => error.diagnose(),
            Self::File(error) => error.diagnose(),
            Self::Store(_) => Kind::Failed.diagnosis(),
        }
    }
}
