//! Fuzzing of the paths of the HTTP port: each has one spelling.

use quorate_core::tree::tile::TileKind;
use quorate_runtime::fuzz::Decoder;

use super::path::{Route, parse};

pub fn decoder() -> Decoder {
    let seeds =
        ["/livez", "/metrics", "/a/checkpoint", "/a/tile/1/x001/x234/067.p/5", "/_system/tile/entries/000"];
    Decoder { name: "http-path", seeds: seeds.map(Into::into).into(), accepts }
}

fn accepts(input: &[u8]) -> bool {
    let Some(route) = str::from_utf8(input).ok().and_then(parse) else { return false };
    let spelling = match &route {
        Route::Live | Route::Ready | Route::Metrics => route.subject().0.to_owned(),
        Route::Checkpoint(ledger) => format!("/{ledger}/checkpoint"),
        Route::Tile(ledger, TileKind::Hashes { level }, index, width) => {
            format!("/{ledger}/tile/{level}/{}", tile(*index, *width))
        }
        Route::Tile(ledger, TileKind::Entries, index, width) => {
            format!("/{ledger}/tile/entries/{}", tile(*index, *width))
        }
    };
    assert_eq!(spelling.as_bytes(), input);
    true
}

fn tile(index: u64, width: u16) -> String {
    assert!(index.checked_mul(256).is_some() && (1..=256).contains(&width));
    let (mut text, mut rest) = (format!("{:03}", index % 1000), index / 1000);
    while rest > 0 {
        (text, rest) = (format!("x{:03}/{text}", rest % 1000), rest / 1000);
    }
    if width == 256 { text } else { format!("{text}.p/{width}") }
}
