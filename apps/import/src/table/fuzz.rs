//! CSV and JSON lines. The first byte of an input says how the rest is read.
#![expect(clippy::unwrap_used, reason = "a panic is a finding")]

use std::{io::Read as _, os::unix::fs::FileExt as _};

use serde_json::{Map, Value};

use super::{
    csv::{Dialect, Layout},
    input::{Input, Row},
    jsonl,
    records::Quotes,
};

fn dialects() -> [Dialect; 4] {
    let with = |delimiter| Dialect { delimiter: Some(delimiter), ..Dialect::default() };
    [
        Dialect::default(),
        Dialect { quotes: Quotes::Backslash, null: Some("NULL".to_owned()), ..with(b';') },
        Dialect { quotes: Quotes::None, trim: true, skip_lines: 1, ..with(b'|') },
        Dialect { columns: vec!["id".to_owned(), "a".to_owned()], ..with(b',') },
    ]
}

/// Returns the seed inputs, and a function that reports whether an input is accepted and panics if an invariant is violated.
pub fn target() -> (Vec<Vec<u8>>, impl Fn(&[u8]) -> bool + Send + Sync) {
    let dialects = dialects();
    let seeds = [
        "\0title\nid,a,\r\n1,\"x, \"\"y\"\"\n\" ,\n2,\n",
        "\x01id;a\n1;\"x\\\"\"\n2;NULL",
        "\x02title\n id | a\n----+--\n 1 | x\n(1 row)\n",
        "\x031,x\n2,\"y\"\n",
        "\x04{\"id\":1,\"a\":{\"b\":\"}\\\"\"}}\n[{\"id\":\"2\"},{\"id\":3}]",
    ];
    let (file, key) = (tempfile::NamedTempFile::new().unwrap(), ["id".to_owned()]);
    (seeds.map(Vec::from).into(), move |input: &[u8]| {
        let Some((how, bytes)) = input.split_first() else { return false };
        file.as_file().write_all_at(bytes, 0).unwrap();
        file.as_file().set_len(bytes.len() as u64).unwrap();
        let Ok(input) = Input::open(file.path(), None) else { return false };
        let mut rows = Vec::new();
        let mut keep = |row| {
            rows.push(row);
            Ok(())
        };
        let dialect = dialects.get(usize::from(*how) % (dialects.len() + 1));
        let read = match dialect {
            Some(dialect) => {
                Layout::find(&input, dialect, &key).and_then(|layout| layout.read(&input, &mut keep))
            }
            None => jsonl::read(&input, &key, &mut keep),
        };
        let mut text = String::new();
        input.reader().unwrap().read_to_string(&mut text).unwrap();
        check(&text, &rows, dialect.is_some());
        read.is_ok()
    })
}

/// Rows are objects, in the order of their lines, and nothing in them is made up.
fn check(text: &str, rows: &[Row], is_csv: bool) {
    assert!(rows.is_sorted_by_key(|row| row.line));
    // How quotes are written depends on the dialect.
    let unquoted = |text: &str| text.replace(['"', '\\'], "");
    let (cells, mut rest) = (unquoted(text), text);
    for row in rows {
        let object: Map<String, Value> = serde_json::from_slice(&row.value).unwrap();
        let written = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
        if is_csv {
            assert!(object.values().filter_map(Value::as_str).all(|cell| cells.contains(&unquoted(cell))));
            let is_key = |(name, cell): (&String, &Value)| {
                name.eq_ignore_ascii_case("id") && cell.as_str().unwrap_or_default().trim() == row.key[0]
            };
            assert!(object.iter().any(is_key));
        } else {
            assert_eq!(row.key, [written(&object["id"])]);
            rest = rest
                .split_once(str::from_utf8(&row.value).unwrap())
                .expect("an object is kept byte for byte")
                .1;
        }
    }
}
