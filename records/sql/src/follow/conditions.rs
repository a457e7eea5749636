//! Finds what is worth an event in one state of a ledger.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quorate_base::time::rfc3339;
use quorate_client::{Ledger, Micros};
use quorate_core::display::shorten;
use quorate_keys::registry::RANGE;
use quorate_notary::{Notary, ReleaseFilter};

use super::event::News;
use crate::cell::Cell;
use crate::error::Error;
use crate::impact::{Impact, ReleaseState, has_prefix};
use crate::snapshot::Snapshot;

/// A builder could otherwise make an event too large for its receiver, which would hold up all later ones.
const MAX_CAUSES: usize = 100;
const MAX_CAUSE_CHARS: usize = 200;

/// What a follower reports.
#[derive(Debug, Clone)]
pub struct Watch {
    /// Limits the events to a product or a release.
    pub product: Option<ReleaseFilter>,
    /// How long before its end an exception is reported.
    pub expiry_notice: Duration,
    /// How long the imports may add nothing.
    pub feed_max_age: Duration,
}

impl Watch {
    /// The state of every release, and the warnings that apply `now`. `impact` must be that of no subject, for the watched product.
    pub(super) async fn conditions(
        &self,
        ledger: &Ledger,
        snapshot: &mut Snapshot,
        impact: &Impact,
        now: Micros,
    ) -> Result<Vec<News>, Error> {
        let affected: BTreeMap<_, _> = impact.releases.iter().map(|it| (&it.release, it)).collect();
        let of_release = |state: &ReleaseState| match (state.stopped, affected.get(&state.release)) {
            (false, _) => News::ReleaseClear { release: state.release.to_string() },
            (true, affected) => News::ReleaseAffected {
                release: state.release.to_string(),
                status: state.status.to_owned(),
                causes: affected
                    .iter()
                    .flat_map(|it| &it.causes)
                    .take(MAX_CAUSES)
                    .map(|it| shorten(it, MAX_CAUSE_CHARS))
                    .collect(),
                fix_approved: affected.and_then(|it| it.fix_approved),
                fixed_in: affected.and_then(|it| it.fixed_in.as_ref()).map(ToString::to_string),
            },
        };
        let mut all: Vec<_> = impact.all_releases.iter().map(of_release).collect();
        all.extend(self.expiring(&Notary::new(ledger.clone()), impact, now).await?);
        all.extend(self.stale_feed(snapshot, now).await?);
        Ok(all)
    }

    async fn expiring(&self, notary: &Notary, impact: &Impact, now: Micros) -> Result<Vec<News>, Error> {
        let (mut of_artifacts, mut of_products) =
            (notary.exceptions().await?, notary.product_exceptions().await?);
        if let Some(filter) = &self.product {
            let digests: BTreeSet<_> = impact.artifacts.iter().map(|it| &it.digest).collect();
            of_artifacts.retain(|exception| digests.contains(&exception.artifact.to_string()));
            of_products.retain(|exception| exception.product == filter.product());
        }
        let all = of_artifacts
            .into_iter()
            .map(|it| (it.advisory, format!("hash:{}", it.artifact), it.expires))
            .chain(of_products.into_iter().map(|it| (it.advisory, it.product, Micros::new(it.expires))));
        let soon = all.filter(|(.., end)| {
            Duration::from_micros(end.get().saturating_sub(now.get())) <= self.expiry_notice
        });
        Ok(soon
            .map(|(advisory, subject, end)| News::ExceptionExpiring {
                advisory,
                subject,
                expires_at: rfc3339(end),
            })
            .collect())
    }

    /// Only an imported range has the field `modified`. A ledger without any follows no feed.
    async fn stale_feed(&self, snapshot: &mut Snapshot, now: Micros) -> Result<Option<News>, Error> {
        let query = format!(
            "SELECT max(time) FROM operations WHERE {} AND value LIKE '%\"modified\":%'",
            has_prefix(RANGE.prefix())
        );
        let rows = snapshot.database.rows(&query, &[]).await?;
        let age = u64::try_from(self.feed_max_age.as_micros()).unwrap_or(u64::MAX);
        // Times sort as text.
        let oldest = Cell::time(Micros::new(now.get().saturating_sub(age)));
        let stale = rows.iter().flatten().filter_map(Cell::as_str).find(|last| Some(*last) < oldest.as_str());
        Ok(stale.map(|last| News::FeedStale { last_import: last.to_owned() }))
    }
}
