//! Trust policies of several ledgers as one.
//!
//! There is one file per ledger, because some readers require every log that a policy lists; this client does not. The
//! cosigners and the quorum must be the same in all files: otherwise they are of two clusters, or somebody changed one and
//! forgot the others.

use std::fs::File;
use std::io::Read as _;
use std::path::{Path, PathBuf};

use quorate_client::files::FileError;
use quorate_core::name::Origin;
use quorate_core::policy::{MAX_POLICY_BYTES, Policy, PolicyFileError};

use crate::error::ContextError;

/// Reads the files. At least one must be given.
pub fn load(paths: &[PathBuf]) -> Result<Policy, ContextError> {
    let policies = paths.iter().map(|path| read(path)).collect::<Result<Vec<_>, _>>()?;
    let (Some(path), Some((first, others))) = (paths.first(), policies.split_first()) else {
        return Err(ContextError::NoPolicy);
    };
    if let Some((other, _)) = paths.iter().zip(&policies).find(|(_, policy)| !first.has_same_rules(policy)) {
        return Err(ContextError::PoliciesDiffer { first: path.clone(), other: other.clone() });
    }
    first.merge(others).map_err(|source| ContextError::Policy { path: path.clone(), source })
}

/// The policy with only the log of this ledger, if it lists it.
pub fn for_ledger(policy: &Policy, ledger: &str) -> Option<Result<Policy, PolicyFileError>> {
    let is_it = |name: &str| Origin::parse(name).is_ok_and(|origin| origin.ledger().as_str() == ledger);
    let log = policy.logs().iter().find(|log| is_it(log.key().name()))?;
    Some(policy.with_logs([log.key()]))
}

fn read(path: &Path) -> Result<Policy, ContextError> {
    if path.as_os_str().is_empty() {
        return Err(ContextError::EmptyPolicyPath);
    }
    // One byte more than allowed, so that the parser refuses a file that is too long.
    let limit = u64::try_from(MAX_POLICY_BYTES).unwrap_or(u64::MAX).saturating_add(1);
    let mut text = Vec::new();
    let file = File::open(path).map_err(FileError::io("open policy", path))?;
    file.take(limit).read_to_end(&mut text).map_err(FileError::io("read policy", path))?;
    Policy::parse(&text).map_err(|source| ContextError::Policy { path: path.to_owned(), source })
}

#[cfg(test)]
mod tests {
    use quorate_core::key::{CosignerKey, LogKey};
    use quorate_core::name::{ClusterId, ClusterOrigin, LedgerName};
    use quorate_core::position::NodeId;

    use super::*;

    fn policy(ledger: &str, seeds: [u8; 3]) -> Policy {
        let cluster = ClusterOrigin::new("test", &ClusterId::new([7; 16])).unwrap();
        let origin = cluster.ledger(&LedgerName::new(ledger).unwrap());
        let log = LogKey::derive(&[9; 32], &origin);
        let node = |(id, seed): (u64, &u8)| {
            CosignerKey::from_seed(&cluster.node(NodeId::new(id)), &[*seed; 32]).unwrap().verifier().clone()
        };
        let cosigners: Vec<_> = (1..).zip(&seeds).map(node).collect();
        Policy::majority(log.verifier(), &cosigners).unwrap()
    }

    fn write(dir: &std::path::Path, name: &str, policy: &Policy) -> PathBuf {
        let path = dir.join(name);
        std::fs::write(&path, policy.to_bytes()).unwrap();
        path
    }

    #[test]
    fn policies_of_one_cluster_become_one_with_all_their_logs() {
        let dir = tempfile::tempdir().unwrap();
        let a = write(dir.path(), "a", &policy("default", [1, 2, 3]));
        let b = write(dir.path(), "b", &policy("_system", [1, 2, 3]));
        let merged = load(&[a.clone(), b, a.clone()]).unwrap();
        assert_eq!(merged.logs().len(), 2);
        assert_eq!(merged.witnesses().len(), 3);
        assert_eq!(load(&[a]).unwrap(), policy("default", [1, 2, 3]));
    }

    #[test]
    fn the_administrators_of_all_files_are_kept() {
        let dir = tempfile::tempdir().unwrap();
        let ids = [1, 2].map(|byte| quorate_core::hash::Hash::new([byte; 32]));
        let a = write(dir.path(), "a", &policy("default", [1, 2, 3]).with_administrators([ids[0]]));
        let b = write(dir.path(), "b", &policy("_system", [1, 2, 3]).with_administrators([ids[1]]));
        let exported = for_ledger(&load(&[a, b]).unwrap(), "default").unwrap().unwrap();
        assert!(exported.administrators().iter().eq(&ids));
    }

    #[test]
    fn policies_with_other_cosigners_are_refused_by_name() {
        let dir = tempfile::tempdir().unwrap();
        let a = write(dir.path(), "a.policy", &policy("default", [1, 2, 3]));
        let b = write(dir.path(), "b.policy", &policy("_system", [1, 2, 4]));
        let error = load(&[a, b]).unwrap_err().to_string();
        assert!(error.contains("a.policy") && error.contains("b.policy"), "{error}");
    }

    #[test]
    fn an_exported_policy_lists_one_log_and_the_same_rules() {
        let cluster = ClusterOrigin::new("test", &ClusterId::new([7; 16])).unwrap();
        let log = |ledger: &str| LogKey::derive(&[9; 32], &cluster.ledger(&LedgerName::new(ledger).unwrap()));
        let node = |id: u8| {
            let name = cluster.node(NodeId::new(u64::from(id)));
            CosignerKey::from_seed(&name, &[id; 32]).unwrap().verifier().clone()
        };
        let of_default = Policy::majority(log("default").verifier(), &[node(1), node(2), node(3)]).unwrap();
        let both = format!("log {}\n{of_default}", log("_system").verifier());
        let both = Policy::parse(both).unwrap();
        assert_eq!(for_ledger(&both, "default").unwrap().unwrap(), of_default);
        assert!(for_ledger(&both, "other").is_none());
    }
}
