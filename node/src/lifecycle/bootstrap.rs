//! Founds a cluster: the first block, then the first transaction of `_system`.
//!
//! Every node runs this until the cluster is founded, but only the leader's attempts have an effect.
//! Preconditions make sure that the transaction is committed exactly once, however often it is tried.
//!
//! A cluster that continues another has that one's history instead of a first block; its first transaction
//! records this.

use std::time::Duration;

use bytes::Bytes;
use prost::Message;
use quorate_core::{
    access::{self, Grant},
    name::LedgerName,
    position::NodeId,
    precondition::Precondition,
};
use quorate_ledger::{
    block::Request,
    features,
    outcome::{Rejection, RequestOutcome},
    registry::{COSIGNERS_KEY, node_key},
    system,
};

use crate::{
    consensus::{Consensus, Role},
    context::NodeContext,
    membership::MembershipService,
    sequencer::{
        Sequencer, SubmitError,
        documents::{self, RandomError},
    },
    signer::Signer,
};

/// The ledger every cluster is founded with.
pub(super) const DEFAULT_LEDGER: &str = "default";

/// The principal whose certificate is made with a closed cluster. It may read and write every ledger.
const FIRST_CLIENT: &str = "client";

/// How long the leader waits between attempts.
const TRY_EVERY: Duration = Duration::from_millis(200);

pub(super) struct Bootstrap {
    node: NodeContext,
    consensus: Consensus,
    sequencer: Sequencer,
    signer: Signer,
}

impl Bootstrap {
    pub(super) fn new(membership: &MembershipService) -> Self {
        Self {
            node: membership.node().clone(),
            consensus: membership.consensus().clone(),
            sequencer: membership.sequencer().clone(),
            signer: membership.signer().clone(),
        }
    }

    /// Runs until the cluster is founded.
    pub(super) async fn run(self) {
        let Ok(default) = LedgerName::new(DEFAULT_LEDGER) else {
            return;
        };
        while !self.is_done(&default) {
            if self.consensus.status().borrow().role == Role::Leader
                && let Err(problem) = self.step(&default).await
            {
                tracing::info!(problem = problem.to_string(), "founding the cluster");
            }
            tokio::time::sleep(TRY_EVERY).await;
        }
    }

    /// Whether the ledger `default` exists, and a continued history is recorded.
    fn is_done(&self, default: &LedgerName) -> bool {
        let view = self.node.state.view();
        view.ledger(default).is_some() && view.cluster().continues.is_none()
    }

    async fn step(&self, default: &LedgerName) -> Result<(), BootstrapError> {
        if let Some(document) = self.node.state.view().cluster().continues.clone() {
            let request = self.lineage_transaction(&document)?;
            return self.submit(request).await;
        }
        if self.node.state.view().ledger(&LedgerName::system()).is_none() {
            return self.sequencer.propose_first_block().await.map_err(Into::into);
        }
        self.submit(self.founding_transaction(default)?).await
    }

    async fn submit(&self, request: Request) -> Result<(), BootstrapError> {
        match self.sequencer.submit(request).await {
            Ok(RequestOutcome::Rejected(rejection)) => Err(rejection.into()),
            Ok(_) => Ok(()),
            Err(error) => Err(error.into()),
        }
    }

    /// The transaction that writes the first cosigner set, the records of its nodes and the settings, and
    /// creates the ledger `default`.
    fn founding_transaction(&self, default: &LedgerName) -> Result<Request, BootstrapError> {
        let settings = system::SettingsRecord {
            max_not_after_us: self.node.cluster.settings.max_not_after_us,
            max_value_len: self.node.cluster.settings.max_value_len,
        };
        let mut documents = vec![
            (COSIGNERS_KEY.to_vec(), self.node.cluster.cosigner_set().encode_to_vec()),
            (system::SETTINGS_KEY.to_vec(), settings.encode_to_vec()),
            (system::ledger_key(default), self.record(default).encode_to_vec()),
        ];
        for record in self.node.cluster.node_records() {
            documents.push((node_key(NodeId::new(record.node_id)), record.encode_to_vec()));
        }
        if let Some(key) = &self.node.cluster.first_client {
            let features = system::FeaturesRecord { newest: features::ACCESS };
            documents.push((system::FEATURES_KEY.to_vec(), features.encode_to_vec()));
            documents
                .push((system::ACCESS_KEY.to_vec(), system::AccessRecord { closed: true }.encode_to_vec()));
            documents.extend(self.first_client(key));
        }
        let new = documents.iter().map(|(key, _)| Precondition::Absent(key.clone().into())).collect();
        Ok(documents::request(Bytes::from_static(b"found"), documents, new, &self.node.clock)?)
    }

    /// The transaction that records what this cluster continues, with its nodes and its ledgers under the new
    /// origin.
    fn lineage_transaction(&self, document: &Bytes) -> Result<Request, BootstrapError> {
        let lineage = system::Lineage::decode(document.clone())?;
        let view = self.node.state.view();
        let epoch = view.cluster().epoch.next().ok_or(BootstrapError::EpochOverflow)?;
        let cosigners = system::CosignerSet { epoch: epoch.get(), ..self.node.cluster.cosigner_set() };
        let mut documents =
            vec![(lineage.key(), document.to_vec()), (COSIGNERS_KEY.to_vec(), cosigners.encode_to_vec())];
        for record in self.node.cluster.node_records() {
            documents.push((node_key(NodeId::new(record.node_id)), record.encode_to_vec()));
        }
        // The keys that its history knows are worth nothing here: who stole the backup must not get in with one.
        if let Some(key) =
            self.node.cluster.first_client.as_ref().filter(|_| view.cluster().access.is_closed())
        {
            documents.extend(self.first_client(key));
        }
        let ledgers =
            view.ledgers().iter().map(|ledger| &ledger.head().name).filter(|name| !name.is_registry());
        documents.extend(ledgers.map(|name| (system::ledger_key(name), self.record(name).encode_to_vec())));
        let new = vec![Precondition::Absent(lineage.key().into())];
        Ok(documents::request(lineage.key().into(), documents, new, &self.node.clock)?)
    }

    /// The documents by which a closed cluster knows the client whose certificate was made with it.
    fn first_client(&self, key: &Bytes) -> [(Vec<u8>, Vec<u8>); 2] {
        let principal = system::PrincipalRecord {
            name: FIRST_CLIENT.to_owned(),
            grants: vec![Grant::new(access::Role::Notary, "*")],
        };
        let credential = system::CredentialRecord {
            cluster_id: Bytes::copy_from_slice(self.node.cluster.id.as_bytes()),
            principal: FIRST_CLIENT.to_owned(),
            public_key: key.clone(),
            note: "made with the cluster".to_owned(),
            ..system::CredentialRecord::default()
        };
        [
            (system::principal_key(FIRST_CLIENT), principal.encode_to_vec()),
            (system::credential_key(&credential.id()), credential.encode_to_vec()),
        ]
    }

    fn record(&self, ledger: &LedgerName) -> system::LedgerRecord {
        documents::ledger_record(&self.node, ledger, self.signer.log_key(ledger).verifier().to_string())
    }
}

/// Why an attempt to bootstrap the cluster failed. The leader tries again.
#[derive(Debug, thiserror::Error)]
enum BootstrapError {
    #[error(transparent)]
    Submit(#[from] SubmitError),
    #[error(transparent)]
    Rejected(#[from] Rejection),
    #[error(transparent)]
    Random(#[from] RandomError),
    #[error(transparent)]
    Lineage(#[from] prost::DecodeError),
    #[error("there is no epoch after the last one")]
    EpochOverflow,
}
