//! Estimates the memory that a value owns.

use std::borrow::Cow;

/// A value whose allocations can be counted.
pub trait Heap {
    /// The bytes that the value owns, in addition to its own size.
    fn heap(&self) -> usize;
}

/// What an allocator uses for this many bytes.
pub(crate) const fn allocation(bytes: usize) -> usize {
    if bytes == 0 { 0 } else { bytes.saturating_add(16) }
}

impl Heap for String {
    fn heap(&self) -> usize {
        allocation(self.capacity())
    }
}

impl Heap for Cow<'_, str> {
    fn heap(&self) -> usize {
        if let Cow::Owned(text) = self { text.heap() } else { 0 }
    }
}

impl<T: Heap> Heap for Vec<T> {
    fn heap(&self) -> usize {
        allocation(self.capacity() * size_of::<T>()) + self.iter().map(T::heap).sum::<usize>()
    }
}

impl<T: Heap> Heap for Option<T> {
    fn heap(&self) -> usize {
        self.as_ref().map_or(0, T::heap)
    }
}

impl<A: Heap, B: Heap> Heap for (A, B) {
    fn heap(&self) -> usize {
        self.0.heap() + self.1.heap()
    }
}

impl<const N: usize> Heap for [bool; N] {
    fn heap(&self) -> usize {
        0
    }
}
