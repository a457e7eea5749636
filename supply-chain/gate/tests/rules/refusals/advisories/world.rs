//! Executes operations with the real applications, and decodes what they wrote.

use std::time::Duration;

use futures::TryStreamExt as _;
use quorate_client::{LogIndex, LogRecord, Micros, OpKind, PutOptions, ReadOptions, Transaction};
use quorate_notary::rule::Advisory;
use quorate_notary::{Artifact, Artifacts, Claim, ImportOptions, NotarizeOptions, Notary, Record, Source};

use super::content::{ARCHIVE, Ids};
use super::model::{Content, Write};
use super::universe::{Id, Key, Lifetime, Operation, Report, Span, Subject, Value};
use crate::refusals::operation::{self as base, Before, Step};
use crate::refusals::universe::{Actor, Level, Sbom, View};
use crate::refusals::world::{Attempt, LEDGER, World, commit};

/// Far longer than a sequence takes, so that only `Operation::Wait` lets anything expire.
const SHORT_LIFETIME: Duration = Duration::from_secs(90);
const LONG_LIFETIME: Duration = Duration::from_secs(3_600);
/// Block time can be at most five minutes ahead of the wall clock.
const MAX_WAITS: usize = 3;

/// The shared world, with what the operations on advisories need.
pub(super) struct Scene {
    pub(super) world: World,
    pub(super) ids: Ids,
    archive: Artifact,
    steps: usize,
    waits: usize,
    unread: LogIndex,
}

/// What happened when a step was executed.
#[derive(Debug, Default)]
pub(super) struct Execution {
    pub(super) error: Option<String>,
    /// Whether it wrote anything, even under keys that the model ignores.
    pub(super) has_written: bool,
    pub(super) writes: Vec<Write>,
    /// The key and the revision of each value that it erased.
    pub(super) erasures: Vec<(Key, u64)>,
}

/// Returns a world in which these steps were performed, and the artifacts to check in it.
pub(crate) async fn perform(steps: &[Step<Operation>]) -> (World, Vec<Artifact>) {
    let mut scene = Scene::new(false).await;
    for Step(actor, operation) in steps {
        scene.world.begin(*actor);
        scene.execute(*actor, operation).await;
        scene.world.read_log().await;
    }
    let artifacts = scene.artifacts(&Subject::ALL);
    (scene.world, artifacts)
}

impl Scene {
    pub(super) async fn new(is_hardened: bool) -> Self {
        let world = World::new(is_hardened).await;
        let file = Source::parse(world.files.write("left.tar", &ARCHIVE)).unwrap();
        let archive = Artifacts::hash([file]).await.unwrap().all()[0].clone();
        Self { world, ids: Ids::default(), archive, steps: 0, waits: 0, unread: LogIndex::default() }
    }

    pub(super) fn artifacts(&self, subjects: &[Subject]) -> Vec<Artifact> {
        subjects.iter().map(|subject| self.artifact(*subject)).collect()
    }

    pub(super) fn artifact(&self, subject: Subject) -> Artifact {
        match subject.view() {
            Some(view) => self.world.files.artifact(view),
            None if subject == Subject::Archive => self.archive.clone(),
            None => subject.bare(),
        }
    }

    /// Returns `None` if there is nothing to act on, such as a value to delete.
    pub(super) async fn step(&mut self, Step(actor, operation): &Step<Operation>) -> Option<Execution> {
        self.world.begin(*actor);
        self.steps += 1;
        let error = self.execute(*actor, operation).await?.err().map(|error| error.to_string());
        let mut execution = Execution { error, ..Execution::default() };
        execution.has_written = !self.world.read_log().await.is_empty();
        if execution.has_written {
            self.decode_log(&mut execution).await;
        }
        Some(execution)
    }

    /// Repeats the last step, and returns the keys that this wrote.
    pub(super) async fn repeat(&mut self, Step(actor, operation): &Step<Operation>) -> Vec<String> {
        self.execute(*actor, operation).await;
        self.world.read_log().await
    }

    async fn execute(&mut self, actor: Actor, operation: &Operation) -> Option<Attempt> {
        if let Some(shared) = operation.shared() {
            return self.world.execute(actor, &shared, Before::default()).await;
        }
        let ledger = self.world.clients[&actor].ledger(LEDGER);
        let notary = Notary::new(ledger.clone());
        let plain = PutOptions::new();
        Some(match *operation {
            Operation::Notarize(subject) => {
                done(notary.notarize(&vec![self.artifact(subject)].into(), &NotarizeOptions::default()).await)
            }
            Operation::Type(id, span, level) => self.type_range(&notary, id, span, level).await,
            Operation::Import { ref reports, retrust } => self.import(&notary, reports, retrust).await,
            Operation::Withdraw(id) => done(notary.withdraw_advisory(self.ids.text(id)?, "test").await),
            Operation::Exempt(holder, id, lifetime) => {
                let (artifact, expires) = (self.artifact(holder), self.expiry(lifetime));
                done(notary.exempt(&artifact, self.ids.text(id)?, expires, "test").await)
            }
            Operation::EndException(holder, id) => {
                done(notary.end_exception(holder.bare().sha256, self.ids.text(id)?).await)
            }
            Operation::Wait if self.waits == MAX_WAITS => return None,
            Operation::Wait => {
                self.waits += 1;
                self.world.advance(SHORT_LIFETIME);
                Ok(())
            }
            Operation::Put(key, value) => commit(&ledger, self.put(key, value, plain, None)?).await,
            Operation::Amend(key, value) => {
                commit(&ledger, self.put(key, value, plain.amendment(), None)?).await
            }
            Operation::PutExpiring(key, value) => {
                commit(&ledger, self.put(key, value, plain, Some(Lifetime::Short))?).await
            }
            Operation::Delete(key) => {
                let key = self.ids.in_ledger(key)?;
                ledger.get(key.clone(), ReadOptions::new()).await.unwrap().value?;
                commit(&ledger, Transaction::new().delete(key)).await
            }
            Operation::Erase(key, age) => {
                let key = self.ids.in_ledger(key)?;
                let (write, _) = self.world.select(key.clone(), age).await?;
                commit(&ledger, Transaction::new().erase(key, write.revision)).await
            }
            _ => unreachable!("the shared world executes {operation:?}"),
        })
    }

