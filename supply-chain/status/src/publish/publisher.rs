//! One round of publishing.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::future::join_all;
use quorate_base::time::clock;
use quorate_client::files::check_room;
use quorate_client::{
    Consistency, Ledger, Micros, Policy, Precondition, ReadOptions, Revision, Transaction, TreeSize,
};
use quorate_core::failure::Diagnose as _;
use quorate_notary::{Release, ReleaseFilter, awaits_acceptance};

use super::certification::{changes_of_nodes, commit, present_policy};
use super::composition::compose;
use super::directory::{self, Served};
use super::key::PublisherKey;
use super::observation::{newest_size, observe};
use super::options::Options;
use super::report::Publication;
use crate::check::{self, Document, Entry, Freshness, Signed as _, StatusFile, Trust};
use crate::error::Error;

/// A record or an exception can expire without a write, so an unchanged ledger is evaluated again after this time.
const REEVALUATION: Duration = Duration::from_secs(60);
/// A new trust file allows at least this lifetime, so that the publisher can raise its own without replacing the file.
const TRUSTED_LIFETIME: Duration = Duration::from_hours(24);
/// How often a round is repeated at once after it has lost a race with another publisher or a change of nodes.
const REPETITIONS: usize = 2;

/// Publishes one status file and one trust file for each product.
#[derive(Debug)]
pub struct Publisher {
    context: Context,
    feeds: Vec<Feed>,
}

#[derive(Debug)]
struct Context {
    source: Ledger,
    ledger: Ledger,
    key: PublisherKey,
    options: Options,
    clock: fn() -> Micros,
}

#[derive(Debug)]
struct Feed {
    product: String,
    /// `None` until a round has succeeded.
    last: Option<Evaluation>,
}

/// The result of reading the releases, which holds while the ledger and the previous status stay the same.
#[derive(Debug, Clone)]
struct Evaluation {
    size: TreeSize,
    time: Micros,
    entries: Vec<Entry>,
    warnings: Vec<String>,
}

/// The status that the status ledger holds.
#[derive(Default)]
struct Stored {
    has_ledger: bool,
    revision: Option<Revision>,
    /// `None` unless this publisher has signed it.
    document: Option<Document>,
}

/// What a round starts from.
struct Start {
    served: Served,
    stored: Stored,
    /// The later of the statuses in the directory and the ledger. A restore may lose the one, and a new machine the other.
    previous: Option<Document>,
    renews_trust: bool,
}

impl Publisher {
    /// How often to call [`Self::publish`] so that a withdrawal is served within seconds.
    pub const INTERVAL: Duration = Duration::from_secs(2);

    /// A publisher of the releases in `source`.
    pub fn new(source: &Ledger, key: PublisherKey, options: Options) -> Result<Self, Error> {
        let current = |ledger: &Ledger| ledger.with_consistency(Consistency::Linearizable).for_verdicts();
        let ledger = current(&source.client().ledger(options.validate(source.name())?));
        let products: BTreeSet<&str> = options.selections.iter().map(ReleaseFilter::product).collect();
        let feeds = products.into_iter().map(|it| Feed { product: it.to_owned(), last: None }).collect();
        Ok(Self {
            context: Context { source: current(source), ledger, key, options, clock: clock::now },
            feeds,
        })
    }

    /// Dates and renews statuses by another clock than the system's.
    #[must_use]
    pub fn with_clock(mut self, clock: fn() -> Micros) -> Self {
        self.context.clock = clock;
        self
    }

    /// Brings the files of each product up to date, and returns the results in the order of their names. A status is written only
    /// if it has changed, or half of its lifetime has passed. One product's failure does not stop the others.
    pub async fn publish(&mut self) -> Result<Vec<Result<Publication, Error>>, Error> {
        let context = &self.context;
        if awaits_acceptance(context.source.client()).await? {
            return Err(Error::RestorePending);
        }
        let _lock = directory::lock(&context.options.directory, context.options.lock_timeout).await?;
        Ok(join_all(self.feeds.iter_mut().map(|feed| context.publish(feed))).await)
    }
}

