//! The backslash escapes of PostgreSQL's `COPY` in text format and of MySQL's `INTO OUTFILE`. Pure.

/// What a backslash in a cell means.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Escapes {
    /// It is an ordinary character.
    None,
    /// It begins an escape of `COPY` in text format.
    Postgres,
    /// It begins an escape of `SELECT … INTO OUTFILE`.
    Mysql,
}

/// Both databases write a null as this.
pub(super) const NULL: &[u8] = b"\\N";

impl Escapes {
    /// The text of a cell. `None` if it ends within an escape.
    pub(super) fn decode(self, mut raw: &[u8]) -> Option<Vec<u8>> {
        let mut text = Vec::with_capacity(raw.len());
        while let Some((&first, rest)) = raw.split_first() {
            let byte;
            (byte, raw) = if first == b'\\' { self.escape(rest)? } else { (first, rest) };
            text.push(byte);
        }
        Some(text)
    }

    /// The byte that the text after a backslash stands for, and what follows the escape.
    fn escape(self, text: &[u8]) -> Option<(u8, &[u8])> {
        let (&letter, rest) = text.split_first()?;
        let byte = match (self, letter) {
            (_, b'b') => 0x08,
            (_, b'n') => b'\n',
            (_, b'r') => b'\r',
            (_, b't') => b'\t',
            (Self::Mysql, b'0') => 0,
            (Self::Mysql, b'Z') => 0x1a,
            (Self::Postgres, b'f') => 0x0c,
            (Self::Postgres, b'v') => 0x0b,
            (Self::Postgres, b'0'..=b'7') => return number(text, 8, 3),
            (Self::Postgres, b'x') => return number(rest, 16, 2).or(Some((letter, rest))),
            _ => letter,
        };
        Some((byte, rest))
    }
}

fn number(text: &[u8], radix: u32, most: usize) -> Option<(u8, &[u8])> {
    let length = text.iter().take(most).take_while(|byte| char::from(**byte).is_digit(radix)).count();
    let (digits, rest) = text.split_at(length);
    Some((u8::from_str_radix(str::from_utf8(digits).ok()?, radix).ok()?, rest))
}

/// Whether the backslashes of a file that is read without escapes look like escapes.
#[derive(Default)]
pub(super) struct Evidence {
    /// The first sequence that one of the databases would write, with its line.
    first: Option<(usize, String)>,
    /// Whether the file has something that neither would write, such as `C:\Users`.
    is_refuted: bool,
}

impl Evidence {
    /// Looks at a cell as it stands in the file. `understood` are the characters whose escapes the reader resolves.
    pub(super) fn observe(&mut self, line: usize, raw: &[u8], understood: &[u8]) {
        if self.is_refuted || !raw.contains(&b'\\') {
            return;
        }
        let mut bytes = raw.iter();
        while bytes.any(|byte| *byte == b'\\') {
            let escape = match bytes.next() {
                Some(letter) if understood.contains(letter) => continue,
                Some(b'N') if raw == NULL => "\\N".to_owned(),
                Some(letter) if b"\\bfnrtv0Z\"\t\n,;|".contains(letter) => {
                    format!("\\{}", char::from(*letter))
                }
                // It may have escaped the delimiter or a line break.
                None => "\\".to_owned(),
                Some(_) => return self.is_refuted = true,
            };
            self.first.get_or_insert((line, escape));
        }
    }

    /// The first sequence that looks like an escape, with its line, unless something else in the file shows that it is none.
    pub(super) fn escape(&self) -> Option<&(usize, String)> {
        self.first.as_ref().filter(|_| !self.is_refuted)
    }
}
