//! The directory of a log store: how it is made, whose it is, and how it gets from format 1 to the present one.

use std::{
    fs, io,
    path::{Path, PathBuf},
};

use super::{
    change::Head,
    fault::LogFault,
    floor::Floor,
    format_1,
    identity::{Identity, sync_directory},
    journal::Journal,
    segment::Folder,
};

fn floor_path(dir: &Path) -> PathBuf {
    dir.join("FLOOR")
}

fn identity_path(dir: &Path) -> PathBuf {
    dir.join("IDENTITY")
}

pub(super) fn create(dir: &Path, identity: Identity) -> Result<(), LogFault> {
    if dir.exists() {
        return Err(LogFault::Exists { path: dir.to_owned() });
    }
    let new = dir.with_extension("new");
    remove(&new)?;
    fs::create_dir_all(&new).map_err(LogFault::io(&new))?;
    Floor::create(&floor_path(&new))?;
    Journal::create(Folder::of_store(&new), Head::default())?;
    identity.write(&identity_path(&new))?;
    fs::rename(&new, dir).map_err(LogFault::io(dir))?;
    sync_directory(dir.parent().unwrap_or(Path::new(".")))
}

/// Gives the format of the store.
pub(super) fn check_owner(dir: &Path, identity: Identity) -> Result<u32, LogFault> {
    if !dir.exists() {
        return Err(LogFault::Missing { path: dir.to_owned() });
    }
    if !identity_path(dir).exists() {
        return Err(LogFault::IdentityUnreadable { path: identity_path(dir) });
    }
    identity.check(&identity_path(dir))
}

pub(super) fn check_closed(dir: &Path, identity: Identity) -> Result<(), LogFault> {
    if check_owner(dir, identity)? == 1 {
        format_1::lock(dir)?;
    }
    Floor::open(&floor_path(dir)).map(drop)
}

/// Locks the store, and brings it to the newest format.
pub(super) fn open(dir: &Path, identity: Identity, segment_bytes: u64) -> Result<Floor, LogFault> {
    check_owner(dir, identity)?;
    let floor = Floor::open(&floor_path(dir))?;
    // Again, for it may have been carried over before we had the lock.
    if check_owner(dir, identity)? == 1 {
        carry_over(dir, identity, &floor, segment_bytes)?;
    }
    // It may hold values that are erased later.
    remove(&dir.join(format_1::DATABASE))?;
    Ok(floor)
}

/// The new identity file decides. **If we crash** before it is there, the store is of format 1 and unchanged, and the next
/// start begins anew; afterwards, the next start removes the database.
fn carry_over(dir: &Path, identity: Identity, floor: &Floor, segment_bytes: u64) -> Result<(), LogFault> {
    let _locked = format_1::lock(dir)?;
    let segments = Folder::of_store(dir);
    remove(segments.path())?;
    // If the disk is full, the release before needs the room.
    format_1::read(dir, &floor.promise(), segment_bytes).inspect_err(|_| drop(remove(segments.path())))?;
    sync_directory(dir)?;
    identity.write(&identity_path(dir))?;
    tracing::info!(path = %dir.display(), "the log is now in format 2");
    Ok(())
}

/// Removes a folder, if it is there.
fn remove(folder: &Path) -> Result<(), LogFault> {
    match fs::remove_dir_all(folder) {
        Ok(()) => sync_directory(folder.parent().unwrap_or(Path::new("."))),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        Err(error) => Err(LogFault::io(folder)(error)),
    }
}
