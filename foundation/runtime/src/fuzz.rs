//! Targets for `tests/fuzz` whose decoders are private. They are compiled only with the feature `fuzzing`.
//!
//! Each room that has such decoders has a module `fuzz`. Whatever the public interface reaches is fuzzed through it instead.

/// Something that reads bytes which it cannot trust.
pub struct Decoder {
    pub name: &'static str,
    /// Good inputs, from which the fuzzer makes the others.
    pub seeds: Vec<Vec<u8>>,
    /// Whether an input is accepted. It panics if that is wrong.
    pub accepts: fn(&[u8]) -> bool,
}
