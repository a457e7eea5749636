//! An input as a list of choices, for targets that open a store. They get too few inputs to spend any on bytes that do not decode.
//!
//! A choice is one byte, and zero is what a correct node would choose. Each step has a fixed length, so that a changed byte changes one
//! choice.

/// Numbers at which arithmetic goes wrong.
const EDGES: [u64; 8] = [0, 1, 1_000, u32::MAX as u64, u64::MAX / 2, u64::MAX - 2, u64::MAX - 1, u64::MAX];

/// The choices of one step.
pub(crate) struct Choices<'a>(std::slice::Iter<'a, u8>);

impl<'a> Choices<'a> {
    /// Up to `most` steps of `length` choices each.
    pub(crate) fn steps(input: &'a [u8], length: usize, most: usize) -> impl Iterator<Item = Self> {
        input.chunks(length).take(most).map(|step| Self(step.iter()))
    }

    pub(crate) fn byte(&mut self) -> u8 {
        self.0.next().copied().unwrap_or(0)
    }

    pub(crate) fn below(&mut self, end: usize) -> usize {
        usize::from(self.byte()) % end
    }

    pub(crate) fn one_of<'t, T>(&mut self, all: &'t [T]) -> &'t T {
        &all[self.below(all.len())]
    }

    /// Mostly the right number, or one close to it: a message with one flaw gets further than one with many.
    pub(crate) fn near(&mut self, right: u64) -> u64 {
        let byte = self.byte();
        match byte {
            0..160 => right,
            160..200 => right.saturating_add(u64::from(1 + byte % 4)),
            200..232 => right.saturating_sub(u64::from(1 + byte % 4)),
            232.. => EDGES[usize::from(byte) % EDGES.len()],
        }
    }
}
