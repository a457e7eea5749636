//! Suggestions for misspelt keys and names.

/// The most similar known name, if it differs from `name` by at most two edits, ignoring case.
pub fn nearest<'a>(name: &str, known: &[&'a str]) -> Option<&'a str> {
    let name = name.to_lowercase();
    let distances =
        known.iter().map(|known| (strsim::damerau_levenshtein(&name, &known.to_lowercase()), *known));
    distances.min().filter(|(distance, _)| *distance <= 2).map(|(_, known)| known)
}
