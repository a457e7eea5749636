//! Tells a header from a row of data by the types of their cells. Pure.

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

/// Whether a supposed header has a number or a date, or repeats a cell of the row below it.
pub(super) fn looks_like_data(names: &[String], row: &[String]) -> bool {
    names.iter().any(|name| is_value(name))
        || names.iter().zip(row).any(|(name, cell)| !name.is_empty() && name == cell.trim())
}

/// Whether a supposed row has only text, although the row below it has numbers or dates.
pub(super) fn looks_like_names(first: &[String], second: &[String]) -> bool {
    !first.iter().any(|cell| is_value(cell))
        && first.iter().zip(second).any(|(name, cell)| shape(name) == Shape::Text && is_value(cell))
}
