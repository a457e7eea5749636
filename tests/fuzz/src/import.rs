//! The decoders of `quorate-import`. They are private, so each has its target beside it, in a module `fuzz`.

use quorate_import::{immudb, qldb, table};

use crate::target::Target;

pub(crate) fn targets() -> [Target; 3] {
    [
        named("table", table::fuzz::target()),
        named("qldb", qldb::fuzz::target()),
        named("immudb", immudb::fuzz::target()),
    ]
}

fn named(
    name: &'static str,
    (seeds, accepts): (Vec<Vec<u8>>, impl Fn(&[u8]) -> bool + Send + Sync + 'static),
) -> Target {
    Target::new(name, seeds, accepts)
}
