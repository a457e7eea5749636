//! When keys were written, for callers who ask.
//!
//! An item says at which log index; the time is in the leaf there, which costs one more read per key.

use quorate_core::position::LogIndex;
use quorate_proto::v1;

use crate::api::{
    errors::Problem,
    interface::{Api, Deadline, blocking, find},
    log::proofs::time_of,
    validation,
};

/// Whether the items of an answer are to have a time.
fn are_asked(options: Option<&v1::ReadOptions>) -> bool {
    options.is_some_and(|options| options.times)
}

impl Api {
    pub(in crate::api) async fn get_with_time(
        &self,
        request: v1::GetRequest,
        deadline: Deadline,
    ) -> Result<v1::GetResponse, Problem> {
        let ledger = are_asked(request.options.as_ref()).then(|| request.ledger.clone());
        let mut answer = self.answer_get(request, deadline).await?;
        self.add_times(ledger, answer.item.iter_mut()).await?;
        Ok(answer)
    }

    pub(in crate::api) async fn get_many_with_times(
        &self,
        request: v1::GetManyRequest,
        deadline: Deadline,
    ) -> Result<v1::GetManyResponse, Problem> {
        let ledger = are_asked(request.options.as_ref()).then(|| request.ledger.clone());
        let mut answer = self.answer_get_many(request, deadline).await?;
        self.add_times(ledger, answer.answers.iter_mut().filter_map(|answer| answer.item.as_mut())).await?;
        Ok(answer)
    }

    pub(in crate::api) async fn scan_with_times(
        &self,
        request: v1::ScanRequest,
        deadline: Deadline,
    ) -> Result<v1::ScanResponse, Problem> {
        let ledger = are_asked(request.options.as_ref()).then(|| request.ledger.clone());
        let mut answer = self.answer_scan(request, deadline).await?;
        self.add_times(ledger, answer.items.iter_mut()).await?;
        Ok(answer)
    }

    /// Adds the time of each item that was written. `ledger` is `None` if nobody asked.
    async fn add_times<'i>(
        &self,
        ledger: Option<String>,
        items: impl Iterator<Item = &'i mut v1::Item> + Send,
    ) -> Result<(), Problem> {
        let Some(name) = ledger else { return Ok(()) };
        let name = validation::ledger(&name)?;
        // What an answer names is in every later view too, unless the ledger was dropped.
        let view = find(&self.view(), &name)?;
        let (written, indexes): (Vec<_>, Vec<_>) =
            items.filter_map(|item| item.index.map(|index| (item, LogIndex::new(index)))).unzip();
        let times =
            move || indexes.into_iter().map(|index| time_of(&view, index)).collect::<Result<Vec<_>, _>>();
        for (item, time) in written.into_iter().zip(blocking(times).await?) {
            item.time = time.get();
        }
        Ok(())
    }
}
