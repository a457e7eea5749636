//! What is checked of an Ion file before the parser runs. It recurses without a limit, and panics on text that is not UTF-8, on
//! escapes that are no character, and on symbols with huge numbers. It also builds a whole block in memory, and needs quadratic
//! time for a long number.

use super::flaw::Flaw;

/// Far more than documents have, and far less than a stack holds.
pub(super) const MAX_DEPTH: usize = 200;
/// So many fit into 64 bits.
const SYMBOL_DIGITS: usize = 19;

/// The limits of one block. QLDB allowed 128 KB in a document and 4 MB in a transaction.
const MAX_BYTES: usize = 32 << 20;
const MAX_TOKENS: usize = 1_000_000;
const MAX_DIGITS: usize = 10_000;
/// The same limit in binary Ion.
const MAX_NUMBER_BYTES: usize = MAX_DIGITS * 5 / 12;
const LONG_NUMBER: Flaw = Flaw::OverLimit(MAX_DIGITS, "digits in a number");

/// The size of the top-level value that is being read.
#[derive(Default)]
struct Size {
    start: usize,
    tokens: usize,
}

impl Size {
    /// Counts tokens that end at this position.
    fn add(&mut self, tokens: usize, position: usize) -> Result<(), Flaw> {
        self.tokens = self.tokens.saturating_add(tokens);
        if self.tokens > MAX_TOKENS {
            return Err(Flaw::OverLimit(MAX_TOKENS, "names and values in a block"));
        }
        match position.saturating_sub(self.start) > MAX_BYTES {
            true => Err(Flaw::OverLimit(MAX_BYTES, "bytes in a block")),
            false => Ok(()),
        }
    }
}

/// An error says why the file must not be parsed.
pub(super) fn check(file: &[u8]) -> Result<(), Flaw> {
    let is_too_deep = match is_binary(file) {
        true => binary(file)?,
        false => text(str::from_utf8(file).map_err(|error| Flaw::NotIon(error.to_string()))?.as_bytes())?,
    };
    if is_too_deep { Err(Flaw::TooDeep(MAX_DEPTH)) } else { Ok(()) }
}

pub(super) fn is_binary(file: &[u8]) -> bool {
    file.first() == Some(&0xe0)
}

/// Whether it is too deep. Where the parser might take the beginning of a comment for an operator, that cannot be told.
fn text(mut rest: &[u8]) -> Result<bool, Flaw> {
    const OPERATORS: &[u8] = b"!#%&*+-./;<=>?@^`|~";
    let (mut depth, mut in_lob) = (0_usize, false);
    let (length, mut size) = (rest.len(), Size::default());
    while depth <= MAX_DEPTH {
        let is_token = !in_lob && rest.first().is_some_and(|byte| !b" \t\r\n,:]})".contains(byte));
        size.add(usize::from(is_token), length - rest.len())?;
        rest = match rest {
            [] => return Ok(false),
            [b'\'', b'\'', b'\'', rest @ ..] => after(rest, b"'''")?,
            [quote @ (b'"' | b'\''), rest @ ..] => after(rest, &[*quote])?,
            // Base64 has slashes too.
            [b'/', b'/', rest @ ..] if !in_lob => {
                &rest[rest.iter().position(|byte| b"\r\n".contains(byte)).unwrap_or(rest.len())..]
            }
            [b'/', b'*', rest @ ..] => {
                &rest[rest.windows(2).position(|two| two == b"*/").ok_or(Flaw::OpenComment)? + 2..]
            }
            [sign, b'/', b'/' | b'*', ..] if !in_lob && OPERATORS.contains(sign) => {
                return Err(Flaw::AmbiguousComment);
            }
            [b'$' | b'_' | b'a'..=b'z' | b'A'..=b'Z', ..] if !in_lob => after_name(rest)?,
            [b'0'..=b'9', ..] if !in_lob => after_digits(rest)?,
            [open @ (b'[' | b'(' | b'{'), rest @ ..] => {
                depth += 1;
                in_lob |= *open == b'{' && rest.starts_with(b"{");
                rest
            }
            [b']' | b')' | b'}', rest @ ..] => {
                (depth, in_lob) = (depth.saturating_sub(1), false);
                if depth == 0 {
                    size = Size { start: length - rest.len(), tokens: 0 };
                }
                rest
            }
            [_, rest @ ..] => rest,
        };
    }
    Ok(true)
}

/// What follows the decimal or hexadecimal digits with which a text begins.
fn after_digits(text: &[u8]) -> Result<&[u8], Flaw> {
    let is_digit = |byte: &&u8| byte.is_ascii_hexdigit() || b"_xX".contains(byte);
    let digits = text.iter().take(MAX_DIGITS + 1).take_while(is_digit).count();
    if digits > MAX_DIGITS { Err(LONG_NUMBER) } else { Ok(&text[digits..]) }
}

