//! Splits reads into batches of a limited size.

/// The most that one batch holds. An item that exceeds it is a batch of its own, so that it is still read.
#[derive(Debug, Clone, Copy)]
pub struct BatchLimit {
    /// The number of items.
    pub items: usize,
    /// Their total length.
    pub bytes: usize,
}

impl BatchLimit {
    /// How many of the first items make a batch; 0 only if there are none.
    pub fn fitting<T>(self, items: &[T], bytes_of: impl Fn(&T) -> usize) -> usize {
        let mut bytes = 0_usize;
        let fitting = items.iter().take(self.items).take_while(|item| {
            bytes = bytes.saturating_add(bytes_of(item));
            bytes <= self.bytes
        });
        fitting.count().max(1).min(items.len())
    }

    /// Groups all items, in order.
    pub fn split<T>(self, items: Vec<T>, bytes_of: impl Fn(&T) -> usize) -> Vec<Vec<T>> {
        let mut rest = items.into_iter();
        let mut batches = Vec::new();
        while let count @ 1.. = self.fitting(rest.as_slice(), &bytes_of) {
            batches.push(rest.by_ref().take(count).collect());
        }
        batches
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_batch_ends_at_either_limit_and_a_long_item_is_alone() {
        let split = |items: Vec<usize>| BatchLimit { items: 3, bytes: 10 }.split(items, |it| *it);
        assert_eq!(split(vec![1, 1, 1, 4, 6, usize::MAX, 0]), [&[1, 1, 1][..], &[4, 6], &[usize::MAX], &[0]]);
        assert!(split(Vec::new()).is_empty());
    }
}
