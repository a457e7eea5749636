//! A backup is verified with the policy that somebody has, even if all replicas that it names were replaced since.

use std::{path::Path, sync::Arc};

use prost::Message as _;
use quorate_archive::{Archive, ArchiveError, Writer};
use quorate_core::policy::Policy;
use quorate_fixtures::archive::{Cluster, change, write};
use quorate_model::ClusterKeys;
use quorate_proto::v1::{EpochProof, ListEpochsResponse};

/// A backup signed by nodes 4 and 5, of a cluster that began with nodes 1, 2 and 3; and the policy of its beginning.
fn moved(dir: &Path, keep: impl Fn(&mut Vec<EpochProof>)) -> (Archive, Policy) {
    let mut cluster = Cluster::new(1);
    let old = cluster.policy();
    for ledger in &mut cluster.ledgers {
        ledger.nodes.extend((4..=6).map(|node| Arc::new(ClusterKeys::new(1).node_key(node))));
    }
    let system = &mut cluster.ledgers[0];
    let mut proofs = vec![
        change(system, 1, [1, 2, 3], &[0, 1]),
        change(system, 2, [2, 3, 4], &[1, 2, 3]),
        change(system, 3, [3, 4, 5], &[1, 2, 3, 4]),
        change(system, 4, [4, 5, 6], &[2, 3, 4, 5]),
    ];
    keep(&mut proofs);
    let mut writer = Writer::open(dir, &cluster.origin).unwrap();
    writer.keep_epochs(ListEpochsResponse { epochs: proofs, evidence: Vec::new() }.encode_to_vec());
    for ledger in &cluster.ledgers {
        write(&mut writer, ledger, &[3, 4]).unwrap();
    }
    let [system, default] = [0, 1].map(|place| &cluster.ledgers[place]);
    let present = Policy::majority(system.log_key.verifier(), &system.node_keys()[3..]).unwrap();
    let log = format!("log {}\n", default.log_key.verifier());
    writer.publish(&Policy::parse(log + &present.to_string()).unwrap()).unwrap();
    (Archive::open(dir).unwrap(), old)
}

#[test]
fn a_policy_from_before_all_nodes_were_replaced_verifies_the_backup() {
    let dir = tempfile::tempdir().unwrap();
    let (archive, old) = moved(dir.path(), |_| ());
    assert!(archive.certify(&old).is_err(), "none of its nodes signed");
    let policy = archive.policy_over(&old).unwrap();
    archive.verify(&policy, |_| {}).unwrap();
}

#[test]
fn a_change_that_is_missing_or_not_signed_by_the_nodes_before_leads_nowhere() {
    let cases: [fn(&mut Vec<EpochProof>); 3] =
        [|proofs| drop(proofs.remove(2)), |proofs| drop(proofs.remove(0)), Vec::clear];
    for keep in cases {
        let dir = tempfile::tempdir().unwrap();
        let (archive, old) = moved(dir.path(), keep);
        let policy = archive.policy_over(&old).unwrap();
        let refused = archive.verify(&policy, |_| {});
        assert!(matches!(refused, Err(ArchiveError::Policy { .. })), "{refused:?}");
    }
}
