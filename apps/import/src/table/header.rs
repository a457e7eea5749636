//! Tells a header from a row of data by the types of their cells. Pure.

/// How much a supposed header resembles the row below it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Resemblance {
    None,
    /// Some names look like values. Reports have years or dates as columns.
    Some,
    /// Every column has the same type in both, and not only text.
    Strong,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Shape {
    Empty,
    Number,
    /// A date, a time, an IP address or a UUID.
    Code,
    Email,
    Text,
}

fn shape(cell: &str) -> Shape {
    let cell = cell.trim();
    let consists_of = |others: &str| {
        cell.contains(|c: char| c.is_ascii_digit())
            && cell.chars().all(|c| c.is_ascii_digit() || others.contains(c))
    };
    match cell {
        "" | "\\N" | "NULL" => Shape::Empty,
        _ if consists_of(".,-+") && !cell[1..].contains('-') => Shape::Number,
        _ if consists_of(".,-+:/ TZ") || (cell.len() >= 32 && consists_of("abcdefABCDEF-")) => Shape::Code,
        _ if cell.split_once('@').is_some_and(|(user, host)| !user.is_empty() && host.contains('.')) => {
            Shape::Email
        }
        _ => Shape::Text,
    }
}

fn is_value(cell: &str) -> bool {
    !matches!(shape(cell), Shape::Empty | Shape::Text)
}

pub(super) fn resemblance(names: &[String], row: &[String]) -> Resemblance {
    let pairs = || names.iter().zip(row);
    // Years, and the 0, 1, 2 of a data frame without names.
    let is_usual = |(name, number): (&String, usize)| {
        name.parse().is_ok_and(|n: usize| n == number || (1900..2100).contains(&n))
    };
    let values = || names.iter().filter(|name| is_value(name));
    let is_counted = values().count() > 1 && values().zip(0..).all(is_usual);
    let is_alike = pairs()
        .all(|(name, cell)| [shape(name), shape(cell)].contains(&Shape::Empty) || shape(name) == shape(cell));
    let has_years = values().all(|name| is_usual((name, usize::MAX)));
    if is_alike && !is_counted && !has_years && pairs().any(|(name, cell)| is_value(name) && is_value(cell)) {
        Resemblance::Strong
    } else if values().next().is_some() || pairs().any(|(name, cell)| !name.is_empty() && name == cell.trim())
    {
        Resemblance::Some
    } else {
        Resemblance::None
    }
}

/// Whether a supposed row has only text, although the row below it has numbers or dates.
pub(super) fn looks_like_names(first: &[String], second: &[String]) -> bool {
    !first.iter().any(|cell| is_value(cell))
        && first.iter().zip(second).any(|(name, cell)| shape(name) == Shape::Text && is_value(cell))
}
