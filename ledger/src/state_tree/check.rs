//! Checks everything that is stored of a state tree: its leaves and its stored buckets, each read once and in key order.

use super::{
    bucket::{self, each_stored},
    cache::{Contents, Stub},
    snapshot::{LeafReader, StateTreeSnapshot},
};
use crate::{effects::BucketSummary, error::StateTreeError, view::LeafSource};

impl StateTreeSnapshot {
    /// Checks that the store has every leaf of this version, whatever the cache holds, and that `stored` are exactly the stored buckets
    /// of those leaves. The caller checks that the store has no more leaves than [`StateTreeSnapshot::keys`]. What is read stays in
    /// the cache as far as that has room.
    ///
    /// # Errors
    /// The first difference, or the error of the store.
    pub fn check<S: LeafSource>(
        &self,
        reader: &LeafReader<'_, S>,
        stored: impl IntoIterator<Item = Result<(Vec<u8>, BucketSummary), S::Error>>,
    ) -> Result<(), StateTreeError<S::Error>> {
        let (mut stored, mut number) = (stored.into_iter(), 0);
        let mut expect = |expected: Option<(Vec<u8>, BucketSummary)>| {
            if stored.next().transpose().map_err(StateTreeError::Source)? != expected {
                let problem = "it does not follow from the state leaves".to_owned();
                return Err(StateTreeError::DamagedBucket { ledger: self.ledger, number, problem });
            }
            number += 1;
            Ok(())
        };
        let (version, mut ranges) = (&*self.version, Vec::new());
        let mut ahead: Vec<_> = version.root.into_iter().collect();
        while let Some(link) = ahead.pop() {
            if let Some(branch) = version.branch(link.node) {
                ahead.extend([branch.link(true), branch.link(false)]);
                continue;
            }
            let stub = version.stub(link.node);
            let packed = self.read(reader, &stub.first_key(), stub.count, link.hash)?;
            let mut leaves: Vec<_> = packed.leaves().collect();
            each_stored(&mut leaves, &mut |first, part| ranges.push(first..first + part.len()));
            for range in ranges.drain(..) {
                let is_whole = range.len() == leaves.len();
                let part = &mut leaves[range];
                let hash = if is_whole { link.hash } else { bucket::root(part) };
                expect(Some((part[0].key(), BucketSummary { hash, count: bucket::count(part) })))?;
            }
            if matches!(stub.contents, Contents::FirstKey(_)) {
                self.cache().count(false);
                if self.cache().has_room() {
                    version
                        .nodes
                        .buckets
                        .put(link.node.number(), Stub { contents: Contents::Leaves(packed), ..stub });
                }
            }
        }
        expect(None)
    }
}
