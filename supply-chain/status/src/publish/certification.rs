//! Commits signed values to the status ledger, and keeps the customers' trust file valid while nodes are replaced.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use prost::Message as _;
use quorate_client::{Client, Ledger, Policy, PutOptions, Receipt, Transaction};
use quorate_core::key::VerifierKey;
use quorate_core::receipt::ReceiptExtra;
use quorate_core::system::epochs::EpochChain;
use quorate_verifier::follow_epoch;

use super::key::PublisherKey;
use crate::check::{self, NodeChange, Signed, Trust};
use crate::error::Error;

/// A majority of the present nodes, for this ledger alone. The client's own policy may also have the URLs of witnesses.
pub(super) async fn present_policy(ledger: &Ledger) -> Result<Policy, Error> {
    let (policy, cluster) = (ledger.policy().await?, ledger.client().cluster());
    let newest = newest_policy(ledger.client()).await;
    let nodes: Vec<VerifierKey> =
        newest.as_ref().unwrap_or(&policy).replicas(cluster).map(|node| node.key().clone()).collect();
    let log = policy.log(&format!("{cluster}/{}", ledger.name()));
    log.and_then(|log| Policy::majority(log.key(), &nodes).ok()).ok_or_else(|| {
        Error::invalid(
            "the trust policy does not name the cluster's nodes",
            "use the policies that `quorate init` wrote",
        )
    })
}

/// The client learns of a change only once a minute, in which a second replacement could leave too few of the earlier nodes.
async fn newest_policy(client: &Client) -> Option<Policy> {
    let file = client.membership_file().await.ok()?;
    let mut chain = EpochChain::begin(Policy::clone(&client.policy()), client.cluster().clone()).ok()?;
    for proof in file.epochs() {
        if follow_epoch(&mut chain, proof).is_err() {
            break;
        }
    }
    Some(chain.policy().clone())
}

/// Commits one value, and returns its receipt with at least this many cosignatures.
pub(super) async fn commit<T: Signed>(
    ledger: &Ledger,
    transaction: Transaction,
    (key, value): (&PublisherKey, &T),
    cosigners: usize,
) -> Result<Receipt, Error> {
    let transaction = transaction
        .put_reserved(T::key(value.product()), key.sign(value), PutOptions::new())
        .min_cosigners(u32::try_from(cosigners).unwrap_or(u32::MAX));
    let receipt = ledger.commit(transaction).await?.receipt().expect("a commit waits for its certification");
    Ok(without_author(&receipt))
}

/// The metadata of a transaction names the publisher's principal and credential.
fn without_author(receipt: &Receipt) -> Receipt {
    let line = |extra: &ReceiptExtra| STANDARD.encode(extra.encode_to_vec());
    let anonymous = ReceiptExtra { meta: Vec::new(), meta_salt: Vec::new(), ..receipt.extra().clone() };
    let text = receipt.to_string().replace(&line(receipt.extra()), &line(&anonymous));
    Receipt::parse(&text).expect("the metadata of a receipt is optional")
}

/// Returns the changes that lead from the trust file to the present nodes: those that are served, and a new one if necessary.
pub(super) async fn changes_of_nodes(
    ledger: &Ledger,
    (key, trust): (&PublisherKey, &Trust),
    served: Vec<Receipt>,
    present: &Policy,
) -> Result<Vec<Receipt>, Error> {
    let (mut changes, known) = match check::follow(trust, &served) {
        Ok(known) => (served, known),
        Err(_) => (Vec::new(), trust.policy.clone()),
    };
    if known == *present {
        return Ok(changes);
    }
    let remaining = known.witnesses().iter().filter(|node| present.witness(node.key()).is_some()).count();
    if remaining >= known.threshold() {
        let policy = String::from_utf8_lossy(&present.to_bytes()).into_owned();
        let change = NodeChange { product: trust.product.clone(), policy };
        // A request cannot choose its cosigners, so it asks for more until the earlier nodes are among them.
        for cosigners in present.threshold()..=present.witnesses().len() {
            let receipt = commit(ledger, Transaction::new(), (key, &change), cosigners).await?;
            if check::certified::<NodeChange>(trust, &known, &receipt).is_ok() {
                changes.push(receipt);
                return Ok(changes);
            }
        }
    }
    Err(Error::TrustOutdated {
        product: trust.product.clone(),
        problem: "too many of the nodes that customers know were replaced since the last status".to_owned(),
        remedy: "if the status file was removed, put the last one back",
    })
}
