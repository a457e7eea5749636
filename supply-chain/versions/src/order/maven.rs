//! The order of `ComparableVersion` in Maven 3, as of 3.8.7.
//!
//! It is not transitive for some unusual versions (`1-alpha` < `1` < `1.foo.1` < `1-alpha`), so it has no sort key.

use std::cmp::Ordering;

use super::key::{Key, consists_of, is_number, take};

/// The known qualifiers in ascending order. The empty one is a release, and all others follow in alphabetical order.
const QUALIFIERS: [&str; 7] = ["alpha", "beta", "milestone", "rc", "snapshot", "", "sp"];

/// Maven nests each list at the end of the previous one, so a flat sequence represents it. The variants are in ascending order.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Item {
    Qualifier(usize, String),
    List,
    Number(Key),
}

impl Item {
    fn new(token: &str, precedes_digit: bool) -> Self {
        if token.is_empty() || is_number(token) {
            let mut key = Key::default();
            key.number(token);
            return Self::Number(key);
        }
        Self::qualifier(match token {
            "a" if precedes_digit => "alpha",
            "b" if precedes_digit => "beta",
            "m" if precedes_digit => "milestone",
            "cr" => "rc",
            "ga" | "final" | "release" => "",
            token => token,
        })
    }

    fn qualifier(name: &str) -> Self {
        match QUALIFIERS.iter().position(|known| *known == name) {
            Some(rank) => Self::Qualifier(rank, String::new()),
            None => Self::Qualifier(QUALIFIERS.len(), name.to_owned()),
        }
    }

    /// How the item compares with the end of a shorter version.
    fn sign(&self) -> Ordering {
        match self {
            Self::Qualifier(..) => self.cmp(&Self::qualifier("")),
            Self::List => Ordering::Equal,
            Self::Number(_) => self.cmp(&Self::new("0", false)),
        }
    }
}

pub(super) fn items(version: &str) -> Option<Vec<Item>> {
    if !version.starts_with(|c: char| c.is_ascii_alphanumeric()) || !consists_of(version, ".-_+~") {
        return None;
    }
    let version = version.to_ascii_lowercase();
    let (mut rest, mut items) = (version.as_str(), Vec::new());
    while !rest.is_empty() {
        let is_numeric = rest.starts_with(|c: char| c.is_ascii_digit());
        let token = take(&mut rest, |c| c.is_ascii_digit() == is_numeric && !matches!(c, '.' | '-'));
        let precedes_digit = rest.starts_with(|c: char| c.is_ascii_digit());
        // At the end or before a digit, `.qualifier` means `-qualifier`.
        if !is_numeric
            && (precedes_digit || rest.is_empty())
            && items.last().is_some_and(|last| *last != Item::List)
        {
            begin_list(&mut items);
        }
        items.push(Item::new(token, precedes_digit));
        if !rest.starts_with('.') {
            begin_list(&mut items);
        }
        rest = rest.strip_prefix(['.', '-']).unwrap_or(rest);
    }
    while items.pop_if(|last| last.sign().is_eq()).is_some() {}
    Some(items)
}

/// Ends the current list without its trailing zeros and release qualifiers.
fn begin_list(items: &mut Vec<Item>) {
    while items.pop_if(|last| *last != Item::List && last.sign().is_eq()).is_some() {}
    items.push(Item::List);
}

pub(super) fn compare(a: &[Item], b: &[Item]) -> Ordering {
    let common = a.iter().zip(b).map(|(a, b)| a.cmp(b));
    let longer_a = a.iter().skip(b.len()).map(Item::sign);
    let longer_b = b.iter().skip(a.len()).map(|item| item.sign().reverse());
    common.chain(longer_a).chain(longer_b).find(|order| order.is_ne()).unwrap_or(Ordering::Equal)
}
