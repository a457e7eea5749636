//! Text: files as people save them, and one canonical spelling for each number and byte string in them.
//!
//! Contract: what this project writes is UTF-8 with line feeds, one at the end, and no line ends with a space. So
//! [`restore`] gets back exactly the bytes that were written, and signatures over them hold, after editors, mail
//! programs and git have changed what they usually change. Text is UTF-8, unless a byte order mark says that it is UTF-16:
//! no encoding is guessed.

use std::borrow::Cow;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use encoding_rs::Encoding;

/// Why a file is not text.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("line {line} {problem}: save the file as UTF-8, or copy it again")]
pub struct NotUtf8 {
    line: usize,
    problem: &'static str,
}

impl NotUtf8 {
    /// The error for an invalid sequence that follows these bytes.
    pub fn after(valid: &[u8]) -> Self {
        let line = valid.split(|byte| *byte == b'\n').count();
        Self { line, problem: "is in another encoding, or is damaged" }
    }
}

/// The text of a file that people may have saved, with its [lines restored](restore_lines).
pub fn read(file: &[u8]) -> Result<String, NotUtf8> {
    let (text, is_malformed) = decode(file);
    let error_at = |character| NotUtf8::after(text.split(character).next().unwrap_or_default().as_bytes());
    if is_malformed {
        return Err(error_at(char::REPLACEMENT_CHARACTER));
    }
    if text.contains('\0') {
        let problem = "holds a zero byte, as binary data and UTF-16 without a byte order mark do";
        return Err(NotUtf8 { problem, ..error_at('\0') });
    }
    String::from_utf8(restore_lines(text.as_bytes())).map_err(|_| NotUtf8::after(&[]))
}

/// Like [`read`], for the formats that allow any octets in names and comments, such as policies and PEM. Only a file with a
/// byte order mark is decoded, and the format's parser refuses what does not belong.
pub fn restore(file: &[u8]) -> Vec<u8> {
    match Encoding::for_bom(file) {
        Some(_) => restore_lines(decode(file).0.as_bytes()),
        None => restore_lines(file),
    }
}

/// The text, and whether any sequence was malformed and has become U+FFFD.
#[cfg(not(target_arch = "wasm32"))]
fn decode(file: &[u8]) -> (Cow<'_, str>, bool) {
    let (text, _, is_malformed) = encoding_rs::UTF_8.decode(file);
    (text, is_malformed)
}

#[cfg(target_arch = "wasm32")]
use decode_without_tables as decode;

/// The same for browsers. Any decoder of `encoding_rs` links the tables of all its encodings, which every visitor would load.
#[cfg(any(test, target_arch = "wasm32"))]
fn decode_without_tables(file: &[u8]) -> (Cow<'_, str>, bool) {
    match file {
        [0xff, 0xfe, rest @ ..] => {
            (String::from_utf16le_lossy(rest).into(), String::from_utf16le(rest).is_err())
        }
        [0xfe, 0xff, rest @ ..] => {
            (String::from_utf16be_lossy(rest).into(), String::from_utf16be(rest).is_err())
        }
        [0xef, 0xbb, 0xbf, rest @ ..] | rest => {
            (String::from_utf8_lossy(rest), str::from_utf8(rest).is_err())
        }
    }
}

/// Undoes other line ends, spaces at the end of lines, blank lines at the end, and a last line without its end. Everything else
/// stays. Stored documents pass through here, so the result must never change.
pub fn restore_lines(text: &[u8]) -> Vec<u8> {
    let mut restored = Vec::with_capacity(text.len().saturating_add(1));
    for line in text.split(|byte| *byte == b'\n') {
        // What is left of carriage returns stood alone, as the end of a line.
        for line in line.trim_ascii_end().split(|byte| *byte == b'\r') {
            restored.extend_from_slice(line.trim_ascii_end());
            restored.push(b'\n');
        }
    }
    restored.truncate(restored.trim_ascii_end().len());
    if !restored.is_empty() {
        restored.push(b'\n');
    }
    restored
}

/// Reads a decimal `u64` without sign, leading zeros or anything around it.
pub(crate) fn parse_decimal(text: &str) -> Option<u64> {
    let is_canonical = text == "0" || !text.starts_with('0');
    if !is_canonical || !text.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    text.parse().ok()
}

/// Reads standard base64 with padding and no stray bits (RFC 4648 §4).
pub(crate) fn decode_base64(text: &str) -> Option<Vec<u8>> {
    STANDARD.decode(text).ok()
}

/// Standard base64 with padding.
pub(crate) fn encode_base64(bytes: &[u8]) -> String {
    STANDARD.encode(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    const WRITTEN: &str = "# caf\u{e9} \u{fffd}\nkey value\n\n\u{2014} name\n";

    fn utf16(text: &str, bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.encode_utf16().flat_map(bytes).collect()
    }

    #[test]
    fn what_was_written_is_restored_from_what_was_saved() {
        let saved = |from: &str, to: &str| WRITTEN.replace(from, to).into_bytes();
        let marked = format!("\u{feff}{}", WRITTEN.replace('\n', "\r\n"));
        for file in [
            WRITTEN.as_bytes().to_vec(),
            saved("\n", "\r\n"),
            saved("\n", "\r\r\n"),
            saved("\n", "\r"),
            saved("value\n", "value\r\n"),
            saved("\n", " \t\n"),
            saved("name\n", "name"),
            saved("name\n", "name\r\n \r\n\n\n"),
            marked.clone().into_bytes(),
            utf16(&marked, u16::to_le_bytes),
            utf16(&marked, u16::to_be_bytes),
        ] {
            assert_eq!(read(&file).as_deref(), Ok(WRITTEN), "{:?}", String::from_utf8_lossy(&file));
            assert_eq!(restore(&file), WRITTEN.as_bytes());
            assert_eq!(decode_without_tables(&file), decode(&file));
        }
        assert!(restore(b"").is_empty() && restore(b"\xef\xbb\xbf\r\n").is_empty());
        assert_eq!(restore(b" a  b\xff"), b" a  b\xff\n", "nothing else is changed");
    }

    #[test]
    fn another_encoding_is_named_with_its_line() {
        let marked = utf16("\u{feff}a\nb", u16::to_le_bytes);
        for (file, expected) in [
            (&b"one\r\n\x97 two\r\n"[..], "line 2 is in another encoding"),
            (&marked[..7], "line 2 is in another encoding, or is damaged"),
            (
                &marked[2..],
                "line 1 holds a zero byte, as binary data and UTF-16 without a byte order mark do",
            ),
        ] {
            let error = read(file).unwrap_err().to_string();
            assert!(error.contains(expected) && error.contains("save the file as UTF-8"), "{error}");
            assert_eq!(decode_without_tables(file), decode(file));
        }
    }

    #[test]
    fn one_spelling_per_number() {
        assert_eq!(parse_decimal("0"), Some(0));
        assert_eq!(parse_decimal("18446744073709551615"), Some(u64::MAX));
        for text in ["", "00", "01", "+1", "-1", " 1", "1 ", "1_0", "0x1", "١", "18446744073709551616"] {
            assert_eq!(parse_decimal(text), None, "{text:?}");
        }
    }

    #[test]
    fn one_spelling_per_byte_string() {
        assert_eq!(decode_base64("+/8="), Some(vec![0xfb, 0xff]));
        assert_eq!(encode_base64(&[0xfb, 0xff]), "+/8=");
        for text in ["+/8", "+/9=", "-_8=", "+/8=\n", " +/8=", "+/8==", "====", "A"] {
            assert_eq!(decode_base64(text), None, "{text:?}");
        }
    }
}
