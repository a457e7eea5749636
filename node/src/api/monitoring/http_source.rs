//! What the HTTP port serves from this node: health, metrics, and the log as tiles.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use quorate_core::{
    name::LedgerName,
    position::TreeSize,
    system::access::ANONYMOUS,
    tree::tile::{TileKind, TilePath},
};

use crate::{
    api::{
        errors::Problem,
        interface::{Api, blocking},
        log::proofs::root_of,
    },
    http::{HttpSource, ProbeAnswer, SourceError},
    signer::Requirement,
    store::state::LedgerView,
};

impl HttpSource for Api {
    fn permit(&self, path: &'static str, ledger: Option<&LedgerName>) -> Result<(), SourceError> {
        if self.is_public(path, ledger) {
            return Ok(());
        }
        if let Some(trail) = &self.parts().audit_trail {
            trail.count_denial(ANONYMOUS, path, "not_public".to_owned());
        }
        Err(SourceError::Forbidden(ledger.map_or_else(
            || "this is not public".to_owned(),
            |ledger| {
                format!(
                    "ledger {ledger} is not public: `quorate access grant anonymous --role verifier --ledger {ledger}` makes \
                     its checkpoints and hashes public, but no content"
                )
            },
        )))
    }

    fn ready(&self) -> ProbeAnswer {
        // Evidence and refused peers are reported whether this node serves or not.
        let parts = self.parts();
        let (evidence, refused) = (parts.evidence.in_words(), parts.activity.refused.in_words());
        let all = |first: Option<String>| {
            let all = first.into_iter().chain(evidence.clone()).chain(refused.clone());
            all.reduce(|one, other| format!("{one}; {other}"))
        };
        match self.unready() {
            Some(why) => all(Some(why)).map_or(ProbeAnswer::Good, ProbeAnswer::Bad),
            None => all(self.limitation()).map_or(ProbeAnswer::Good, ProbeAnswer::Limited),
        }
    }

    fn metrics(&self) -> String {
        self.measured()
    }

    async fn checkpoint(&self, ledger: &LedgerName) -> Result<Bytes, SourceError> {
        let view = self.served(ledger)?;
        let size = self.latest_certified(&view).await;
        if size == TreeSize::ZERO || (view.dropped().is_some() && size < view.size()) {
            return Err(SourceError::Unavailable("no checkpoint of this ledger is certified yet".to_owned()));
        }
        let root = root_of(&view, size).map_err(|problem| self.withheld(problem))?;
        let certified =
            self.backend().certified(ledger, size, root, Requirement::default(), Duration::ZERO).await;
        let certified = certified.map_err(|error| self.withheld(error.into()))?;
        Ok(Bytes::copy_from_slice(certified.note.as_bytes()))
    }

    async fn tile(
        &self,
        ledger: &LedgerName,
        kind: TileKind,
        index: u64,
        width: u16,
    ) -> Result<Bytes, SourceError> {
        let path = TilePath::new(kind, index, width);
        let path = path.map_err(|error| SourceError::NotFound(error.to_string()))?;
        self.tile_of(ledger, &path).await
    }
}

impl Api {
    /// A tile of a ledger, if the log has grown that far.
    pub(in crate::api) async fn tile_of(
        &self,
        ledger: &LedgerName,
        path: &TilePath,
    ) -> Result<Bytes, SourceError> {
        let view = self.served(ledger)?;
        if let Some(dropped) = view.dropped() {
            return Err(SourceError::Gone(dropped.to_string()));
        }
        let (reading, path) = (Arc::clone(&view), *path);
        let tile = blocking(move || Ok(reading.tile(&path)?)).await;
        let tile = tile.map_err(|problem| self.withheld(problem))?;
        let size = view.size();
        let absent = || SourceError::NotFound(format!("ledger {ledger} has no such tile at size {size}"));
        tile.map(Bytes::from).ok_or_else(absent)
    }

    /// A ledger, unless this node has stopped serving.
    fn served(&self, ledger: &LedgerName) -> Result<Arc<LedgerView>, SourceError> {
        if let Some(fault) = self.parts().node.health.fault() {
            return Err(SourceError::Unavailable(fault));
        }
        let view = self.view();
        view.ledger(ledger)
            .cloned()
            .ok_or_else(|| SourceError::NotFound(format!("there is no ledger {ledger}")))
    }

    fn withheld(&self, problem: Problem) -> SourceError {
        SourceError::Unavailable(self.refusal(problem).message().to_owned())
    }
}
