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

    /// Appends exactly `count` numbers from a text such as `1.2`, where missing ones are 0. Returns `None` for any other text.
    pub(super) fn release(&mut self, text: &str, count: usize) -> Option<&mut Self> {
        let mut numbers = text.split('.');
        for _ in 0..count {
            self.number(Some(numbers.next().unwrap_or("0")).filter(|number| is_number(number))?);
        }
        numbers.next().is_none().then_some(self)
    }

    /// The key of a version that consists only of numbers. It precedes every longer one that begins with it.
    pub(super) fn of_numbers(text: &str, separators: &[char]) -> Option<Self> {
        let mut key = Self::default();
        for number in text.split(separators) {
            key.number(Some(number).filter(|number| is_number(number))?);
        }
        Some(key)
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