impl Context {
    /// Repeats the round on other nodes too, so that one node cannot hold back a withdrawal with false responses.
    async fn publish(&self, feed: &mut Feed) -> Result<Publication, Error> {
        let (mut failover, mut repetitions) = (self.source.client().failover(), 0..REPETITIONS);
        loop {
            let error = match Box::pin(self.round(feed)).await {
                Ok(publication) => return Ok(publication),
                Err(error) => error,
            };
            let diagnosis = error.diagnose();
            let is_repeated =
                if diagnosis.reason == "precondition_failed" || matches!(error, Error::Refused { .. }) {
                    repetitions.next().is_some()
                } else {
                    diagnosis
                        .cause::<quorate_client::Error>()
                        .is_some_and(|it| it.is_untrusted() && failover.retry_after(it))
                };
            if !is_repeated {
                return Err(error);
            }
        }
    }

    async fn round(&self, feed: &mut Feed) -> Result<Publication, Error> {
        let product = feed.product.as_str();
        let start = self.start(feed).await?;
        let now = (self.clock)();
        let evaluation = self.evaluate(feed, &start, now).await?;
        if !start.stored.has_ledger {
            self.create_ledger().await?;
        }
        let present = present_policy(&self.ledger).await?;
        let trust = self.trust(product, &start, &present)?;
        let issued = now.get().max(start.previous.as_ref().map_or(0, |it| it.issued.saturating_add(1)));
        let document = Document {
            product: product.to_owned(),
            issued,
            expires: issued.saturating_add(self.options.lifetime.as_secs() * Micros::PER_SECOND),
            trust: trust.sha256().to_string(),
            releases: evaluation.entries.clone(),
        };
        let served = &start.served;
        let report = |document: &Document| {
            Publication::new(document, &served.status_path, &served.trust_path, evaluation.warnings.clone())
        };
        let trust_written = served.trust.as_ref() != Some(&trust);
        let publication = match served.status_under(&trust, &present).filter(|it| is_as_good(it, &document)) {
            Some(current) if !trust_written => report(&current),
            _ => {
                // Otherwise a full disk would add a transaction in every round.
                check_room(&served.status_path)?;
                let file = self.certify(&start, &trust, &present, &document).await?;
                if trust_written {
                    directory::write(&served.trust_path, &trust.to_string())?;
                }
                directory::write(&served.status_path, &file)?;
                Publication { written: true, trust_written, ..report(&document) }
            }
        };
        feed.last = Some(evaluation);
        Ok(publication)
    }

    /// Commits a status, and returns its file after verifying it as a customer would.
    async fn certify(
        &self,
        start: &Start,
        trust: &Trust,
        present: &Policy,
        document: &Document,
    ) -> Result<String, Error> {
        let is_same_trust = start.previous.as_ref().is_some_and(|previous| previous.trust == document.trust);
        let changes =
            start.served.file().filter(|_| is_same_trust).map(|file| file.changes).unwrap_or_default();
        let changes = changes_of_nodes(&self.ledger, (&self.key, trust), changes, present).await?;
        let key = Document::key(&document.product).into();
        let transaction =
            Transaction::new().precondition(Precondition::RevisionEquals(key, start.stored.revision));
        let status = commit(&self.ledger, transaction, (&self.key, document), present.threshold()).await?;
        let file = StatusFile { changes, status }.to_string();
        let freshness = Freshness { now: (self.clock)(), max_age: None, seen: None };
        check::verify(trust, file.as_bytes(), freshness).map_err(|refusal| Error::Refused {
            place: format!("the new status of {}", document.product),
            refusal,
        })?;
        Ok(file)
    }

    async fn start(&self, feed: &Feed) -> Result<Start, Error> {
        let (product, own) = (feed.product.as_str(), &self.key.verifier);
        let served = Served::read(&self.options.directory, product)?;
        let renews_trust = self.options.new_trust_file && feed.last.is_none();
        let former = served.trust.as_ref().map_or(own, |trust| &trust.publisher);
        if former != own && !renews_trust {
            return Err(outdated(product, "it pins another signing key", "give the right --signing-key"));
        }
        let in_directory = served.previous(product, [own, former])?;
        let stored = match self.ledger.get(Document::key(product), ReadOptions::new()).await {
            Ok(read) => Stored {
                has_ledger: true,
                revision: read.written.map(|written| written.revision),
                document: read.value.and_then(|it| Document::open(&it.value, own, product).ok()),
            },
            Err(error) if error.diagnose().reason == "unknown_ledger" => Stored::default(),
            Err(error) => return Err(error.into()),
        };
        let previous = in_directory.into_iter().chain(stored.document.clone()).max_by_key(|it| it.issued);
        if previous.is_none() && stored.revision.is_some() && served.trust.is_none() && !renews_trust {
            let problem = "the status ledger has a status of it that this key did not sign";
            return Err(outdated(product, problem, "give the right --signing-key"));
        }
        Ok(Start { served, stored, previous, renews_trust })
    }

