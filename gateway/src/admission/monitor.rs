//! Applies the gates again, every second, to the Pods that are running. It only reports: no Pod is changed or evicted.
//!
//! A recheck costs one read for each ledger that has not changed. Registries and Events are handled by other tasks, so that a slow
//! one does not delay the findings.
//!
//! The running containers that fail their gate are reported as a listing and as Kubernetes Events.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use futures::StreamExt as _;
use futures::future::{OptionFuture, join_all};
use futures::stream::FuturesUnordered;
use quorate_base::time::{clock, rfc3339};
use quorate_client::{Hash, to_micros};
use quorate_core::display::{count, line, shorten};
use quorate_core::hash::sha256;
use quorate_gate::{Refusal, Rule};
use quorate_notary::{Artifact, Kind, RegistryImage};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::sync::{Semaphore, watch};
use tokio::time::{Instant, sleep, timeout};

use super::images::{ImageGate, Subject, by_digest, digest_in, is_image_id, unreadable};
use super::kubernetes::{Api, ApiError, Mirror, Object};
use super::paths::Scope;
use super::reader::PullSecrets;
use super::review::{ImageUse, PodSpec, list};

const INTERVAL: Duration = Duration::from_secs(1);
/// How long a resolved tag or a registry's failure stands.
const REREAD_AFTER: Duration = Duration::from_secs(60);
/// Fewer than the reader allows, so that an admission never waits behind the hundreds of images that are read after a start.
const READS_PER_REGISTRY: usize = 8;
const EVENTS_IN_FLIGHT: usize = 8;

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
struct Pod {
    spec: PodSpec,
    status: PodStatus,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct PodStatus {
    #[serde(deserialize_with = "list")]
    container_statuses: Vec<ContainerStatus>,
    #[serde(deserialize_with = "list")]
    init_container_statuses: Vec<ContainerStatus>,
    #[serde(deserialize_with = "list")]
    ephemeral_container_statuses: Vec<ContainerStatus>,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
struct ContainerStatus {
    name: String,
    #[serde(rename = "imageID")]
    image_id: String,
}

#[derive(Debug, Clone, Deserialize)]
struct Namespace {}

/// An image as one namespace uses it. Its pull secrets, and so the result of reading it, differ between namespaces.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct ImageKey {
    gate: String,
    namespace: String,
    reference: String,
    /// The digest in the Pod's status, which can differ from that in a pinned reference.
    reported: Option<Hash>,
}

/// What is known of an image.
struct Content {
    read_at: Instant,
    subject: Subject,
    artifacts: Vec<Artifact>,
    /// What is checked in place of the artifacts until the registry provides them.
    digests: BTreeSet<Hash>,
    /// The digest that the reference had when it was last resolved.
    resolved: Option<Hash>,
    /// Why its registry did not provide it.
    unread: Option<Refusal>,
}

impl Content {
    fn hex_digests(&self) -> Vec<String> {
        let all = self.artifacts.iter().map(|artifact| &artifact.sha256).chain(&self.digests);
        all.map(Hash::to_string).collect()
    }
}

/// The artifacts of one evaluation. Many namespaces run the same image, which is evaluated once.
#[derive(Default)]
struct Batch {
    artifacts: Vec<Artifact>,
    /// The positions in `artifacts`, by reference and digest.
    positions: BTreeMap<(String, Option<Hash>), Range<usize>>,
    users: Vec<(ImageKey, Range<usize>)>,
}

impl Batch {
    fn add(&mut self, key: &ImageKey, digest: Option<Hash>, artifacts: &[Artifact]) {
        let positions = self.positions.entry((key.reference.clone(), digest)).or_insert_with(|| {
            self.artifacts.extend_from_slice(artifacts);
            self.artifacts.len() - artifacts.len()..self.artifacts.len()
        });
        self.users.push((key.clone(), positions.clone()));
    }
}

pub(super) struct Monitor {
    pub(super) gates: BTreeMap<String, ImageGate>,
    pub(super) api: Api,
    pods: Mirror<Pod>,
    namespaces: Mirror<Namespace>,
    contents: watch::Sender<BTreeMap<ImageKey, Content>>,
    pub(super) findings: watch::Sender<Findings>,
}

impl Monitor {
    pub(super) fn new(gates: BTreeMap<String, ImageGate>, api: Api) -> Self {
        Self {
            gates,
            api,
            pods: Mirror::new("pods", ("fieldSelector", "status.phase!=Succeeded,status.phase!=Failed")),
            namespaces: Mirror::new("namespaces", ("labelSelector", "quorate.dev/gate")),
            contents: watch::Sender::default(),
            findings: watch::Sender::default(),
        }
    }

