//! The memory that a package owns.

use super::release::Release;
use super::url::Package;
use crate::allowance::{Heap, allocation};

impl Heap for Package {
    fn heap(&self) -> usize {
        let release = self.qualifiers.release.as_ref().map_or(0, Release::heap);
        let stream = self.qualifiers.stream.as_ref().map_or(0, |stream| allocation(stream.as_str().len()));
        self.path.heap() + self.version.heap() + self.subpath.heap() + release + stream
    }
}
