//! The nodes that are proven to have lied. `quorate-core` decides whom a piece of evidence convicts.

use base64::prelude::{BASE64_STANDARD, Engine as _};
use quorate_core::block::BlockPublicKey;
use quorate_core::evidence::{Evidence, NodeKeys};
use quorate_core::key::VerifierKey;
use quorate_proto::v1;
use quorate_verifier::cluster_of;
use serde_json::Value;

use crate::exchange::{Exchange, Outcome, Stop};
use crate::shapes::object;

/// The evidence that a replica lists. Not verified.
pub(crate) fn listed(exchange: &Exchange) -> Outcome<Value> {
    let request = v1::ListEpochsRequest { from_epoch: u64::MAX, limit: 0 };
    Ok(exchange.call::<v1::ListEpochsResponse>("ListEpochs", &request)?.evidence.into())
}

/// The nodes of the policy that these files convict, each with its evidence.
///
/// Evidence that cannot be verified is ignored, because it may concern a node that is not a member yet.
pub(crate) fn verify(exchange: &Exchange) -> Outcome<Value> {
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
