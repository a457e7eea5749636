//! Questions about the cluster and single replicas. Each function says how much of its result is verified.

use base64::prelude::{BASE64_STANDARD, Engine as _};
use quorate_core::block::BlockPublicKey;
use quorate_core::evidence::{Evidence, NodeKeys};
use quorate_core::key::VerifierKey;
use quorate_core::note::SignedNote;
use quorate_core::policy::PolicyError;
use quorate_core::position::Micros;
use quorate_core::system::epochs::{EpochChain, membership_file_name};
use quorate_proto::v1;
use quorate_verifier::{
    Distrust, MembershipFile, author_from_meta, cluster_of, follow_epoch, restore, restore_request,
};
use serde_json::Value;

use crate::checkpoint::Requirement;
use crate::exchange::{Exchange, Outcome, Stop};
use crate::offline::describe;
use crate::shapes::{base64, millis, object};

/// Most pages of changes that are read.
const MAX_PAGES: usize = 100;
/// While clients write, some replica is always a moment behind.
const CATCH_UP_MS: u32 = 1_000;

/// The cosigner sets from that of the policy on, each with its policy, and the block keys of the last set. These are verified, but
/// the evidence that the replica lists with them is not. If there was a change, the membership file is included.
pub(crate) fn epochs(exchange: &Exchange) -> Outcome<Value> {
    let Requirement { policy, origin, .. } = Requirement::of(exchange)?;
    let lists_system = policy.log(origin.as_str()).is_some();
    // A policy may allow for no other replicas than its own.
    let Ok(mut chain) = EpochChain::begin(policy, origin.cluster().clone()) else { return Ok(Value::Null) };
    let (mut from_epoch, mut proofs, mut evidence) = (1, Vec::new(), Vec::new());
    for _ in 0..MAX_PAGES {
        let page: v1::ListEpochsResponse =
            exchange.call("ListEpochs", &v1::ListEpochsRequest { from_epoch, limit: 0 })?;
        evidence = page.evidence;
        let Some(last) = page.epochs.last() else { break };
        from_epoch = last.epoch.saturating_add(1);
        proofs.extend(page.epochs);
    }
    let mut epochs = Vec::new();
    for proof in &proofs {
        // As in the Rust client, the policy of one ledger stays with the last proven set after a refused change.
        let followed = follow_epoch(&mut chain, proof);
        let is_followed = if lists_system { followed? } else { followed.unwrap_or(false) };
        if is_followed {
            epochs.push(object! {epoch: chain.epoch().map(u64::from), policy: describe(chain.policy())?});
        }
    }
    let block_keys = chain.members().iter().map(|member| (member.key().name(), base64(member.block_key())));
    let file = (proofs.len() > 1).then(|| MembershipFile::new(proofs).to_bytes().ok()).flatten();
    let membership =
        file.map(|file| object! {name: membership_file_name(origin.cluster()), contents: base64(&file)});
    Ok(
        object! {epochs: epochs, blockKeys: block_keys.collect::<Value>(), evidence: evidence, membership: membership},
    )
}

/// Whether the cluster was never restored, or its restore is accepted. Either result is verified, but only `true` is final.
pub(crate) fn is_restore_settled(exchange: &Exchange) -> Outcome<Value> {
    let required = Requirement::of(exchange)?;
    let response = exchange.call("GetMany", &restore_request())?;
    let parse = |note: &str| SignedNote::parse(note).map(|note| required.without_convicted(&note));
    let record = restore(&required.policy, required.origin.cluster(), response, parse);
    Ok(record.map_err(Stop::unverified)?.is_none_or(|record| record.accepted).into())
}

/// A replica's checkpoint at a size, or its newest, with the nodes whose signatures under it are verified. They need not be a
/// quorum: a root that one replica has signed alone is what a comparison is to find.
pub(crate) fn signed_root(exchange: &Exchange) -> Outcome<Value> {
    let question = &exchange.question;
    let required = Requirement::of(exchange)?;
    let request = v1::GetCheckpointRequest {
        ledger: question.ledger.clone(),
        size: question.index,
        wait_ms: if question.index == 0 { 0 } else { CATCH_UP_MS },
        ..Default::default()
    };
    let response: v1::GetCheckpointResponse = exchange.call("GetCheckpoint", &request)?;
    let (note, parts) = required.parse(response.checkpoint)?;
    let opened = note.open(required.policy.keys()).map_err(PolicyError::from)?;
    let checkpoint = opened.checkpoint();
    if ![0, checkpoint.size.get()].contains(&request.size) {
        return Err(Distrust::NotAsked { what: "a checkpoint of another size" }.into());
    }
    let signers = opened.cosigners().filter_map(|(key, _)| required.origin.cluster().node_of(key.name()));
    Ok(object! {
        size: checkpoint.size.get(),
        root: checkpoint.root.to_string(),
        signers: signers.map(u64::from).collect::<Value>(),
        note: parts.note
    })
}

