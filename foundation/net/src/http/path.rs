//! Parses the paths of the HTTP port.
//!
//! Contract: everything has one spelling. A tile's number is written as groups of three digits, all but the last with
//! an `x` in front (1234067 is `x001/x234/067`); partial tiles append `.p/<width>`. Anything else, superfluous zeros
//! included, is not found.

use quorate_core::{
    name::LedgerName,
    tree::tile::{TileKind, TilePath},
};

/// The highest level of a tile that the format can name.
const MAX_LEVEL: u8 = 63;
/// Tile numbers are below this: a tile has 2⁸ of at most 2⁶⁴ positions.
const TILES: u64 = 1 << 56;

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Route {
    Live,
    Ready,
    Metrics,
    Checkpoint(LedgerName),
    /// With its number and its width.
    Tile(LedgerName, TileKind, u64, u16),
}

impl Route {
    /// The form of its path, by which permissions name it, and the ledger that it is about.
    pub(super) const fn subject(&self) -> (&'static str, Option<&LedgerName>) {
        match self {
            Self::Live => ("/livez", None),
            Self::Ready => ("/readyz", None),
            Self::Metrics => ("/metrics", None),
            Self::Checkpoint(ledger) => ("/<ledger>/checkpoint", Some(ledger)),
            Self::Tile(ledger, TileKind::Hashes { .. }, ..) => ("/<ledger>/tile/<L>/<N>", Some(ledger)),
            Self::Tile(ledger, TileKind::Entries, ..) => ("/<ledger>/tile/entries/<N>", Some(ledger)),
        }
    }
}

/// `None` if there is nothing at this path.
pub(super) fn parse(path: &str) -> Option<Route> {
    let path = path.strip_prefix('/')?;
    match path {
        "livez" => return Some(Route::Live),
        "readyz" => return Some(Route::Ready),
        "metrics" => return Some(Route::Metrics),
        _ => {}
    }
    let (ledger, rest) = path.split_once('/')?;
    let ledger = LedgerName::new(ledger).ok()?;
    if rest == "checkpoint" {
        return Some(Route::Checkpoint(ledger));
    }
    let (kind, number) = rest.strip_prefix("tile/")?.split_once('/')?;
    let kind = match kind {
        "entries" => TileKind::Entries,
        level => TileKind::Hashes { level: decimal(level).filter(|level| *level <= MAX_LEVEL)? },
    };
    // All kinds are numbered alike. The level is left out, because `TilePath` accepts only those that a tree can reach.
    let tile: TilePath = format!("tile/entries/{number}").parse().ok()?;
    (tile.index() < TILES).then_some(Route::Tile(ledger, kind, tile.index(), tile.width()))
}

/// A decimal number without sign or leading zeros.
fn decimal<T: std::str::FromStr + ToString>(text: &str) -> Option<T> {
    text.parse::<T>().ok().filter(|number| number.to_string() == text)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ledger() -> LedgerName {
        LedgerName::new("invoices").expect("a ledger's name")
    }

    #[test]
    fn each_thing_has_its_path() {
        assert_eq!(parse("/livez"), Some(Route::Live));
        assert_eq!(parse("/readyz"), Some(Route::Ready));
        assert_eq!(parse("/metrics"), Some(Route::Metrics));
        assert_eq!(parse("/invoices/checkpoint"), Some(Route::Checkpoint(ledger())));
        let tile =
            |level, index, width| Some(Route::Tile(ledger(), TileKind::Hashes { level }, index, width));
        assert_eq!(parse("/invoices/tile/0/000"), tile(0, 0, 256));
        assert_eq!(parse("/invoices/tile/63/x001/x234/067"), tile(63, 1_234_067, 256));
        assert_eq!(parse("/invoices/tile/2/x001/000.p/255"), tile(2, 1_000, 255));
        let entries = |index, width| Some(Route::Tile(ledger(), TileKind::Entries, index, width));
        assert_eq!(parse("/invoices/tile/entries/007"), entries(7, 256));
        assert_eq!(parse("/invoices/tile/entries/007.p/1"), entries(7, 1));
        assert!(parse("/_system/checkpoint").is_some());
    }

    #[test]
    fn other_spellings_are_no_paths() {
        for path in [
            "",
            "/",
            "livez",
            "/livez/",
            "//livez",
            "/Livez",
            "/invoices",
            "/invoices/",
            "/Invoices/checkpoint",
            "/node/checkpoint",
            "/a/../b/checkpoint",
            "/invoices/checkpoint/",
            "/invoices/tile",
            "/invoices/tile/0",
            "/invoices/tile/0/",
            "/invoices/tile/0/7",
            "/invoices/tile/0/07",
            "/invoices/tile/0/0007",
            "/invoices/tile/00/007",
            "/invoices/tile/64/007",
            "/invoices/tile/-1/007",
            "/invoices/tile/+1/007",
            "/invoices/tile/0/x007",
            "/invoices/tile/0/001/007",
            "/invoices/tile/0/x000/007",
            "/invoices/tile/0/007.p/0",
            "/invoices/tile/0/007.p/256",
            "/invoices/tile/0/007.p/01",
            "/invoices/tile/0/007.p/",
            "/invoices/tile/0/007.p",
            "/invoices/tile/0/007.p/1/2",
            "/invoices/tile/0/x072/x057/x594/x037/x927/936",
            "/invoices/tile/0/x999/x999/x999/x999/x999/x999/999",
            "/invoices/tile/0/٠٠٧",
            "/invoices/tile/entries/7",
            "/invoices/tile/data/007",
        ] {
            assert_eq!(parse(path), None, "{path}");
        }
        assert!(parse("/invoices/tile/0/x072/x057/x594/x037/x927/935").is_some());
    }
}