    async fn type_range(&mut self, notary: &Notary, id: Id, span: Span, level: Level) -> Attempt {
        let named = self.ids.text(id).filter(|_| id != Id::Generated);
        let attributes = Vec::from_iter(named.map(|id| (Record::ADVISORY.to_owned(), id.to_owned())));
        let (artifacts, claim) = (vec![span.typed()].into(), Claim { attributes, ..Claim::default() });
        let recorded = match level {
            Level::Unsupported => notary.unsupport(&artifacts, &claim).await?,
            _ => notary.untrust(&artifacts, &claim).await?,
        };
        if id == Id::Generated {
            self.ids.generated.get_or_insert_with(|| recorded.ranges[0].advisory.clone());
        }
        Ok(())
    }

    async fn import(&self, notary: &Notary, reports: &[Report], retrust: bool) -> Attempt {
        let advisory = |report: &Report| Advisory {
            id: self.ids.text(report.id).unwrap().to_owned(),
            modified: Micros::new(report.modified),
            ranges: report.spans.iter().map(|span| span.range()).collect(),
            is_withdrawn: report.spans.is_empty(),
            is_complete: report.is_complete,
            is_named: report.is_named,
            ..Advisory::default()
        };
        let advisories: Vec<_> = reports.iter().map(advisory).collect();
        done(notary.import(&advisories, ImportOptions { retrust, ..ImportOptions::default() }).await)
    }

    fn expiry(&self, lifetime: Lifetime) -> Micros {
        self.world.after(if matches!(lifetime, Lifetime::Short) { SHORT_LIFETIME } else { LONG_LIFETIME })
    }

    /// A well-formed exception always gets the ledger's expiry, as its format requires.
    fn put(
        &self,
        key: Key,
        value: Value,
        options: PutOptions,
        lifetime: Option<Lifetime>,
    ) -> Option<Transaction> {
        let is_exception = matches!((key, value), (Key::Exception(..), Value::Permissive));
        let expires = self.expiry(lifetime.unwrap_or(Lifetime::Long));
        let options = if is_exception || lifetime.is_some() { options.expires_at(expires) } else { options };
        let bytes = self.ids.encode(key, value, expires.get());
        Some(Transaction::new().put_reserved(self.ids.in_ledger(key)?, bytes, options))
    }

    async fn decode_log(&mut self, execution: &mut Execution) {
        let ledger = self.world.client.ledger(LEDGER);
        let mut log = ledger.transactions(self.unread, None, true);
        while let Some(leaf) = log.try_next().await.unwrap() {
            let LogRecord::Transaction(transaction) = leaf else { continue };
            self.unread = transaction.index.next().unwrap();
            for operation in &transaction.operations {
                let Some(key) = self.ids.key(&operation.key) else { continue };
                let (step, revision) = (self.steps - 1, operation.revision.get());
                let content = match operation.kind {
                    OpKind::Erase => {
                        execution.erasures.push((key, revision));
                        continue;
                    }
                    OpKind::Delete => Content::Delete,
                    OpKind::Put => self
                        .ids
                        .decode(key, &operation.value.as_ref().unwrap().value)
                        .unwrap_or(Content::Unreadable(step)),
                };
                let (transaction, expires) = (transaction.index.get(), operation.expires_at.map(Micros::get));
                execution.writes.push(Write { step, transaction, key, revision, content, expires });
            }
        }
    }
}

impl Operation {
    /// The same operation in the other model, if that has it.
    fn shared(&self) -> Option<base::Operation> {
        Some(match *self {
            Self::Notarize(subject) => {
                let sboms = subject.components().iter().map(|it| Sbom(it.view().map(View::own)));
                base::Operation::Attach(subject.view()?, sboms.collect())
            }
            Self::UntrustExactly => base::Operation::Withdraw(Subject::Right.view()?, Level::Untrusted),
            Self::Retention => base::Operation::Retention,
            Self::RetractErased(family) => base::Operation::RetractErased(family.package().view()?),
            Self::RetractAuthor(step) => base::Operation::RetractAuthor(step),
            Self::RetractTransactions(step) => base::Operation::RetractTransactions(step),
            _ => return None,
        })
    }
}

fn done<T>(result: Result<T, quorate_notary::Error>) -> Attempt {
    result.map(drop).map_err(Into::into)
}