    /// Never returns.
    pub(super) async fn run(&self) {
        tokio::join!(
            self.pods.follow(&self.api),
            self.namespaces.follow(&self.api),
            self.read_images(),
            self.recheck(),
            self.create_events(),
        );
    }

    /// Calls `visit` for each image of each Pod in a gated namespace, and returns the number of those Pods.
    fn each_image(&self, mut visit: impl FnMut(ImageKey, &Object<Pod>, &str)) -> usize {
        let (namespaces, pods) = (self.namespaces.state(), self.pods.state());
        let labelled = namespaces.objects.values().map(|it| &it.metadata);
        let gates: BTreeMap<_, _> =
            labelled.filter_map(|it| Some((&it.name, it.labels.gate.as_ref()?))).collect();
        let mut count = 0;
        for pod in pods.objects.values() {
            let namespace = &pod.metadata.namespace;
            let Some(gate) = gates.get(namespace) else { continue };
            count += 1;
            for image in pod.body.spec.images() {
                let reported = pod.body.reported_image(&image);
                // A tag may have moved since the container started, so the digest that the kubelet reports takes its place.
                let reference =
                    reported.filter(|_| !image.reference.contains('@')).unwrap_or(image.reference);
                let key = ImageKey {
                    gate: (*gate).clone(),
                    namespace: namespace.clone(),
                    reference: reference.to_owned(),
                    reported: reported.and_then(digest_in),
                };
                visit(key, pod, image.name);
            }
        }
        count
    }

    async fn read_images(&self) {
        let (mut reading, mut reads) = (BTreeSet::new(), FuturesUnordered::new());
        let mut queues = BTreeMap::new();
        let mut ticks = tokio::time::interval(INTERVAL);
        loop {
            tokio::select! {
                Some((key, content)) = reads.next() => {
                    reading.remove(&key);
                    self.contents.send_modify(|contents| drop(contents.insert(key, content)));
                    continue;
                }
                _ = ticks.tick() => {}
            }
            let mut used = BTreeSet::new();
            self.each_image(|key, pod, _| {
                let is_due =
                    self.contents.borrow().get(&key).is_none_or(|it| it.read_at.elapsed() > REREAD_AFTER);
                if is_due && reading.insert(key.clone()) {
                    let secrets = PullSecrets::new(&self.api, &Scope::All, &key.namespace, &pod.body.spec);
                    let mut resolved = None;
                    self.contents.send_modify(|contents| {
                        // The digest is checked at once, because a registry can take minutes to fail.
                        resolved = contents
                            .entry(key.clone())
                            .or_insert_with(|| Content::unread(&key, None, None))
                            .resolved;
                    });
                    let gate = self.gates.get(&key.gate);
                    let queue = gate.and_then(|gate| queue_for(&mut queues, gate, &key.reference, &secrets));
                    let read = Content::read(gate, key.clone(), secrets, resolved);
                    reads.push(async move {
                        let _permit = OptionFuture::from(queue.map(Semaphore::acquire_owned)).await;
                        read.await
                    });
                }
                used.insert(key);
            });
            queues.retain(|_, queue| Arc::strong_count(queue) > 1);
            self.contents.send_modify(|contents| contents.retain(|key, _| used.contains(key)));
        }
    }

