//! CSV cells that a spreadsheet shows as text, and from which the text can be recovered exactly.
//!
//! A spreadsheet evaluates a cell that looks like a formula, even a quoted one. [`escape`] puts an apostrophe before such
//! text. It does the same for text that begins with an apostrophe, so removing one leading apostrophe always undoes it.

use std::borrow::Cow;
use std::io::{self, Write};

/// The characters that begin a formula. Spreadsheets in East Asian locales accept the full-width forms too.
const FORMULA: [char; 8] = ['=', '+', '-', '@', '＝', '＋', '－', '＠'];
/// Spreadsheets round numbers to this many digits.
const EXACT_DIGITS: usize = 15;

/// Returns the content of a cell for this text, before any CSV quoting.
///
/// Identifiers that a spreadsheet would turn into another number, such as `007` and `12e3`, are escaped too.
#[must_use]
pub fn escape(text: &str) -> Cow<'_, str> {
    if needs_escape(text) { Cow::Owned(format!("'{text}")) } else { Cow::Borrowed(text) }
}

/// Returns the text that [`escape`] made this cell from. An apostrophe that it would not have added is part of the text.
#[must_use]
pub fn unescape(cell: &str) -> &str {
    cell.strip_prefix('\'').filter(|text| needs_escape(text)).unwrap_or(cell)
}

/// Writes one row of RFC 4180 CSV, with every cell [escaped](escape).
///
/// # Errors
/// Those of `file`.
pub fn write_row<'a>(file: &mut impl Write, cells: impl IntoIterator<Item = &'a str>) -> io::Result<()> {
    for (column, text) in cells.into_iter().enumerate() {
        let (separator, cell) = (if column == 0 { "" } else { "," }, escape(text));
        // The import dialogues of spreadsheets also split at semicolons and tabs by default.
        if cell.contains([',', ';', '\t', '"', '\r', '\n']) {
            write!(file, "{separator}\"{}\"", cell.replace('"', "\"\""))?;
        } else {
            write!(file, "{separator}{cell}")?;
        }
    }
    file.write_all(b"\r\n")
}

fn needs_escape(text: &str) -> bool {
    text.starts_with(['\'', '\t', '\r', '\n'])
        || text.trim_start().starts_with(FORMULA)
        || changes_as_number(text)
}

fn changes_as_number(text: &str) -> bool {
    let is_digits = |part: &str| !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_digit());
    if is_digits(text) {
        return text.len() > EXACT_DIGITS || (text.len() > 1 && text.starts_with('0'));
    }
    text.split_once(['e', 'E']).is_some_and(|(mantissa, exponent)| is_digits(mantissa) && is_digits(exponent))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_text_that_a_spreadsheet_would_change_is_escaped_and_all_of_it_comes_back() {
        let formulas = ["=1+1", "+1", "-1", "@SUM(A1)", "\t=1", "\rx", "  =1", "＝1"];
        for text in formulas.into_iter().chain(["'", "'=1", "007", "12e3", "1234567890123456"]) {
            assert_eq!(escape(text), format!("'{text}"));
            assert_eq!(unescape(&escape(text)), text);
        }
        for text in ["", "0", "42", "a=b", "it's", "e1", "2026-03-01T09:30:00.000000Z", r#"{"a":-1}"#] {
            assert_eq!((&*escape(text), unescape(text)), (text, text));
        }
        assert_eq!(unescape("'tis"), "'tis");
    }
}
