//! Applies one gate to the images of a workload.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use futures::future::join_all;
use futures::stream::FuturesUnordered;
use quorate_client::{Client, Hash};
use quorate_gate::{Decision, Enforcement, Gate, GatePolicy, Refusal, Report, Rule};
use quorate_notary::{Artifact, Artifacts, Error, ImageError, Outcome, RegistryImage};
use tokio::time::{Instant, sleep, timeout_at};

use super::deadlines::Deadlines;
use super::reader::{Found, ImageReader, PullSecrets};
use crate::telemetry::Telemetry;

/// Images that take longer to read no longer hold up the ledger. Known ones take no time, and so need only one lookup.
const PROMPT_READ: Duration = Duration::from_millis(100);
/// An exempt image in a template is admitted if it cannot be read, so a placeholder is not worth a longer wait.
const PLACEHOLDER_READ: Duration = Duration::from_secs(2);

pub(super) struct ImageGate {
    pub(super) reader: ImageReader,
    // Each gate has its own cached and saved results, so that one for an exempt image never admits the same content elsewhere.
    regular: Gate,
    exempt: Gate,
    digests: Gate,
    telemetry: Arc<Telemetry>,
}

/// What an evaluation is about.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Subject {
    Image,
    ExemptImage,
    /// The [digest](by_digest) of an image that is not read yet. Its decision has only withdrawals.
    Digest,
}

/// The check of some images of one request.
#[derive(Clone, Copy)]
pub(super) struct Check<'a> {
    pub(super) gate: &'a ImageGate,
    pub(super) secrets: &'a PullSecrets<'a>,
    /// Whether the images are those of a template, whose Pods are checked again.
    pub(super) is_template: bool,
    pub(super) deadlines: Deadlines,
}

pub(super) struct Verdict<'a> {
    /// Each with the reference that it refuses. A failure of the ledger refuses every image that needed it.
    pub(super) refusals: Vec<(&'a str, Refusal)>,
    /// Whether an earlier result stood in for the ledger.
    pub(super) is_reused: bool,
}

impl Verdict<'_> {
    pub(super) fn all(&self) -> impl Iterator<Item = &Refusal> {
        self.refusals.iter().map(|(_, refusal)| refusal)
    }

    pub(super) fn of(&self, reference: &str) -> impl Iterator<Item = &Refusal> {
        self.refusals.iter().filter(move |(own, _)| *own == reference).map(|(_, refusal)| refusal)
    }
}

/// The result of asking a registry for one reference.
struct Read<'a> {
    reference: &'a str,
    subject: Subject,
    digest: Option<Hash>,
    image: Result<Found, Refusal>,
}

impl ImageGate {
    pub(super) fn new(
        client: &Client,
        policy: GatePolicy,
        default_ledger: &str,
        results: Option<&Path>,
        reader: ImageReader,
        telemetry: Arc<Telemetry>,
    ) -> Self {
        Self {
            reader,
            exempt: Gate::new(client, policy.without_requirements(), default_ledger, results),
            digests: Gate::new(client, policy.clone(), default_ledger, None),
            regular: Gate::new(client, policy, default_ledger, results),
            telemetry,
        }
    }

    pub(super) const fn policy(&self) -> &GatePolicy {
        self.regular.policy()
    }

    pub(super) fn ledger(&self) -> &str {
        self.regular.ledger()
    }

    pub(super) fn is_exempt(&self, reference: &str) -> bool {
        !is_image_id(reference)
            && repository_of(reference).is_some_and(|it| self.policy().exempts_repository(&it))
    }

    pub(super) fn subject_of(&self, reference: &str) -> Subject {
        if self.is_exempt(reference) { Subject::ExemptImage } else { Subject::Image }
    }

    /// Applies the gate, and reports a failure to the administrator.
    pub(super) async fn evaluate(
        &self,
        subject: Subject,
        artifacts: Vec<Artifact>,
        deadline: Option<Instant>,
    ) -> Report {
        let gate = match subject {
            Subject::Image => &self.regular,
            Subject::ExemptImage => &self.exempt,
            Subject::Digest => &self.digests,
        };
        let artifacts = Artifacts::from(artifacts);
        let mut report = match deadline {
            Some(deadline) => gate.check_until(&artifacts, deadline).await,
            None => gate.check(&artifacts).await,
        };
        if subject == Subject::Digest {
            report.decisions.iter_mut().for_each(|it| it.refusals.retain(is_withdrawal));
        }
        if let Some(failure) = &report.failure {
            if failure.rule() == Rule::Unverified {
                self.telemetry.verification_failure();
            }
            self.telemetry.warn_sparingly(&format!("images cannot be checked: {failure}"));
        }
        if let Some(error) = &report.unsaved {
            self.telemetry.warn_sparingly(&format!("results cannot be saved for an outage: {error}"));
        }
        report
    }
}

