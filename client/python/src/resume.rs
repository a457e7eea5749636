//! Streams that continue at the same position when they are polled after an error. Those of the client end with it.

use futures::StreamExt as _;
use futures::stream::{self, BoxStream};
use quorate_client::{
    Delivery, Entry, Error, History, HistoryEntry, LogIndex, Scan, Subscription, TransactionRecord,
};

pub(crate) fn scan(scan: Scan) -> BoxStream<'static, Result<Entry, Error>> {
    let pages = stream::unfold(scan, |mut scan| async move {
        let page = scan.next_page().await.transpose()?;
        Some((page.map(|page| page.entries), scan))
    });
    pages.flat_map(items).boxed()
}

pub(crate) fn history(history: History) -> BoxStream<'static, Result<HistoryEntry, Error>> {
    let pages = stream::unfold(history, |mut history| async move {
        let page = history.next_page().await.transpose()?;
        Some((page.map(|page| page.entries), history))
    });
    pages.flat_map(items).boxed()
}

fn items<T: Send + 'static>(page: Result<Vec<T>, Error>) -> BoxStream<'static, Result<T, Error>> {
    match page {
        Ok(items) => stream::iter(items.into_iter().map(Ok)).boxed(),
        Err(error) => stream::iter([Err(error)]).boxed(),
    }
}

/// The transactions from `start` on. `subscribe` makes the subscription from a log index.
pub(crate) fn subscription(
    start: LogIndex,
    subscribe: impl Fn(LogIndex) -> Subscription + Send + 'static,
) -> BoxStream<'static, Result<TransactionRecord, Error>> {
    let state = (subscribe(start).stream(), start, subscribe);
    let transactions = stream::unfold(state, |(mut deliveries, mut next, subscribe)| async move {
        let item = loop {
            match deliveries.next().await {
                Some(Ok(Delivery::Transaction(record))) => {
                    next = LogIndex::new(record.index.get().saturating_add(1));
                    break Ok(record);
                }
                Some(Ok(Delivery::UpTo { next: reached, .. })) => next = next.max(reached),
                Some(Err(error)) => break Err(error),
                None => deliveries = subscribe(next).stream(),
            }
        };
        Some((item, (deliveries, next, subscribe)))
    });
    transactions.boxed()
}