    async fn evaluate(&self, feed: &Feed, start: &Start, now: Micros) -> Result<Evaluation, Error> {
        let size = newest_size(&self.source).await?;
        let listed = start.previous.as_ref().map_or(&[][..], |previous| &previous.releases);
        let is_recent = |time| now.since(time).is_some_and(|age| Duration::from_micros(age) < REEVALUATION);
        if let Some(last) =
            feed.last.as_ref().filter(|it| it.size == size && it.entries == listed && is_recent(it.time))
        {
            return Ok(last.clone());
        }
        let is_forgotten = |release: &Release| feed.last.is_none() && self.options.forget.contains(release);
        let previous =
            listed.iter().filter_map(|entry| Some((Release::parse(&entry.release).ok()?, entry.clone())));
        let previous: BTreeMap<_, _> = previous.filter(|(release, _)| !is_forgotten(release)).collect();
        let selections = &self.options.selections;
        let is_wanted = |release: &Release| {
            previous.contains_key(release) || selections.iter().any(|it| it.selects(release))
        };
        let observed =
            observe(&self.source, &feed.product, is_wanted, self.options.withhold_affected).await?;
        if observed.is_empty() && start.previous.is_none() {
            return Err(Error::NothingApproved(feed.product.clone()));
        }
        let is_missing = |release: &Release| {
            release.product() == feed.product
                && !previous.contains_key(release)
                && observed.iter().all(|it| it.release != *release)
        };
        let named = selections.iter().filter_map(|selection| Release::parse(&selection.to_string()).ok());
        let mut warnings: Vec<_> = named
            .filter(is_missing)
            .map(|release| format!("{release} is left out until it is approved"))
            .collect();
        let (entries, more) = compose(previous, observed);
        warnings.extend(more);
        Ok(Evaluation { size, time: now, entries, warnings })
    }

    async fn create_ledger(&self) -> Result<(), Error> {
        let name = self.ledger.name();
        match self.ledger.client().create_ledger(name).await {
            // The round of another product may have created it.
            Err(source) if self.ledger.policy().await.is_err() => {
                Err(Error::NoLedger { name: name.to_owned(), source })
            }
            _ => Ok(()),
        }
    }

    /// The trust file that customers have, or are about to get.
    fn trust(&self, product: &str, start: &Start, present: &Policy) -> Result<Trust, Error> {
        let lifetime = self.options.lifetime;
        let trust = start.served.trust.clone().filter(|_| !start.renews_trust).unwrap_or_else(|| Trust {
            product: product.to_owned(),
            publisher: self.key.verifier.clone(),
            max_lifetime_secs: lifetime.max(TRUSTED_LIFETIME).as_secs(),
            policy: present.clone(),
        });
        if trust.policy.logs() != present.logs() {
            let problem = "it is for another status ledger, or for the cluster before a restore";
            return Err(outdated(product, problem, "check --ledger and --status-ledger"));
        }
        let is_known = start.previous.as_ref().is_none_or(|it| it.trust == trust.sha256().to_string());
        if !start.renews_trust && (!is_known || trust.product != product) {
            let problem = "the directory does not have the file with which the last status was published";
            return Err(outdated(product, problem, "put the trust file and the last status file back"));
        }
        if lifetime.as_secs() > trust.max_lifetime_secs {
            let problem = format!("it allows a lifetime of at most {} s", trust.max_lifetime_secs);
            return Err(outdated(product, &problem, "give a shorter --valid-for"));
        }
        Ok(trust)
    }
}

/// Whether a status says the same as a new one, and has more than half of its lifetime left.
fn is_as_good(current: &Document, new: &Document) -> bool {
    let lifetime = |it: &Document| it.expires.saturating_sub(it.issued);
    (&current.releases, &current.trust, lifetime(current)) == (&new.releases, &new.trust, lifetime(new))
        && new.issued.saturating_sub(current.issued) < lifetime(new) / 2
}

fn outdated(product: &str, problem: &str, remedy: &'static str) -> Error {
    Error::TrustOutdated { product: product.to_owned(), problem: problem.to_owned(), remedy }
}