    async fn recheck(&self) {
        let mut refusals = BTreeMap::new();
        loop {
            let mut is_complete = self.pods.state().is_current && self.namespaces.state().is_current;
            for (name, gate) in &self.gates {
                is_complete &= self.evaluate(name, gate, &mut refusals).await;
            }
            let mut containers = Vec::new();
            let pods = self.each_image(|key, pod, container| {
                let unread = self.contents.borrow().get(&key).and_then(|it| it.unread.clone());
                let refusals: Vec<_> =
                    refusals.get(&key).into_iter().flatten().cloned().chain(unread).collect();
                let digests = self
                    .contents
                    .borrow()
                    .get(&key)
                    .filter(|_| !refusals.is_empty())
                    .map(Content::hex_digests);
                let ImageKey { gate, namespace, reference: image, .. } = key;
                let (uid, pod, container) =
                    (pod.metadata.uid.clone(), pod.metadata.name.clone(), container.to_owned());
                if !refusals.is_empty() {
                    let digests = digests.unwrap_or_default();
                    containers.push(Finding {
                        namespace,
                        pod,
                        uid,
                        container,
                        gate,
                        image,
                        digests,
                        refusals,
                    });
                }
            });
            refusals.retain(|key, _| self.contents.borrow().contains_key(key));
            containers.sort_by(|one, other| (&one.namespace, &one.pod).cmp(&(&other.namespace, &other.pod)));
            let checked_at = is_complete.then(clock::system_time).or(self.findings.borrow().checked_at);
            let flagged = containers.iter().map(|it| (it.namespace.as_str(), it.verdict(), it.uid.as_str()));
            self.api.telemetry.recheck(flagged.collect(), self.break_glass_events().len(), checked_at);
            self.findings.send_replace(Findings { checked_at, pods, containers });
            sleep(INTERVAL).await;
        }
    }

    /// Replaces the refusals of one gate's images. While the gate cannot be evaluated, it keeps them and returns `false`.
    async fn evaluate(
        &self,
        name: &str,
        gate: &ImageGate,
        refusals: &mut BTreeMap<ImageKey, Vec<Refusal>>,
    ) -> bool {
        // The ledger is asked even if there are no images, so that an outage shows in the time of the last complete check.
        let mut batches = BTreeMap::from([(Subject::Image, Batch::default())]);
        for (key, content) in self.contents.borrow().iter().filter(|(key, _)| key.gate == name) {
            let batch = batches.entry(content.subject).or_default();
            if content.subject != Subject::Digest {
                batch.add(key, content.resolved, &content.artifacts);
            }
            for digest in &content.digests {
                batch.add(key, Some(*digest), &[by_digest(&key.reference, *digest)]);
            }
        }
        let mut evaluations = Vec::new();
        for (subject, batch) in &mut batches {
            evaluations.push(gate.evaluate(*subject, std::mem::take(&mut batch.artifacts), None));
        }
        let reports = join_all(evaluations).await;
        if reports.iter().any(|report| report.failure.is_some()) {
            return false;
        }
        refusals.retain(|key, _| key.gate != name);
        for (batch, report) in batches.into_values().zip(reports) {
            for (key, positions) in batch.users {
                let found = refusals.entry(key).or_default();
                found.extend(report.decisions[positions].iter().flat_map(|it| it.refusals.iter().cloned()));
                found.sort_by_key(|it| std::cmp::Reverse(it.outcome));
            }
        }
        true
    }

    async fn create_events(&self) {
        let mut created = BTreeSet::new();
        let mut rechecks = self.findings.subscribe();
        loop {
            // Break-glass needs its Event even while a silent ledger holds up the recheck.
            timeout(INTERVAL, rechecks.changed()).await.ok();
            let mut events = self.break_glass_events();
            events.extend(self.findings.borrow().containers.iter().map(Finding::event));
            let current: BTreeSet<_> = events.iter().map(|event| event.name.clone()).collect();
            created.retain(|name| current.contains(name));
            events.retain(|event| !created.contains(&event.name));
            let calls: Vec<_> = events.into_iter().map(|event| create(&self.api, event)).collect();
            let mut calls = futures::stream::iter(calls).buffer_unordered(EVENTS_IN_FLIGHT);
            while let Some(result) = calls.next().await {
                match result {
                    Ok(name) => drop(created.insert(name)),
                    Err(error) => {
                        self.api.telemetry.warn_sparingly(&format!("cannot create an Event: {error}"));
                        sleep(INTERVAL).await;
                    }
                }
            }
        }
    }

