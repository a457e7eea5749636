//! Sort keys: bytes whose lexicographic order is the order of the versions that they were made from.

/// The longest version that can be compared, in bytes. The length of a number must fit in one byte of a key.
pub(super) const MAX_VERSION_BYTES: usize = 255;

/// A sequence of fields. Fields at the same position of two keys have the same type, unless an earlier rank differs.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Key(Vec<u8>);

impl Key {
    pub(super) fn rank(&mut self, rank: u8) -> &mut Self {
        self.0.push(rank);
        self
    }

    /// Appends a decimal number of any size. An empty one is 0.
    pub(super) fn number(&mut self, digits: &str) -> &mut Self {
        let digits = digits.trim_start_matches('0');
        self.0.push(u8::try_from(digits.len()).unwrap_or(u8::MAX));
        self.0.extend_from_slice(digits.as_bytes());
        self
    }

    /// Appends a text that sorts before every longer text that begins with it.
    pub(super) fn text(&mut self, text: &str) -> &mut Self {
        self.0.extend_from_slice(text.as_bytes());
        self.rank(0)
    }
}

pub(super) fn is_number(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}

/// Whether `text` has only ASCII letters, digits and the characters of `others`.
pub(super) fn consists_of(text: &str, others: &str) -> bool {
    text.chars().all(|c| c.is_ascii_alphanumeric() || others.contains(c))
}

/// Removes and returns the leading characters of `text` that satisfy `is_part`.
pub(super) fn take<'a>(text: &mut &'a str, is_part: impl Fn(&char) -> bool) -> &'a str {
    let (taken, rest) = text.split_at(text.find(|c| !is_part(&c)).unwrap_or(text.len()));
    *text = rest;
    taken
}

/// Removes `prefix` from `text`, and returns whether it was there.
pub(super) fn skip(text: &mut &str, prefix: &str) -> bool {
    text.strip_prefix(prefix).map(|rest| *text = rest).is_some()
}