impl Check<'_> {
    /// Decides on every platform of these references. What is undecided at the deadline is a refusal.
    pub(super) async fn run<'a>(&self, references: &[&'a str]) -> Verdict<'a> {
        let mut pending: FuturesUnordered<_> = references.iter().map(|it| self.read(it)).collect();
        let prompt: Vec<_> = pending.by_ref().take_until(sleep(PROMPT_READ)).collect().await;
        // If the ledger is slow too, the time that a silent registry leaves would not be enough to find an untrust.
        let awaited = references.iter().filter(|it| !prompt.iter().any(|read| read.reference == **it));
        let digests = awaited.filter_map(|it| Some((*it, by_digest(it, digest_in(it)?)))).collect();
        let late = async { self.decide(&pending.collect::<Vec<_>>().await).await };
        let (prompt, late, early) =
            tokio::join!(self.decide(&prompt), late, self.evaluate(Subject::Digest, digests));

        let is_reused = prompt.iter().chain(&late).any(|(_, it)| it.is_reused);
        let refusals = prompt.into_iter().chain(late).flat_map(refusals_of).collect();
        let mut verdict = Verdict { refusals, is_reused };
        for (reference, early) in early.into_iter().flat_map(refusals_of) {
            if !verdict.of(reference).any(|it| (it.rule, it.outcome) == (early.rule, early.outcome)) {
                verdict.refusals.push((reference, early));
            }
        }
        verdict
    }

    async fn read<'a>(&self, reference: &'a str) -> Read<'a> {
        let subject = self.gate.subject_of(reference);
        let mut deadline = self.deadlines.registry;
        if self.may_be_placeholder(subject) {
            deadline = deadline.min(Instant::now() + PLACEHOLDER_READ);
        }
        let mut digest = digest_in(reference);
        let image =
            match timeout_at(deadline, self.gate.reader.read(reference, self.secrets, &mut digest)).await {
                Ok(image) => image.map_err(|error| unreadable(reference, &error, self.secrets)),
                Err(_) => Err(too_slow(reference, "its registry does not respond")),
            };
        Read { reference, subject, digest, image }
    }

    fn may_be_placeholder(&self, subject: Subject) -> bool {
        self.is_template && subject == Subject::ExemptImage
    }

    async fn decide<'a>(&self, reads: &[Read<'a>]) -> Vec<(&'a str, Decision)> {
        let mut regular = Vec::new();
        let mut exempt = Vec::new();
        let mut digests = Vec::new();
        let mut unread = Vec::new();
        for Read { reference, subject, digest, image } in reads {
            match image {
                Ok(found) if *subject == Subject::ExemptImage => {
                    exempt.extend(platforms_of(reference, found))
                }
                Ok(found) => regular.push((*reference, found)),
                Err(refusal) => {
                    // A node may have the image already, and break-glass overrides the refusal.
                    digests.extend(digest.map(|digest| (*reference, by_digest(reference, digest))));
                    if !self.may_be_placeholder(*subject) {
                        unread.push((*reference, Decision::refused(refusal.clone())));
                    }
                }
            }
        }
        let (regular, exempt, digests) = tokio::join!(
            self.decide_with_layers(&regular),
            self.evaluate(Subject::ExemptImage, exempt),
            self.evaluate(Subject::Digest, digests),
        );
        [regular, exempt, digests, unread].concat()
    }

    async fn evaluate<'a>(
        &self,
        subject: Subject,
        artifacts: Vec<(&'a str, Artifact)>,
    ) -> Vec<(&'a str, Decision)> {
        if artifacts.is_empty() {
            return Vec::new();
        }
        let (references, artifacts): (Vec<_>, Vec<_>) = artifacts.into_iter().unzip();
        let decisions = self.gate.evaluate(subject, artifacts, Some(self.deadlines.response)).await.decisions;
        assert_eq!(references.len(), decisions.len(), "a decision for each artifact");
        references.into_iter().zip(decisions).collect()
    }

    async fn decide_with_layers<'a>(&self, images: &[(&'a str, &Found)]) -> Vec<(&'a str, Decision)> {
        let artifacts = images.iter().flat_map(|(reference, found)| platforms_of(reference, found)).collect();
        let (references, mut decisions): (Vec<_>, Vec<_>) =
            self.evaluate(Subject::Image, artifacts).await.into_iter().unzip();
        let mut rest = decisions.as_mut_slice();
        let mut checks = Vec::new();
        for (_, image) in images {
            let own = rest.split_off_mut(..image.artifacts.len()).expect("a decision for each artifact");
            checks.push(self.require_layers(image, own));
        }
        join_all(checks).await;
        references.into_iter().zip(decisions).collect()
    }

    /// Trust belongs to a configuration, and some runtimes do not compare the layers with it. So unless the approvals name the
    /// manifest too, the layers are downloaded and compared here, once for each digest.
    async fn require_layers(&self, found: &Found, decisions: &mut [Decision]) {
        if decisions.iter().all(|it| it.is_manifest_approved) {
            // During an outage, the approvals cannot be read again.
            found.accept_layers();
        }
        let is_settled = |it: &Decision| it.is_manifest_approved || it.is_unknown;
        if decisions.iter().any(|it| !it.refusals.is_empty()) || decisions.iter().all(is_settled) {
            return;
        }
        let name = &found.artifacts[0].name;
        let check = timeout_at(self.deadlines.response, self.gate.reader.check_layers(found, self.secrets));
        decisions[0].refusals.extend(match check.await {
            Ok(result) => result.err().map(|error| unreadable(name, &error, self.secrets)),
            Err(_) => Some(too_slow(
                name,
                "no approval names its manifest, and its layers are still being verified",
            )),
        });
    }
}

