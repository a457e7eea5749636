//! Gives `tests/fuzz` the JSON that the databases get for a value.

/// The normalised form of valid JSON.
pub fn normalise_json(text: &str) -> Option<String> {
    crate::json::normalise(text).map(std::borrow::Cow::into_owned)
}
