//! Something that reads bytes which it cannot trust.

/// Whether an input is accepted. It panics if that is wrong.
type Accepts = dyn Fn(&[u8]) -> bool + Send + Sync;

pub(crate) struct Target {
    pub(crate) name: &'static str,
    /// Good inputs, from which the fuzzer makes the others.
    pub(crate) seeds: Vec<Vec<u8>>,
    pub(crate) accepts: Box<Accepts>,
}

impl Target {
    pub(crate) fn new(
        name: &'static str,
        seeds: impl IntoIterator<Item: Into<Vec<u8>>>,
        accepts: impl Fn(&[u8]) -> bool + Send + Sync + 'static,
    ) -> Self {
        Self { name, seeds: seeds.into_iter().map(Into::into).collect(), accepts: Box::new(accepts) }
    }
}
