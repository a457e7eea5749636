//! The way back to release 0.1.0 for one node, whose log has to be in that release's format.

use std::{fs, io, os::unix::fs::MetadataExt, path::PathBuf};

use crate::{
    config::{NodeConfig, cluster::Cluster},
    store::log::{Identity, LogFault, LogStore},
};

/// Why it was not finished. The log is whole in one of the two formats.
#[derive(Debug, thiserror::Error)]
pub enum DowngradeError {
    #[error("{} belongs to user {owner}, whose node could not read the files that another user writes", path.display())]
    OtherUser { path: PathBuf, owner: u32 },
    #[error(transparent)]
    Log(#[from] LogFault),
}

/// Writes a stopped node's log in format 1. False if it was in that format already.
///
/// # Errors
/// [`DowngradeError`].
pub fn downgrade(config: &NodeConfig, cluster: &Cluster) -> Result<bool, DowngradeError> {
    let path = config.node.data_dir.join("log");
    match fs::metadata(&path).map(|found| found.uid()) {
        Ok(owner) if owner != rustix::process::geteuid().as_raw() => {
            return Err(DowngradeError::OtherUser { path, owner });
        }
        Err(source) if source.kind() != io::ErrorKind::NotFound => {
            return Err(LogFault::Io { path, source }.into());
        }
        _ => {}
    }
    Ok(LogStore::downgrade(&path, Identity::new(cluster.id, config.node.id))?)
}
