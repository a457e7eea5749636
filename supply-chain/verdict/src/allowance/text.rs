//! The copies of a whole document that a parser makes: to undo how it was saved, and to decode a payload.
//!
//! A stored document keeps the bytes that its author saved, and a verdict must not depend on the release that reads it. So this
//! reader, unlike [`text::read`], accepts UTF-16 that is malformed or has no byte order mark, as earlier releases did.

use std::borrow::Cow;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use quorate_core::text::{self, NotUtf8};

use super::account::{keep, release, spend};
use super::heap::allocation;
use super::limit::Limit;

const BYTE_ORDER_MARK: &[u8] = "\u{feff}".as_bytes();

/// The document in UTF-8 with [restored lines](text::restore_lines), without a copy if the file lacks only its last line end.
pub fn restore(file: &[u8]) -> Result<Cow<'_, [u8]>, Limit> {
    if let Some(unchanged) = as_written(file) {
        return Ok(unchanged.into());
    }
    let reserved = reserve_copy(file)?;
    let restored = copy(file);
    release(reserved.saturating_sub(restored.capacity()));
    Ok(restored.into())
}

/// Like [`restore`], as text, and without a copy if it would be parsed in the same way.
pub(crate) fn read_text<E: From<Limit> + From<NotUtf8>>(file: &[u8]) -> Result<Cow<'_, str>, E> {
    // JSON ignores all whitespace that would be removed, except a form feed.
    let unmarked = file.strip_prefix(BYTE_ORDER_MARK).unwrap_or(file);
    let is_json = !is_utf16(file) && unmarked.trim_ascii_start().starts_with(b"{") && !file.contains(&0x0c);
    let unchanged = if is_json { Some(unmarked) } else { as_written(file) };
    if let Some(text) = unchanged.and_then(|bytes| str::from_utf8(bytes).ok()) {
        return Ok(text.into());
    }
    keep(|| {
        reserve_copy(file)?;
        let text = String::from_utf8(copy(file));
        Ok(text
            .map_err(|error| NotUtf8::after(&error.as_bytes()[..error.utf8_error().valid_up_to()]))?
            .into())
    })
}

fn copy(file: &[u8]) -> Vec<u8> {
    let file = match file {
        // Documents begin with an ASCII character, so a zero beside it identifies UTF-16 even without a mark.
        [0xff, 0xfe, ..] | [1..=0xff, 0, ..] => Cow::Owned(from_utf16(file, u16::from_le_bytes)),
        [0xfe, 0xff, ..] | [0, 1..=0xff, ..] => Cow::Owned(from_utf16(file, u16::from_be_bytes)),
        _ => Cow::Borrowed(file),
    };
    text::restore_lines(file.strip_prefix(BYTE_ORDER_MARK).unwrap_or(&file))
}

/// What is malformed becomes U+FFFD, and an odd byte at the end is ignored.
fn from_utf16(file: &[u8], unit: fn([u8; 2]) -> u16) -> Vec<u8> {
    let (units, _) = file.as_chunks::<2>();
    let characters = char::decode_utf16(units.iter().copied().map(unit));
    characters.map(|read| read.unwrap_or(char::REPLACEMENT_CHARACTER)).collect::<String>().into_bytes()
}

fn as_written(file: &[u8]) -> Option<&[u8]> {
    let text = file.strip_prefix(BYTE_ORDER_MARK).unwrap_or(file);
    let body = text.trim_ascii_end();
    let is_trimmed = |line: &[u8]| !line.last().is_some_and(u8::is_ascii_whitespace);
    let has_clean_lines = || !body.contains(&b'\n') || body.split(|byte| *byte == b'\n').all(is_trimmed);
    let line_end = usize::from(text.get(body.len()) == Some(&b'\n'));
    (!is_utf16(file) && !body.contains(&b'\r') && has_clean_lines()).then(|| &text[..body.len() + line_end])
}

fn is_utf16(file: &[u8]) -> bool {
    matches!(file, [0xff, 0xfe, ..] | [0xfe, 0xff, ..] | [_, 0, ..] | [0, _, ..])
}

/// UTF-16 can grow by half, and is copied twice.
fn reserve_copy(file: &[u8]) -> Result<usize, Limit> {
    let bytes = allocation(file.len().saturating_mul(if is_utf16(file) { 3 } else { 1 }));
    spend(bytes).map(|()| bytes)
}

/// Decodes base64 in either alphabet, as DSSE allows. Padding and whitespace are ignored.
pub fn decode_base64(encoded: &str) -> Result<Vec<u8>, Box<dyn std::error::Error>> {
    const CHUNK: usize = 4_096;
    let size = encoded.len().div_ceil(4) * 3;
    spend(allocation(size))?;
    if let Ok(decoded) = STANDARD_NO_PAD.decode(encoded.trim_end_matches('=')) {
        return Ok(decoded);
    }
    let digits = encoded.bytes().filter(|digit| *digit != b'=' && !digit.is_ascii_whitespace());
    let mut digits = digits.map(|digit| match digit {
        b'-' => b'+',
        b'_' => b'/',
        other => other,
    });
    let (mut decoded, mut chunk) = (Vec::with_capacity(size), Vec::new());
    loop {
        chunk.clear();
        chunk.extend(digits.by_ref().take(CHUNK));
        STANDARD_NO_PAD.decode_vec(&chunk, &mut decoded)?;
        if chunk.len() < CHUNK {
            return Ok(decoded);
        }
    }
}

#[cfg(test)]
mod tests {
    use base64::engine::general_purpose::URL_SAFE;

    use super::*;

    #[test]
    fn a_file_is_copied_only_if_restoring_changes_it() {
        for (file, is_copied) in [
            ("a\n\nb\n", false),
            ("\u{feff}a\nb \n\n", false),
            ("a \nb", true),
            ("a\rb", true),
            ("a\0b\0", true),
        ] {
            let restored = restore(file.as_bytes()).unwrap();
            assert_eq!(restored.trim_ascii_end(), copy(file.as_bytes()).trim_ascii_end());
            assert_eq!(matches!(restored, Cow::Owned(_)), is_copied, "{file:?}");
        }
    }

    #[test]
    fn a_stored_document_needs_no_byte_order_mark_and_may_be_malformed() {
        for (file, expected) in [
            (&b"{\0}\0\r\0\n\0"[..], "{}\n"),
            (b"\0{\0}", "{}\n"),
            (b"\xff\xfe{\0\0\xd8}\0", "{\u{fffd}}\n"),
            (b"\xff\xfe{\0}\0\n", "{}\n"),
            (b"ab\0 \r\n", "ab\0\n"),
        ] {
            assert_eq!(
                read_text::<Box<dyn std::error::Error>>(file).unwrap().trim_end(),
                expected.trim_end()
            );
            assert_eq!(restore(file).unwrap().trim_ascii_end(), expected.trim_end().as_bytes());
            assert!(text::read(file).is_err(), "a new file is refused");
        }
    }

    #[test]
    fn base64_of_the_other_alphabet_is_decoded_across_chunks() {
        for length in [3_071, 3_072, 3_073, 10_000] {
            let bytes = vec![0xfb; length];
            assert_eq!(decode_base64(&URL_SAFE.encode(&bytes).replace('7', "7\n")).unwrap(), bytes);
        }
        assert!(decode_base64("ab!c").is_err());
    }
}
