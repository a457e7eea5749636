//! Answers impact queries from a temporary, verified copy of a ledger's artifacts.
//!
//! All callers share the copy, so each request first proves by a read that its caller may see the ledger. The gateway has no
//! credentials with which to apply erasures to an idle copy, and deletes it instead.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::Duration;

use axum::Extension;
use quorate_client::{Ledger, ReadOptions};
use quorate_keys::registry::RETRACTIONS;
use quorate_mirror::{Mirror, Subject, Target};
use quorate_notary::ReleaseFilter;
use serde::Deserialize;
use serde_json::json;
use tempfile::TempDir;
use tokio::runtime::Handle;

use super::input::Call;
use crate::problem::Problem;
use crate::web::Document;

const MAX_BODY_BYTES: usize = 64 << 10;
const MAX_SUBJECTS: usize = 100;
/// How long a copy is kept after its last use.
const IDLE: Duration = Duration::from_secs(3_600);

/// One search uses a copy at a time.
type SharedCopy = tokio::sync::Mutex<TempDir>;

/// By the name of the ledger. The searches, and their timers afterwards, keep a copy alive.
#[derive(Default)]
pub(super) struct Copies(Mutex<BTreeMap<String, Weak<SharedCopy>>>);

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Body {
    subjects: Option<Vec<String>>,
    product: Option<String>,
}

pub(super) async fn search(
    Extension(copies): Extension<Arc<Copies>>,
    call: Call,
) -> Result<Document, Problem> {
    let Body { subjects, product } = call.body_within(MAX_BODY_BYTES)?;
    let subjects = subjects.unwrap_or_default();
    if subjects.len() > MAX_SUBJECTS {
        return Err(Problem::invalid_field("subjects", format!("expected at most {MAX_SUBJECTS}")));
    }
    let subjects: Result<Vec<_>, _> = subjects.iter().map(|it| Subject::parse(it)).collect();
    let subjects = subjects.map_err(|error| Problem::invalid_field("subjects", error))?;
    let product = product
        .map(|it| it.parse::<ReleaseFilter>())
        .transpose()
        .map_err(|error| Problem::invalid_field("product", error))?;

    // The client refuses any later response that is older than this one.
    let ledger = call.ledger.clone();
    ledger.for_verdicts().get(RETRACTIONS.prefix(), ReadOptions::new().linearizable()).await?;
    let copy = copies.of(ledger.name())?;
    let turn = Arc::clone(&copy).lock_owned().await;
    // Calls to SQLite block their thread. The first update may outlast the request, and then serves the next one.
    let work = tokio::task::spawn_blocking(move || {
        let result = Handle::current().block_on(run(&ledger, &turn, &subjects, product.as_ref()));
        tokio::spawn(async move {
            tokio::time::sleep(IDLE).await;
            drop(copy);
        });
        result
    });
    work.await.map_err(Problem::failed)?
}

impl Copies {
    fn of(&self, ledger: &str) -> Result<Arc<SharedCopy>, Problem> {
        let mut copies = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        copies.retain(|_, copy| copy.strong_count() > 0);
        if let Some(copy) = copies.get(ledger).and_then(Weak::upgrade) {
            return Ok(copy);
        }
        let directory = quorate_base::files::temporary_dir(&std::env::temp_dir());
        let copy = Arc::new(SharedCopy::new(
            directory.map_err(|error| Problem::failed(format!("the gateway's TMPDIR: {error}")))?,
        ));
        copies.insert(ledger.to_owned(), Arc::downgrade(&copy));
        Ok(copy)
    }
}

async fn run(
    ledger: &Ledger,
    directory: &TempDir,
    subjects: &[Subject],
    product: Option<&ReleaseFilter>,
) -> Result<Document, Problem> {
    let copy = Mirror::open_for_artifacts(&Target::Sqlite(directory.path().join("artifacts.sqlite"))).await?;
    let mut snapshot = copy.snapshot(ledger, &|_, _| {}).await?;
    let impact = snapshot.impact(subjects).await?;
    let unmatched: Vec<_> = impact.unmatched.iter().map(|position| &subjects[*position]).collect();
    // A mistyped name must not look like something that affects nothing.
    if let Some(id) = snapshot.unknown_advisory(&unmatched).await? {
        return Err(Problem::not_found(format!("the ledger has no advisory {id:?}")).about("subjects"));
    }
    let mut report = snapshot.report(ledger.name(), impact, &unmatched).await?;
    match product.filter(|it| !report.impact.retain(it)) {
        Some(product) => {
            Err(Problem::not_found(format!("the ledger has no release of {product}")).about("product"))
        }
        None => Ok(Document(json!(report))),
    }
}
