//! The copies of a whole document that a parser makes: to undo how it was saved, and to decode a payload.

use std::borrow::Cow;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use quorate_core::text::{self, NotUtf8};

use super::account::{keep, release, spend};
use super::heap::allocation;
use super::limit::Limit;

const BYTE_ORDER_MARK: &[u8] = "\u{feff}".as_bytes();

/// Like [`text::restore`], without a copy if the file lacks only its last line end.
pub fn restore(file: &[u8]) -> Result<Cow<'_, [u8]>, Limit> {
    if let Some(unchanged) = as_written(file) {
        return Ok(unchanged.into());
    }
    let reserved = reserve_copy(file)?;
    let restored = text::restore(file);
    release(reserved.saturating_sub(restored.capacity()));
    Ok(restored.into())
}

/// Like [`text::read`], without a copy if it would be parsed in the same way.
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
        Ok(Cow::Owned(text::read(file)?))
    })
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
            assert_eq!(restored.trim_ascii_end(), text::restore(file.as_bytes()).trim_ascii_end());
            assert_eq!(matches!(restored, Cow::Owned(_)), is_copied, "{file:?}");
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
