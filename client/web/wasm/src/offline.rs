//! Questions about files: policies, receipts and notes. No replica is asked.

use quorate_core::evidence::Evidence;
use quorate_core::name::Origin;
use quorate_core::note::SignedNote;
use quorate_core::policy::Policy;
use quorate_core::receipt::{Receipt, VerifiedReceipt};
use quorate_core::text;
use quorate_verifier::registry;
use quorate_verifier::{MembershipFile, ReceiptRefusal, Signers, cluster_of, one_policy};
use serde_json::Value;

use crate::checkpoint::Requirement;
use crate::exchange::{Exchange, Outcome, Stop};
use crate::records;
use crate::shapes::{self, object};

/// The policies of one cluster as one.
pub(crate) fn policy(exchange: &Exchange) -> Outcome<Value> {
    let files = exchange.rest().into_iter().map(Policy::parse).collect::<Result<Vec<_>, _>>();
    let policy = one_policy(&files.map_err(Stop::policy)?).map_err(Stop::cluster_policy)?;
    describe(&policy.ok_or_else(|| Stop::policy("no policy is given, so nothing can be verified"))?)
}

pub(crate) fn describe(policy: &Policy) -> Outcome<Value> {
    let cluster = cluster_of(policy).map_err(Stop::cluster_policy)?;
    let nodes = policy.replicas(&cluster).filter_map(|replica| cluster.node_of(replica.key().name()));
    let ledgers = policy.logs().iter().filter_map(|log| Origin::parse(log.key().name()).ok());
    Ok(object! {
        text: policy.to_string(),
        fingerprint: policy.fingerprint().to_string(),
        cluster: cluster.as_str(),
        ledgers: ledgers.map(|origin| origin.ledger().to_string()).collect::<Value>(),
        nodes: nodes.map(u64::from).collect::<Value>(),
        threshold: policy.threshold()
    })
}

/// The policy for a ledger whose document the caller has read from the registry, verified.
pub(crate) fn ledger_policy(exchange: &Exchange) -> Outcome<Value> {
    let Requirement { policy, origin, .. } = Requirement::of(exchange)?;
    let (_, key) = registry::parse(&exchange.rest().concat(), origin.ledger(), origin.as_str())
        .map_err(Stop::unverified)?;
    Ok(policy.with_logs([&key]).map_err(Stop::policy)?.to_string().into())
}

fn parse_receipt(file: &[u8]) -> Outcome<(Receipt, Origin)> {
    let file = text::read(file).map_err(Stop::input)?;
    let receipt = Receipt::parse(&file).map_err(Stop::input)?;
    let origin = Origin::parse(&receipt.note().checkpoint().origin).map_err(Stop::input)?;
    Ok((receipt, origin))
}

/// Where a receipt claims to be from: that decides with which policy it is verified.
pub(crate) fn origin(exchange: &Exchange) -> Outcome<Value> {
    let (_, origin) = parse_receipt(&exchange.rest().concat())?;
    Ok(object! {cluster: origin.cluster().as_str(), ledger: origin.ledger().as_str()})
}

/// The signers that the policy accepts with these membership files, and what to say of the last file if signers are unknown.
fn signers(policy: &Policy, files: impl Iterator<Item = Vec<u8>>) -> (Signers, String) {
    let (mut signers, mut finding) = (Signers::new(policy), "no membership file was given".to_owned());
    for file in files {
        finding = match MembershipFile::parse(&file).map(|file| signers.add(&file)) {
            Ok(Ok(_)) => "the membership file does not lead to them".to_owned(),
            Ok(Err(refusal)) => format!("the membership file: {refusal}"),
            Err(error) => format!("the membership file: {error}"),
        };
    }
    (signers, finding)
}

/// What a receipt proves; membership files follow it. One of state shows that a key is absent only when it is asked about that key.
pub(crate) fn receipt(exchange: &Exchange) -> Outcome<Value> {
    let mut files = exchange.rest().into_iter();
    let (receipt, origin) = parse_receipt(&files.next().unwrap_or_default())?;
    let policy = exchange.question.policy()?;
    let (signers, finding) = signers(&policy, files);
    let verified = signers.verify_receipt(&receipt).map_err(|refusal| match refusal {
        ReceiptRefusal::UnknownSigners(unknown) => {
            Stop::UnknownSigners { message: format!("{unknown} ({finding})"), names: unknown.names }
        }
        ReceiptRefusal::Invalid(error) => error.into(),
    })?;
    let key = exchange.question.keys()?.pop();
    let (transaction, readings) = match &verified {
        VerifiedReceipt::Transaction(of) => {
            (Some(shapes::transaction(of.transaction(), origin.ledger())?), Vec::new())
        }
        VerifiedReceipt::State(of) => match &key {
            Some(key) => (None, Vec::from_iter(of.get(key))),
            None => (None, of.readings().to_vec()),
        },
    };
    Ok(object! {
        transaction: transaction,
        entries: readings.into_iter().map(shapes::entry).collect::<Value>(),
        recorded: key.and_then(|key| records::in_receipt(&verified, &key)),
        receipt: receipt.to_string(),
        policy: signers.epoch_of(receipt.note()).map_or(&policy, |(_, later)| later).to_string(),
        anchor: signers.anchor_of(receipt.note()).as_ref().map(shapes::checkpoint),
        checkpoint: shapes::checkpoint(verified.checkpoint())
    })
}

/// The file for `quorate evidence verify`, if cosigners have signed two notes that contradict each other.
pub(crate) fn evidence(exchange: &Exchange) -> Outcome<Value> {
    let policy = exchange.question.policy()?;
    let open = |note: Vec<u8>| SignedNote::parse(str::from_utf8(&note).ok()?).ok()?.open(policy.keys()).ok();
    let mut notes = exchange.rest().into_iter().filter_map(open);
    let evidence = notes.next().zip(notes.next()).and_then(|(one, other)| Evidence::of_notes(&one, &other));
    Ok(evidence.map(|evidence| evidence.to_json()).into())
}