/// What follows the end of a string.
fn after<'a>(mut rest: &'a [u8], end: &[u8]) -> Result<&'a [u8], Flaw> {
    loop {
        rest = match rest {
            _ if rest.starts_with(end) => return Ok(&rest[end.len()..]),
            [] => return Ok(rest),
            [b'\\', _, behind @ ..] => match escape(rest) {
                None => behind,
                // The parser looks at the second half of a surrogate pair itself.
                Some((0xd800..0xdc00, rest)) => escape(rest).map_or(rest, |(_, rest)| rest),
                Some((code, rest)) => char::from_u32(code).map(|_| rest).ok_or(Flaw::InvalidEscape)?,
            },
            [_, rest @ ..] => rest,
        };
    }
}

/// The number in the `\u` or `\U` with which a text begins, and what follows it.
fn escape(text: &[u8]) -> Option<(u32, &[u8])> {
    let (digits, rest) = match text {
        [b'\\', b'u', rest @ ..] => rest.split_at_checked(4)?,
        [b'\\', b'U', rest @ ..] => rest.split_at_checked(8)?,
        _ => return None,
    };
    Some((u32::from_str_radix(str::from_utf8(digits).ok()?, 16).ok()?, rest))
}

/// What follows the name with which a text begins. `$7` is the symbol with that number.
fn after_name(text: &[u8]) -> Result<&[u8], Flaw> {
    let length = text.iter().take_while(|byte| byte.is_ascii_alphanumeric() || b"$_".contains(byte)).count();
    // The parser also ends a symbol's number where another begins.
    let symbols = text[..length].split(|byte| *byte == b'$').skip(1).filter(|_| text.starts_with(b"$"));
    match symbols.map(|rest| rest.iter().take_while(|byte| byte.is_ascii_digit()).count()).max() {
        Some(digits) if digits > SYMBOL_DIGITS => Err(Flaw::HugeSymbol),
        _ => Ok(&text[length..]),
    }
}

/// Each value begins with its type and its length, half a byte each.
fn binary(file: &[u8]) -> Result<bool, Flaw> {
    const STRUCT: u8 = 0xd;
    const ANNOTATED: u8 = 0xe;
    // The open containers: where each ends, and its type.
    let (mut at, mut open) = (0, Vec::<(usize, u8)>::new());
    let mut size = Size::default();
    while open.len() <= MAX_DEPTH {
        // The parser skips some containers unread, so it goes on at the end of one whatever lengths are in it.
        while let Some((end, _)) = open.pop_if(|(end, _)| *end <= at) {
            at = end;
        }
        size.add(1, at.min(file.len()))?;
        if open.is_empty() {
            size = Size { start: at, tokens: 0 };
        }
        if let Some((_, STRUCT)) = open.last() {
            // The name of the field.
            var_uint(file, &mut at);
        }
        let Some(&descriptor) = file.get(at) else { return Ok(false) };
        at += 1;
        let (kind, length) = match (descriptor >> 4, descriptor & 0xf) {
            // The version marker; then booleans and nulls.
            (ANNOTATED, 0) => (0, 3),
            (1, _) | (_, 0xf) => (0, 0),
            (kind, 0xe) | (kind @ STRUCT, 1) => (kind, var_uint(file, &mut at)),
            (kind, length) => (kind, usize::from(length)),
        };
        let end = at.saturating_add(length).min(open.last().map_or(usize::MAX, |(end, _)| *end));
        match kind {
            // Integers, floats, decimals and timestamps.
            2..=6 if length > MAX_NUMBER_BYTES => return Err(LONG_NUMBER),
            0xb..=ANNOTATED => open.push((end, kind)),
            _ => at = end,
        }
        if kind == ANNOTATED {
            let annotations = var_uint(file, &mut at);
            at = annotations.saturating_add(at);
            size.add(annotations, 0)?;
        }
    }
    Ok(true)
}

