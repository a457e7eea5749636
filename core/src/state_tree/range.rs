//! Ranges of keys, in byte order.

/// The keys from `first` (included) to `end` (not included); without `end`, all keys from `first` on. Never
/// empty.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeyRange {
    pub(crate) first: Vec<u8>,
    pub(crate) end: Option<Vec<u8>>,
}

impl KeyRange {
    /// The keys from `first` (included) to `end` (not included); `None` if there are none.
    #[must_use]
    pub fn between(first: Vec<u8>, end: Option<Vec<u8>>) -> Option<Self> {
        end.as_ref().is_none_or(|end| first < *end).then_some(Self { first, end })
    }

    /// All keys.
    #[must_use]
    pub const fn all() -> Self {
        Self { first: Vec::new(), end: None }
    }

    /// The keys that start with these bytes.
    #[must_use]
    pub fn prefix(prefix: &[u8]) -> Self {
        // The end is the prefix without its trailing 0xFF bytes, and with the last remaining byte one higher.
        // Every key with the prefix is below it, every other key above the prefix is not. If all bytes are
        // 0xFF, nothing is above.
        let end = prefix.iter().rposition(|byte| *byte != u8::MAX).and_then(|last| {
            let (head, tail) = prefix.split_at_checked(last)?;
            let raised = tail.first()?.checked_add(1)?;
            Some([head, &[raised]].concat())
        });
        Self { first: prefix.to_vec(), end }
    }

    /// The lowest key that may be in the range.
    #[must_use]
    pub fn first(&self) -> &[u8] {
        &self.first
    }

    /// The lowest key above the range; `None` if it has no upper end.
    #[must_use]
    pub fn end(&self) -> Option<&[u8]> {
        self.end.as_deref()
    }

    /// Whether the key is in the range.
    #[must_use]
    pub fn contains(&self, key: &[u8]) -> bool {
        key >= self.first.as_slice() && self.end.as_deref().is_none_or(|end| key < end)
    }
}