    fn break_glass_events(&self) -> Vec<Event> {
        let namespaces = self.namespaces.state();
        let events = namespaces.objects.values().map(|it| &it.metadata).filter_map(|it| {
            let message = format!("the gate is overridden: {}", it.labels.break_glass.as_ref()?);
            let involved = json!({"apiVersion": "v1", "kind": "Namespace", "namespace": it.name, "name": it.name, "uid": it.uid});
            Some(Event::new(&it.name, involved, "BreakGlass", message))
        });
        events.collect()
    }
}

/// The queue of an image's registry, or `None` if reading the image needs no registry.
fn queue_for(
    queues: &mut BTreeMap<String, Arc<Semaphore>>,
    gate: &ImageGate,
    reference: &str,
    secrets: &PullSecrets<'_>,
) -> Option<Arc<Semaphore>> {
    let source = RegistryImage::parse(reference).ok();
    let source = source.filter(|it| !gate.reader.knows(it, secrets) && !is_image_id(reference))?;
    let queue = queues.entry(source.registry().to_owned());
    Some(Arc::clone(queue.or_insert_with(|| Arc::new(Semaphore::new(READS_PER_REGISTRY)))))
}

async fn create(api: &Api, event: Event) -> Result<String, ApiError> {
    api.create(&["namespaces", &event.namespace, "events"], &event.to_object(clock::system_time())).await?;
    Ok(event.name)
}

impl Pod {
    /// The reference by digest, or the image ID, that the kubelet reports for a container.
    fn reported_image(&self, image: &ImageUse<'_>) -> Option<&str> {
        let statuses = match image.list {
            "containers" => self.status.container_statuses.as_slice(),
            "initContainers" => &self.status.init_container_statuses,
            "ephemeralContainers" => &self.status.ephemeral_container_statuses,
            _ => &[],
        };
        let reported = statuses.iter().find(|it| it.name == image.name).map(|it| it.image_id.as_str());
        let reported = reported.map(|id| id.split_once("://").map_or(id, |(_, rest)| rest));
        reported.filter(|id| id.contains("sha256:"))
    }
}

impl Content {
    /// `resolved` is the result of the previous read, which stands for a tag that cannot be resolved now.
    async fn read(
        gate: Option<&ImageGate>,
        key: ImageKey,
        secrets: PullSecrets<'_>,
        mut resolved: Option<Hash>,
    ) -> (ImageKey, Self) {
        let reference = &key.reference;
        // The runtime reports only the image ID for an image that did not come from a registry.
        let image_id = reference.strip_prefix("sha256:").and_then(|hex| Hash::from_hex(hex).ok());
        let artifacts = match (gate, image_id) {
            (None, _) => {
                let reason = format!("its namespace selects the gate {:?}, which does not exist", key.gate);
                let next = "correct the label quorate.dev/gate";
                Err(Refusal::new(Rule::Failed, reference, reason, next))
            }
            (Some(_), Some(id)) => Ok(vec![Artifact::new(reference.clone(), Kind::Image, id)]),
            (Some(gate), None) => match gate.reader.read(reference, &secrets, &mut resolved).await {
                Ok(found) => Ok(found.artifacts),
                Err(error) => Err(unreadable(reference, &error, &secrets)),
            },
        };
        let content = match artifacts {
            Ok(artifacts) => {
                let subject = gate.map_or(Subject::Image, |gate| gate.subject_of(reference));
                let digests = BTreeSet::new();
                Self { read_at: Instant::now(), subject, artifacts, digests, resolved, unread: None }
            }
            Err(refusal) => Self::unread(&key, resolved, Some(refusal)),
        };
        (key, content)
    }

