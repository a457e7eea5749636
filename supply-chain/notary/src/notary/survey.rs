//! Reads all ranges or all decisions of a ledger, in bounded memory and few round trips.
//!
//! Each page of a scan begins where the previous one ended, so one scan would wait for every page in turn. These keys are hashes and
//! therefore evenly spread: the first page shows how to divide the rest into parts of about a page, which are read concurrently.

use std::future::ready;

use futures::stream::{self, BoxStream};
use futures::{StreamExt as _, TryStreamExt as _};
use quorate_client::{Query, Scan, ScanPage};
use quorate_verdict::rule::{Facts, Needs};

use super::handle::{Notary, PAGE};
use super::lookup::Lookup;
use crate::error::Error;

/// Each of these holds a page in memory.
const PARTS_IN_FLIGHT: usize = 16;
/// An advisory can have ranges in every page, and its decisions are read again after this many.
const PAGES_KEPT: usize = 16;
/// Parts are bounded by the first four hex digits of a hash, which have this many values.
const POSITIONS: usize = 1 << 16;
/// Writers choose keys, so a crowded first page must not cause any number of calls.
const MAX_PARTS: usize = 512;

type Pages = BoxStream<'static, Result<ScanPage, Error>>;

impl Notary {
    /// Draws a conclusion from each page of the keys with a prefix, and passes those to `each` in the order of the keys. Returns the
    /// log size up to which they are complete; 0 if reads are not verified.
    pub(super) async fn survey<T>(
        &self,
        prefix: &str,
        conclude: impl Fn(&Facts, &[String]) -> Result<T, Needs>,
        mut each: impl FnMut(T),
    ) -> Result<u64, Error> {
        let query = Query::Prefix(prefix.into());
        let mut scan = self.ledger.scan(query, self.read_options).with_absent().page_size(PAGE);
        let Some(mut first) = scan.next_page().await? else { return Ok(0) };
        let read = first.checkpoint.as_ref().map_or(0, |it| it.checkpoint().size.get());
        let parts = match first.entries.pop_if(|_| !scan.is_done()) {
            Some(next) => parts_from(prefix, &next.key).into_iter().map(|it| scan.with_query(it)).collect(),
            None => vec![scan],
        };
        let rest = stream::iter(parts).map(begin).buffered(PARTS_IN_FLIGHT).flatten();
        let mut pages: Pages = stream::once(ready(Ok(first))).chain(rest).boxed();
        // All pages show one state, so the retractions are read only once.
        let mut lookup = Lookup::new(self).quiet();
        let mut count = 0;
        while let Some(page) = pages.try_next().await? {
            let keys = lookup.add_scanned(page).await?;
            each(lookup.complete(|facts| conclude(facts, &keys)).await?);
            count += 1;
            if count % PAGES_KEPT == 0 {
                lookup.facts.forget_ranges();
                lookup.revisions.clear();
            }
        }
        Ok(read)
    }
}

/// Reads the first page on a task of its own, so that it is verified while earlier pages are processed.
async fn begin(scan: Scan) -> Pages {
    let pages = stream::try_unfold(scan, |mut scan| async move {
        Ok::<_, Error>(scan.next_page().await?.map(|page| (page, scan)))
    });
    match tokio::spawn(pages.boxed().into_future()).await {
        Ok((first, rest)) => stream::iter(first).chain(rest).boxed(),
        Err(error) => stream::iter([Err(Error::Internal(error.to_string()))]).boxed(),
    }
}

/// Adjacent ranges that cover the keys with a prefix from `next` on. The keys before `next` have filled a page.
fn parts_from(prefix: &str, next: &[u8]) -> Vec<Query> {
    let digits = next.get(prefix.len()..prefix.len() + 4).and_then(|it| str::from_utf8(it).ok());
    let position = digits.and_then(|it| usize::from_str_radix(it, 16).ok()).unwrap_or(POSITIONS);
    // A little less than a page, because a part that overflows costs another round trip.
    let step = (position * 9 / 10).max(POSITIONS / MAX_PARTS);
    let mut bounds = vec![next.to_vec()];
    bounds.extend(
        (position + step..POSITIONS).step_by(step).map(|it| format!("{prefix}{it:04x}").into_bytes()),
    );
    let mut end = prefix.as_bytes().to_vec();
    *end.last_mut().expect("a family of hashes has a prefix") += 1;
    bounds.push(end);
    bounds
        .windows(2)
        .map(|pair| Query::Range { first: pair[0].clone(), end: Some(pair[1].clone()) })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_parts_are_few_and_leave_no_gap_whatever_key_a_writer_chose() {
        for (next, count) in [
            ("051e77", 55),
            ("0000", MAX_PARTS),
            ("ffff", 1),
            ("0FFF", 17),
            ("+fff", 17),
            ("!", 1),
            ("zzzz", 1),
        ] {
            let mut covered = format!("range/{next}").into_bytes();
            let parts = parts_from("range/", &covered);
            assert_eq!(parts.len(), count, "{next}");
            for part in parts {
                let Query::Range { first, end: Some(end) } = part else { panic!("{part:?}") };
                assert!(first == covered && first < end, "{next}");
                covered = end;
            }
            assert_eq!(covered, b"range0");
        }
    }
}
