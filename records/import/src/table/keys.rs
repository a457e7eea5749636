//! Makes the key of a row, and notices numbers that will not sort in order. Pure.

/// The most digits to which a number can be padded.
pub const MAX_PAD: usize = 40;

#[derive(Debug, thiserror::Error)]
pub(super) enum KeyError {
    #[error("the key is empty")]
    Empty,
    #[error("the number {0} has more digits than --pad allows, so it would not sort in order")]
    TooLong(String),
}

/// The key of the row with this number and these parts. Parts that are numbers are padded with zeros to `pad` digits.
pub(super) fn key(number: u64, parts: &[String], pad: Option<usize>) -> Result<String, KeyError> {
    let padded = |part: &String| match pad.filter(|_| is_number(part)) {
        Some(width) if part.len() > width => Err(KeyError::TooLong(quorate_core::display::shorten(part, 80))),
        Some(width) => Ok(format!("{part:0>width$}")),
        None => Ok(part.clone()),
    };
    match parts {
        [] => Ok(format!("{number:012}")),
        _ if parts.iter().all(String::is_empty) => Err(KeyError::Empty),
        [only] => padded(only),
        _ => {
            // Escaped, so that (a/b, c) and (a, b/c) stay two keys.
            let escaped = parts.iter().map(|part| Ok(padded(part)?.replace('%', "%25").replace('/', "%2F")));
            Ok(escaped.collect::<Result<Vec<_>, _>>()?.join("/"))
        }
    }
}

fn is_number(part: &str) -> bool {
    !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_digit())
}

/// For each part of the key, what its values were so far.
#[derive(Default)]
pub(super) struct Order(Vec<Column>);

enum Column {
    Numbers { shortest: usize, longest: usize },
    Text,
}

impl Order {
    pub(super) fn observe(&mut self, parts: &[String]) {
        self.0.resize_with(parts.len(), || Column::Numbers { shortest: usize::MAX, longest: 0 });
        for (column, part) in self.0.iter_mut().zip(parts) {
            match column {
                Column::Numbers { shortest, longest } if is_number(part) => {
                    (*shortest, *longest) = (part.len().min(*shortest), part.len().max(*longest));
                }
                _ => *column = Column::Text,
            }
        }
    }

    /// Names the first of these columns whose numbers have different lengths.
    pub(super) fn warning(&self, names: &[String]) -> Option<String> {
        self.0.iter().zip(names).find_map(|(column, name)| match column {
            Column::Numbers { shortest, longest } if shortest < longest => Some(format!(
                "{name} has numbers of {shortest} to {longest} digits, and keys sort as text, so 10 comes before 9: for \
                 keys in numeric order, give --pad {} (with a new --prefix if these keys are already written)",
                longest.clamp(&12, &MAX_PAD)
            )),
            _ => None,
        })
    }
}
