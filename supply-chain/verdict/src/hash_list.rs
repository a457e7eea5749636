//! Lists of hashes, as `sha256sum` and its relatives write them.
//!
//! ```text
//! <64 hex digits>  <name>              a * instead of the second space: read as binary
//! SHA256 (<name>) = <64 hex digits>    with --tag; `openssl dgst` writes nearly the same
//! ```
//!
//! A backslash before a line says that the name has `\\`, `\n` and `\r` in it for what would end or confuse the line. Blank
//! lines and those that begin with `#` say nothing. Any other line is an error: a hash that is passed over would be missing
//! without a word.

use quorate_core::{hash::Hash, text::restore};

use crate::artifact::{Artifact, Kind};

/// Why a list of hashes cannot be parsed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum HashListError {
    /// A line is in none of the supported formats.
    #[error("line {number} has no SHA-256: {line:?}")]
    Line {
        /// The line number, starting at 1.
        number: usize,
        /// The text of the line.
        line: String,
    },
    /// The list has only blank lines and comments.
    #[error("there is no hash in it")]
    Empty,
}

/// The artifacts in a list, which must name at least one.
pub fn parse(list: &[u8]) -> Result<Vec<Artifact>, HashListError> {
    // Names are bytes, and need not be text.
    let file = restore(list);
    let mut artifacts = Vec::new();
    for (number, line) in (1..).zip(String::from_utf8_lossy(&file).lines()) {
        if !line.trim().is_empty() && !line.starts_with('#') {
            let found = parse_line(line).ok_or_else(|| HashListError::Line { number, line: line.to_owned() });
            artifacts.push(found?);
        }
    }
    if artifacts.is_empty() { Err(HashListError::Empty) } else { Ok(artifacts) }
}

fn parse_line(line: &str) -> Option<Artifact> {
    let (is_escaped, line) = line.strip_prefix('\\').map_or((false, line), |line| (true, line));
    let (hex, name) = tagged(line).or_else(|| plain(line))?;
    let sha256 = Hash::from_hex(&hex.to_ascii_lowercase()).ok()?;
    let name = match name {
        "" => sha256.to_string(),
        name if is_escaped => unescape(name),
        name => name.to_owned(),
    };
    Some(Artifact::new(name, Kind::Hash, sha256))
}

fn tagged(line: &str) -> Option<(&str, &str)> {
    let rest = ["SHA256", "SHA2-256"].iter().find_map(|tag| line.strip_prefix(tag))?;
    let (name, hex) = rest.trim_start().strip_prefix('(')?.rsplit_once(')')?;
    Some((hex.trim_start().strip_prefix('=')?.trim_start(), name))
}

fn plain(line: &str) -> Option<(&str, &str)> {
    let (hex, rest) = line.split_at_checked(64)?;
    if rest.is_empty() {
        return Some((hex, ""));
    }
    let name = rest.strip_prefix([' ', '\t'])?;
    Some((hex, name.strip_prefix([' ', '*']).unwrap_or(name)))
}

fn unescape(name: &str) -> String {
    let mut characters = name.chars();
    let mut plain = String::new();
    while let Some(character) = characters.next() {
        plain.push(match character {
            '\\' => match characters.next() {
                Some('n') => '\n',
                Some('r') => '\r',
                other => other.unwrap_or('\\'),
            },
            character => character,
        });
    }
    plain
}

#[cfg(test)]
mod tests {
    use super::*;

    const HEX: &str = "2cf24dba5fb0a30e26e83b2ac5b9e29e1b161e5c1fa7425e73043362938b9824";

    fn list(text: &str) -> Result<Vec<String>, HashListError> {
        let artifacts = parse(text.as_bytes())?;
        assert!(artifacts.iter().all(|artifact| artifact.key() == HEX && artifact.kind == Kind::Hash));
        Ok(artifacts.into_iter().map(|artifact| artifact.name).collect())
    }

    #[test]
    fn every_form_of_a_line_is_read() {
        for (line, name) in [
            (format!("{HEX}  app.tar"), "app.tar"),
            (format!("{HEX} *app.tar"), "app.tar"),
            (format!("{HEX} app.tar"), "app.tar"),
            (format!("{}  a  b", HEX.to_uppercase()), "a  b"),
            (format!("SHA256 (a (1).tar) = {HEX}"), "a (1).tar"),
            (format!("SHA2-256(app.tar)= {HEX}"), "app.tar"),
            (format!("\\{HEX}  a\\\\b\\nc\\r"), "a\\b\nc\r"),
            (format!("\\SHA256 (a\\nb) = {HEX}"), "a\nb"),
            (format!("{HEX}  a\\nb"), "a\\nb"),
            (HEX.to_owned(), HEX),
        ] {
            assert_eq!(list(&line).unwrap(), [name], "{line}");
            let saved = format!("\u{feff}# of today\r\n\r\n{line}\r\n{line}");
            assert_eq!(list(&saved).unwrap(), [name, name], "{line}");
        }
    }

    #[test]
    fn what_is_no_sha256_is_named_and_never_passed_over() {
        for line in [
            format!("{HEX}{HEX}  sha512"),
            format!("SHA512 (a) = {HEX}{HEX}"),
            format!("{}  md5", &HEX[..32]),
            format!("g{}  a", &HEX[1..]),
            "app.tar: OK".to_owned(),
        ] {
            let error = list(&format!("{HEX}  good\n{line}\n")).unwrap_err().to_string();
            assert!(error.contains("line 2"), "{error}");
        }
        assert!(list("# nothing\n").unwrap_err().to_string().contains("no hash"));
    }
}
