//! Options whose values are a library's enum, which cannot derive clap's traits.

use clap::builder::{PossibleValuesParser, TypedValueParser};

/// Parses one of these words.
pub(crate) fn one_of<T: Copy + Send + Sync>(
    choices: &'static [(&'static str, T)],
) -> impl TypedValueParser<Value = T> {
    PossibleValuesParser::new(choices.iter().map(|(word, _)| *word)).try_map(move |given: String| {
        choices.iter().find(|(word, _)| *word == given).map(|(_, value)| *value).ok_or("unknown value")
    })
}