fn platforms_of<'a>(reference: &'a str, found: &Found) -> Vec<(&'a str, Artifact)> {
    found.artifacts.iter().map(|it| (reference, it.clone())).collect()
}

fn refusals_of((reference, decision): (&str, Decision)) -> impl Iterator<Item = (&str, Refusal)> {
    decision.refusals.into_iter().map(move |it| (reference, it))
}

/// The host and the repository by Docker's rules, such as `docker.io/library/auto` for `auto`.
fn repository_of(reference: &str) -> Option<String> {
    let untagged = RegistryImage::parse(reference).ok()?.at(Hash::new([0; 32])).to_string();
    untagged.split_once('@').map(|(repository, _)| repository.to_owned())
}

pub(super) fn unreadable(reference: &str, error: &Error, secrets: &PullSecrets<'_>) -> Refusal {
    let advice = secrets.advice();
    let next: &str = match error {
        Error::Image(ImageError::Denied { .. }) => &advice,
        // Some registries hide a private repository in this way.
        Error::Image(ImageError::NotInRegistry(_)) if secrets.are_withheld() => &advice,
        Error::Image(ImageError::Corrupt { .. }) => "do not run it; push it again from its source",
        _ => "check the image's name, and that the webhook can reach its registry",
    };
    Refusal::new(Rule::Unreadable, reference, error, next)
}

fn too_slow(reference: &str, reason: &str) -> Refusal {
    Refusal::new(Rule::Unreadable, reference, reason, "try again")
}

/// The artifact that stands for an image that cannot be read from its registry, of which only a digest is known.
///
/// A digest only adds refusals. It never admits an image, and no result for it is saved for an outage.
pub(super) fn by_digest(reference: &str, digest: Hash) -> Artifact {
    Artifact { name: reference.to_owned(), ..Artifact::from_hash(digest) }
}

/// A manifest has no record or approvals of its own, so the other rules say nothing about the image.
fn is_withdrawal(refusal: &Refusal) -> bool {
    refusal.stops(Enforcement::BreakGlass) || refusal.outcome == Outcome::Unsupported
}

/// The digest in `NAME@sha256:HEX`, or the image ID in `sha256:HEX` or `HEX`, by which a runtime finds an image that it has.
pub(super) fn digest_in(reference: &str) -> Option<Hash> {
    let digest = reference.rsplit('@').next()?;
    Hash::from_hex(digest.strip_prefix("sha256:").unwrap_or(digest)).ok()
}

/// An image ID parses as a name on Docker Hub, but selects any image that the node has.
pub(super) fn is_image_id(reference: &str) -> bool {
    !reference.contains('@') && digest_in(reference).is_some()
}
