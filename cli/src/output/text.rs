//! Text for people: what comes from elsewhere is made safe for a terminal; and the phrases that several commands use.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quorate_client::{CertifiedCheckpoint, KeyState, Read};
pub(crate) use quorate_core::display::{count, key, line, lines, shorten, thousands};
pub(crate) use quorate_notary::shell_word;

/// `certified at size 26 by node/1, node/2`.
pub(crate) fn certified_by(certified: &CertifiedCheckpoint) -> String {
    let names = certified.cosigners().map(|(key, _)| key.name());
    let names = names.chain(certified.other_cosigners().map(|(key, _)| key.name()));
    let names: Vec<String> = names.map(short_name).collect();
    if names.is_empty() {
        return format!("signed at size {} by its log", certified.checkpoint().size);
    }
    format!("certified at size {} by {}", certified.checkpoint().size, names.join(", "))
}

/// The part of a node's name after its cluster: `node/1`. The whole name of any other cosigner.
fn short_name(name: &str) -> String {
    let short = name.rfind("/node/").map_or(name, |place| &name[place + 1..]);
    line(short)
}

/// The state of a key, to follow its name.
pub(crate) fn key_state<T>(read: &Read<T>) -> String {
    let is_in_trail = read.written.is_some_and(|write| write.erased_in_trail);
    match read.state {
        KeyState::Present => "has a value".to_owned(),
        KeyState::NeverWritten => "was never written".to_owned(),
        KeyState::Deleted => "is deleted".to_owned(),
        KeyState::Expired => "has expired".to_owned(),
        KeyState::Erased { at } if is_in_trail => {
            format!("was erased by transaction {at} of the trail's control ledger")
        }
        KeyState::Erased { at } => format!("was erased by transaction {at}"),
    }
}

/// A cell of a table that may have no value.
pub(crate) fn or_dash(value: Option<impl ToString>) -> String {
    value.map_or_else(|| "-".to_owned(), |value| value.to_string())
}

/// As much of a value as fits into a table.
pub(crate) fn value(bytes: &[u8]) -> String {
    shorten(&key(bytes), 60)
}

/// Standard base64.
pub(crate) fn base64(bytes: &[u8]) -> String {
    STANDARD.encode(bytes)
}

/// What is said when a limit has cut a list off.
pub(crate) fn cut_off(shown: usize, thing: &str) -> String {
    format!("only {} shown, and there are more: raise --limit, or leave it out for all", count(shown, thing))
}
