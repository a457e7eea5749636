//! A closed cluster that is served over TLS, and callers with keys.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use bytes::Bytes;
use hyper_util::rt::TokioIo;
use prost::Message;
use quorate_core::{
    position::NodeId,
    system::access::{
        ACCESS_KEY, AccessRecord, CredentialRecord, Grant, PrincipalRecord, credential_key, principal_key,
    },
};
use quorate_ledger::{
    block::{Put, Request, Write},
    features::{self, FEATURES_KEY, FeaturesRecord},
    outcome::RequestOutcome,
};
use quorate_proto::v1::ledger_client::LedgerClient;
use rustls::ClientConfig;
use tonic::transport::{Channel, Endpoint, Uri};

use super::world::{CLUSTER, World};
use crate::{
    api::Backend,
    tls::{
        self, Authority, ClientCertificate, Issued, PeerIdentity, Security, ServerTls, listen,
        tests::{authority, client_config, connect, now, roots, server},
    },
};

/// The requests that close a cluster.
pub(super) fn closing(world: &World) -> Vec<Request> {
    vec![
        writing(world, FEATURES_KEY.to_vec(), &FeaturesRecord { newest: features::ACCESS }),
        writing(world, ACCESS_KEY.to_vec(), &AccessRecord { closed: true }),
    ]
}

/// The request that says what a principal may do.
pub(super) fn granting(world: &World, name: &str, grants: impl Into<Vec<Grant>>) -> Request {
    writing(world, principal_key(name), &PrincipalRecord { name: name.to_owned(), grants: grants.into() })
}

/// Writes a document of `_system`, as the cluster's own nodes do.
pub(super) fn writing(world: &World, key: Vec<u8>, document: &impl Message) -> Request {
    let put = Put { salt: vec![2; 16].into(), value: document.encode_to_vec().into(), ..Put::default() };
    let bare = world.bare(vec![Write { key: key.into(), put: Some(put), erase: None }]);
    Request { ledger: "_system".to_owned(), author: "quorate".to_owned(), ..bare }
}

/// The cluster, its authority and its port.
pub(super) struct Closed {
    pub(super) world: World,
    pub(super) authority: Authority,
    pub(super) address: SocketAddr,
}

impl Closed {
    pub(super) async fn new() -> Self {
        Self::from(World::new().await).await
    }

    /// Closes a cluster, and serves it for as long as the test lasts.
    pub(super) async fn from(world: World) -> Self {
        let authority = authority();
        let tls = ServerTls::with_operators(&server(&authority), &roots(&authority), CLUSTER).unwrap();
        let listener = listen("client", "127.0.0.1:0", Security::Server(tls), tls::Limits::default());
        let listener = listener.await.unwrap();
        let address = listener.local_addr();
        tokio::spawn(world.api.clone().serve(listener.incoming(), std::future::pending()));
        let closed = Self { world, authority, address };
        for request in closing(&closed.world) {
            closed.submit(request).await;
        }
        closed
    }

    async fn write(&self, key: Vec<u8>, document: &impl Message) {
        self.submit(writing(&self.world, key, document)).await;
    }

    async fn submit(&self, request: Request) {
        let outcome = self.world.fake.submit(request, Duration::MAX).await.unwrap();
        assert!(matches!(outcome, RequestOutcome::Committed(_)), "{outcome:?}");
    }

    /// Says what a principal may do.
    pub(super) async fn grant(&self, name: &str, grants: impl Into<Vec<Grant>>) {
        self.submit(granting(&self.world, name, grants)).await;
    }

    /// Registers a public key as it is changed by `change`.
    pub(super) async fn register(
        &self,
        principal: &str,
        own: &ClientCertificate,
        change: impl FnOnce(&mut CredentialRecord),
    ) {
        let mut record = CredentialRecord {
            cluster_id: Bytes::copy_from_slice(CLUSTER.as_bytes()),
            principal: principal.to_owned(),
            public_key: own.public_key.clone().into(),
            ..CredentialRecord::default()
        };
        change(&mut record);
        self.write(credential_key(&record.id()), &record).await;
    }

    /// A new principal with a key.
    pub(super) async fn principal(&self, name: &str, grants: impl Into<Vec<Grant>>) -> ClientCertificate {
        let own = Authority::self_signed_client().unwrap();
        self.grant(name, grants).await;
        self.register(name, &own, |_| ()).await;
        own
    }

    /// The certificate of an operator.
    pub(super) fn operator(&self) -> Issued {
        self.authority.issue_operator(CLUSTER, now()).unwrap()
    }

    /// The certificate of node 1.
    pub(super) fn node(&self) -> Issued {
        self.authority.issue_peer(PeerIdentity { cluster: CLUSTER, node: NodeId::new(1) }, now()).unwrap()
    }

    /// A connection on which this certificate is shown.
    pub(super) fn channel(&self, own: Option<&Issued>) -> Channel {
        self.channel_by(client_config(&self.authority, own))
    }

    pub(super) fn channel_by(&self, config: Arc<ClientConfig>) -> Channel {
        let address = self.address.to_string();
        let connector = tower::service_fn(move |_: Uri| {
            let (address, config) = (address.clone(), Arc::clone(&config));
            async move { connect(&address, config).await.map(TokioIo::new) }
        });
        // Such a small window that a client that does not read is noticed soon.
        Endpoint::from_static("http://localhost")
            .initial_stream_window_size(65_535)
            .connect_with_connector_lazy(connector)
    }

    pub(super) fn client(&self, own: &ClientCertificate) -> LedgerClient<Channel> {
        LedgerClient::new(self.channel(Some(&own.issued)))
    }
}
