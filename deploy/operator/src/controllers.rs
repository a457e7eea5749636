//! Watches the resources, and starts a round when one is due.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::Pod;
use kube::runtime::controller::{self, Action};
use kube::runtime::reflector::{ObjectRef, Store, store::Writer};
use kube::runtime::{Controller, WatchStreamExt as _, predicates, watcher};
use kube::{Api, ResourceExt as _};

use crate::api::backup::QuorateScheduledBackup;
use crate::api::cluster::QuorateCluster;
use crate::context::Context;
use crate::kubernetes::Object;
use crate::objects::names::{CLUSTER, SCHEDULE};
use crate::{backup, cluster};

/// A round that takes longer is given up, so that one call that hangs does not stop a cluster's controller.
const ROUND: Duration = Duration::from_secs(120);
const AFTER_FAILURE: Duration = Duration::from_secs(5);

pub(crate) struct Controllers {
    pub(crate) context: Arc<Context>,
    /// `None`: all namespaces.
    pub(crate) namespace: Option<String>,
}

impl Controllers {
    /// Runs until it is dropped, and keeps the two caches filled.
    pub(crate) async fn run(
        &self,
        clusters: Writer<QuorateCluster>,
        schedules: Writer<QuorateScheduledBackup>,
    ) {
        let labelled = |label| watcher::Config::default().labels(label);
        let schedule_of =
            |job: Job| Some(ObjectRef::new(job.labels().get(SCHEDULE)?).within(&job.namespace()?));
        let existing = clusters.as_reader();
        let clusters = self.controller(clusters).owns(self.api::<Pod>(), labelled(CLUSTER));
        let backups = self.controller(Writer::default()).owns(self.api::<Job>(), labelled(CLUSTER));
        let schedules = self.controller(schedules).watches(self.api(), labelled(SCHEDULE), schedule_of);
        tokio::join!(
            self.drive(clusters, cluster::reconcile::reconcile),
            self.drive(backups, backup::reconcile),
            self.drive(schedules, backup::reconcile_schedule),
            self.forget_deleted(existing),
        );
    }

    fn api<K: Object>(&self) -> Api<K> {
        let client = self.context.client.clone();
        match &self.namespace {
            Some(namespace) => Api::namespaced(client, namespace),
            None => Api::all(client),
        }
    }

    /// A new status starts no round: the lag in it changes all the time.
    fn controller<K: Object>(&self, cache: Writer<K>) -> Controller<K> {
        let reader = cache.as_reader();
        let changes = watcher(self.api(), watcher::Config::default())
            .default_backoff()
            .reflect(cache)
            .applied_objects();
        Controller::for_stream(changes.predicate_filter(predicates::generation, Default::default()), reader)
    }

    async fn drive<K: Object, F>(&self, controller: Controller<K>, reconcile: fn(Arc<K>, Arc<Context>) -> F)
    where
        F: Future<Output = anyhow::Result<Action>> + Send + 'static,
    {
        let round = move |object, context| async move {
            tokio::time::timeout(ROUND, Box::pin(reconcile(object, context))).await?.map_err(io::Error::other)
        };
        let rounds =
            controller.run(round, |_, _, _| Action::requeue(AFTER_FAILURE), Arc::clone(&self.context));
        let log = async |ended| match ended {
            Ok(_) | Err(controller::Error::ObjectNotFound(_)) => {}
            Err(error) => tracing::warn!("{:#}", anyhow::Error::new(error)),
        };
        rounds.for_each(log).await;
    }

    /// Without a finalizer, which would keep a cluster from being deleted while the operator is away, no round sees a deletion.
    async fn forget_deleted(&self, clusters: Store<QuorateCluster>) {
        loop {
            tokio::time::sleep(ROUND).await;
            let uids: std::collections::BTreeSet<_> =
                clusters.state().iter().filter_map(|cluster| cluster.uid()).collect();
            self.context.connections.lock().await.retain(|uid, _| uids.contains(uid));
        }
    }
}