    fn unread(key: &ImageKey, resolved: Option<Hash>, unread: Option<Refusal>) -> Self {
        let digests = [digest_in(&key.reference), key.reported, resolved].into_iter().flatten().collect();
        Self {
            read_at: Instant::now(),
            subject: Subject::Digest,
            artifacts: Vec::new(),
            digests,
            resolved,
            unread,
        }
    }
}

/// The API server limits the message of an Event to 1,024 bytes.
const MAX_NOTE_BYTES: usize = 1_000;

/// The result of the last recheck.
#[derive(Debug, Clone, Default)]
pub(super) struct Findings {
    /// When every gate and the API server were last reached; `None` before that.
    pub(super) checked_at: Option<SystemTime>,
    pub(super) pods: usize,
    pub(super) containers: Vec<Finding>,
}

#[derive(Debug, Clone, Serialize)]
pub(super) struct Finding {
    pub(super) namespace: String,
    pub(super) pod: String,
    #[serde(skip)]
    pub(super) uid: String,
    pub(super) container: String,
    pub(super) gate: String,
    pub(super) image: String,
    /// The digests that were checked, in hex. `quorate impact` finds the image's record by them.
    pub(super) digests: Vec<String>,
    /// At least one, the most severe first.
    pub(super) refusals: Vec<Refusal>,
}

/// A warning about an object.
pub(super) struct Event {
    pub(super) namespace: String,
    /// It depends only on the content, so that all gateways together create the Event once.
    pub(super) name: String,
    involved: Value,
    reason: &'static str,
    message: String,
}

impl Finding {
    /// The label of its metric.
    pub(super) fn verdict(&self) -> &'static str {
        match &self.refusals[0] {
            refusal if refusal.outcome == quorate_notary::Outcome::Untrusted => "untrusted",
            refusal if refusal.rule.is_failure() => "unchecked",
            _ => "refused",
        }
    }

    pub(super) fn event(&self) -> Event {
        let Self { namespace, pod, uid, container, refusals, .. } = self;
        let reason = match self.verdict() {
            "untrusted" => "ImageUntrusted",
            "unchecked" => "ImageUnchecked",
            _ => "ImageRefused",
        };
        let involved =
            json!({"apiVersion": "v1", "kind": "Pod", "namespace": namespace, "name": pod, "uid": uid});
        Event::new(namespace, involved, reason, format!("{container}: {}", refusals[0]))
    }
}

impl Event {
    pub(super) fn new(namespace: &str, involved: Value, reason: &'static str, mut message: String) -> Self {
        message.truncate(message.floor_char_boundary(MAX_NOTE_BYTES));
        let name = format!("quorate-{}", sha256(&[involved.to_string().as_bytes(), message.as_bytes()]));
        Self { namespace: namespace.to_owned(), name, involved, reason, message }
    }

    pub(super) fn to_object(&self, now: SystemTime) -> Value {
        let now = rfc3339(to_micros(now));
        json!({
            "apiVersion": "v1",
            "kind": "Event",
            "metadata": {"name": self.name},
            "involvedObject": self.involved,
            "type": "Warning",
            "reason": self.reason,
            "message": self.message,
            "source": {"component": "quorate-admission"},
            "firstTimestamp": now,
            "lastTimestamp": now,
            "count": 1,
        })
    }
}

impl Findings {
    fn time(&self) -> Option<String> {
        self.checked_at.map(|time| rfc3339(to_micros(time)))
    }

    pub(super) fn to_json(&self) -> Value {
        json!({"checked_at": self.time(), "pods": self.pods.to_string(), "containers": self.containers})
    }

    /// One line for each container, and a summary.
    pub(super) fn to_text(&self) -> String {
        let mut text = String::new();
        for finding @ Finding { namespace, pod, container, refusals, .. } in &self.containers {
            let more =
                if refusals.len() > 1 { format!(" ({} more)", refusals.len() - 1) } else { String::new() };
            let place = line(&format!("{namespace}/{pod} {container}"));
            let refusal = shorten(&refusals[0].to_string(), MAX_NOTE_BYTES);
            text.push_str(&format!("{} {place}: {refusal}{more}\n", finding.verdict()));
        }
        let (failing, pods) = (count(self.containers.len(), "container"), count(self.pods, "Pod"));
        let time = self.time().unwrap_or_else(|| "never".to_owned());
        format!("{text}{failing} flagged in {pods}; last complete check: {time}\n")
    }
}