/// What a replica says about itself. Not verified.
pub(crate) fn status(exchange: &Exchange) -> Outcome<Value> {
    let status: v1::StatusResponse = exchange.call("Status", &v1::StatusRequest {})?;
    let ledger = |one: v1::LedgerStatus| object! {name: one.name, size: one.size, certifiedSize: one.certified_size, frozen: one.frozen};
    Ok(object! {
        node: status.node_id,
        role: status.role,
        term: status.term,
        version: status.version,
        committed: status.committed_index,
        applied: status.applied_index,
        evidenceFiles: status.evidence_files,
        problem: if status.fault.is_empty() { status.limitation } else { status.fault },
        ledgers: status.ledgers.into_iter().map(ledger).collect::<Value>()
    })
}

/// At least one leaf from an index on. Not verified: a search learns from them what to have proven.
pub(crate) fn leaves(exchange: &Exchange) -> Outcome<Value> {
    let question = &exchange.question;
    let (from, to) = (question.index, question.index.saturating_add(question.limit.into()));
    let request = v1::ListTransactionsRequest {
        ledger: question.ledger.clone(),
        from,
        to,
        contents: question.values,
        decoded: true,
    };
    let response: v1::ListTransactionsResponse = exchange.call("ListTransactions", &request)?;
    if response.entries.is_empty() {
        return Err(Stop::Failed {
            kind: "unavailable",
            message: "it sent no leaves in time".to_owned(),
            evidence: None,
        });
    }
    let leaf = |(index, entry): (u64, v1::LogEntry)| {
        // Only artifacts are searched for, whose keys are hashes in hex digits.
        let writes =
            entry.decoded.iter().zip(&entry.contents).filter(|(operation, _)| operation.key.len() == 64);
        let writes = writes
            .map(|(operation, content)| object! {key: base64(&operation.key), value: base64(&content.value)});
        object! {
            index: index,
            time: millis(Micros::new(entry.time)),
            author: author_from_meta(&entry.meta),
            operations: writes.collect::<Value>()
        }
    };
    Ok((from..to).zip(response.entries).map(leaf).collect())
}

/// The evidence that a replica lists. Not verified.
pub(crate) fn listed_evidence(exchange: &Exchange) -> Outcome<Value> {
    let request = v1::ListEpochsRequest { from_epoch: u64::MAX, limit: 0 };
    Ok(exchange.call::<v1::ListEpochsResponse>("ListEpochs", &request)?.evidence.into())
}

/// The nodes of the policy that these files convict, each with its evidence. `quorate-core` decides whom it convicts.
///
/// Evidence that cannot be verified is ignored, because it may concern a node that is not a member yet.
pub(crate) fn convictions(exchange: &Exchange) -> Outcome<Value> {
    let question = &exchange.question;
    let policy = question.policy()?;
    let cluster = cluster_of(&policy).map_err(Stop::cluster_policy)?;
    let block_key = |cosigner: &VerifierKey| {
        let bytes = BASE64_STANDARD.decode(question.block_keys.get(cosigner.name())?).ok()?;
        BlockPublicKey::from_bytes(&bytes.try_into().ok()?).ok()
    };
    let nodes: Vec<_> = policy
        .replicas(&cluster)
        .map(|replica| NodeKeys { cosigner: replica.key().clone(), block: block_key(replica.key()) })
        .collect();
    let parse = |file: Vec<u8>| Evidence::parse_submitted(str::from_utf8(&file).ok()?).ok();
    let mut convictions = Vec::new();
    for evidence in exchange.rest().into_iter().filter_map(parse) {
        for node in evidence.convicts(&cluster, &nodes).unwrap_or_default() {
            convictions.push(object! {node: u64::from(node), evidence: evidence.to_json()});
        }
    }
    Ok(convictions.into())
}