fn var_uint(file: &[u8], at: &mut usize) -> usize {
    let mut number = 0_usize;
    while let Some(byte) = file.get(*at) {
        *at += 1;
        number = number.saturating_mul(128).saturating_add(usize::from(byte & 0x7f));
        if byte & 0x80 != 0 {
            break;
        }
    }
    number
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_too_deep(file: &[u8]) -> bool {
        check(file).is_err_and(|why| why.to_string().contains("nested more than"))
    }

    #[test]
    fn only_brackets_that_nest_count() {
        let flat = "{a:\"\\\"[\", '(':'''it's [''', b:{{//+//8==}} /* [ */ } // [\n".repeat(500);
        assert_eq!(check(format!("{flat}{}", "[".repeat(MAX_DEPTH)).as_bytes()), Ok(()));
        assert!(is_too_deep(format!("{flat}{}", "[".repeat(MAX_DEPTH + 1)).as_bytes()));
    }

    #[test]
    fn a_comment_ends_with_either_end_of_a_line() {
        for end in ["\n", "\r"] {
            assert!(is_too_deep(format!("// a{end}{}", "[".repeat(MAX_DEPTH + 1)).as_bytes()));
        }
    }

    #[test]
    fn what_looks_like_a_comment_and_is_an_operator_hides_no_brackets() {
        let deep = "[".repeat(MAX_DEPTH + 1);
        for file in [format!("(/* {deep}"), format!("(+/* {deep} */)"), format!("(+// {deep}\n)")] {
            assert!(check(file.as_bytes()).unwrap_err().to_string().contains("a comment"), "{file}");
        }
        assert_eq!(check(b"(a + /* b *//* c */ d/ e) // f"), Ok(()));
    }

    #[test]
    fn text_that_is_not_utf8_does_not_reach_the_parser() {
        assert!(check(b"{'\xff':1}").unwrap_err().to_string().contains("not Ion"));
        assert_eq!(check(&[0xe0, 1, 0, 0xea, 0x21, 0xff]), Ok(()));
    }

    #[test]
    fn numbers_at_which_the_parser_panics_do_not_reach_it() {
        let huge = "9".repeat(SYMBOL_DIGITS + 1);
        for file in [&format!("${huge}"), &format!("($1${huge})"), r#""\udc00""#, r"'\U00110000'"] {
            assert!(check(file.as_bytes()).unwrap_err().to_string().contains("not Ion"), "{file}");
        }
        let good = format!(r#"{{a${huge}:"${huge} \ud83d\ude00 \U0001f600 \\udc00", $4:1}}"#);
        assert_eq!(check(good.as_bytes()), Ok(()));
        ion_rs::Element::read_one(good).unwrap();
    }

    #[test]
    fn oversized_blocks_and_numbers_do_not_reach_the_parser() {
        let exceeds = |file: &[u8], what: &str| {
            assert!(check(file).is_err_and(|why| why.to_string().contains(what)), "{what}");
        };
        let digits = "7".repeat(MAX_DIGITS);
        assert_eq!(check(format!("{{a:{digits},b:\"7{digits}\",c:{{{{7{digits}}}}}}}").as_bytes()), Ok(()));
        for number in ["7", "-0x", "0.7"] {
            exceeds(format!("[{number}{digits}]").as_bytes(), "digits in a number");
        }
        exceeds(&[0xe0, 1, 0, 0xea, 0x2e, 0x7f, 0xff], "digits in a number");
        let half = "0 ".repeat(MAX_TOKENS / 2);
        assert_eq!(check(format!("({half})({half})").as_bytes()), Ok(()));
        exceeds(format!("({half}{half})").as_bytes(), "values in a block");
        let list = [&[0xe0, 1, 0, 0xea, 0xbe, 0x7f, 0x7f, 0xff][..], &vec![0x20; MAX_TOKENS + 1]].concat();
        exceeds(&list, "values in a block");
        let blob = [&[0xe0, 1, 0, 0xea, 0xae, 0x10, 0, 0, 0x80][..], &vec![0; MAX_BYTES]].concat();
        exceeds(&blob, "bytes in a block");
    }

    #[test]
    fn binary_containers_are_followed() {
        let nested = |depth| {
            let wrap = |inner: Vec<u8>, _| {
                let length = [(inner.len() + 1) / 128, 0x80 + (inner.len() + 1) % 128]
                    .map(|part| u8::try_from(part).unwrap());
                [&[0xde], &length[..], &[0x84], &inner].concat()
            };
            // Before it, many times `name::[true]`.
            [
                vec![0xe0, 1, 0, 0xea],
                [0xe4, 0x81, 0x84, 0xb1, 0x11].repeat(500),
                (0..depth).fold(vec![0x20], wrap),
            ]
            .concat()
        };
        assert!(ion_rs::Element::iter(&nested(MAX_DEPTH)[..]).unwrap().all(|value| value.is_ok()));
        assert!(!is_too_deep(&nested(MAX_DEPTH)) && is_too_deep(&nested(MAX_DEPTH + 1)));
        // A list of three bytes, with a string in it that says it has 16,383.
        let overlong = [0xe0, 1, 0, 0xea, 0xb3, 0x8e, 0x7f, 0xff];
        assert!(is_too_deep(&[&overlong[..], &nested(MAX_DEPTH + 1)].concat()));
    }
}
