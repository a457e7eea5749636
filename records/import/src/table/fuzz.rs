//! CSV and JSON lines. The first byte of an input says how the rest is read.
#![expect(clippy::unwrap_used, reason = "a panic is a finding")]

use std::{io::Read as _, os::unix::fs::FileExt as _};

use serde::de::IgnoredAny;
use serde_json::{Map, Value};

use super::{
    csv::Layout,
    escapes::Escapes,
    input::{Input, Row},
    jsonl::{self, Wrapper},
    records::{Dialect, Quotes},
};

const MAX_VALUE: usize = 1 << 20;

fn dialects() -> [Dialect; 6] {
    let with = |delimiter| Dialect { delimiter: Some(delimiter), ..Dialect::default() };
    [
        Dialect::default(),
        Dialect { quotes: Quotes::Backslash, null: Some("NULL".to_owned()), ..with(b';') },
        Dialect { quotes: Quotes::None, trim: true, skip_lines: 1, ..with(b'|') },
        Dialect { columns: vec!["id".to_owned(), "a".to_owned()], ..Dialect::default() },
        Dialect { escapes: Some(Escapes::Postgres), ..with(b'\t') },
        Dialect { escapes: Some(Escapes::Mysql), ..with(b',') },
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
        "\x04id\ta\n1\tx\\n\\101\n2\t\\N\n\\.\n",
        "\x05id,a\r\n1,\"x,\\\"\\0\"\r\n",
        "\x07{\"n\":1,\"a\":{\"b\":[{\"id\":1},{\"id\":\"\\u0032\"}]}}",
        "\x06{\"id\":1,\"a\":{\"b\":\"}\\\"\"}}\n[{\"id\":\"2\"},{\"id\":3}]",
    ];
    let (file, key) = (tempfile::NamedTempFile::new().unwrap(), ["id".to_owned()]);
    (seeds.map(Vec::from).into(), move |input: &[u8]| {
        let Some((how, bytes)) = input.split_first() else { return false };
        file.as_file().write_all_at(bytes, 0).unwrap();
        file.as_file().set_len(bytes.len() as u64).unwrap();
        let Ok(input) = Input::open(file.path(), None, MAX_VALUE) else { return false };
        let mut rows = Vec::new();
        let mut keep = |row| {
            rows.push(row);
            Ok(())
        };
        let how = usize::from(*how) % (dialects.len() + 2);
        let dialect = dialects.get(how);
        let read = match dialect {
            Some(dialect) => Layout::find(&input, dialect, &key).and_then(|layout| {
                layout.check_header(&input, &|_| ())?;
                layout.read(&input, &mut keep)
            }),
            None => {
                let wrapper = Wrapper((how > dialects.len()).then(|| "a.b".to_owned()));
                jsonl::read(&input, &wrapper.or_detected(&input, &key, &|_| ()), &key, &mut keep)
            }
        };
        let mut text = String::new();
        // A decoded escape is not in the text.
        if input.reader().read_to_string(&mut text).is_ok() && dialect.is_none_or(|d| d.escapes.is_none()) {
            check(&text, &rows, dialect.is_some());
        }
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
        // This parser rejects some valid JSON, such as half a surrogate pair.
        let Ok(object) = serde_json::from_slice::<Map<String, Value>>(&row.value) else {
            assert!(!is_csv);
            serde_json::from_slice::<IgnoredAny>(&row.value).unwrap();
            continue;
        };
        let written = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
        if is_csv {
            assert!(object.values().filter_map(Value::as_str).all(|cell| cells.contains(&unquoted(cell))));
            let is_key = |(name, cell): (&String, &Value)| {
                name.eq_ignore_ascii_case("id") && cell.as_str().unwrap_or_default().trim() == row.key[0]
            };
            assert!(object.iter().any(is_key));
        } else {
            // It also rounds integers of more than 64 bits.
            assert!(object["id"].is_f64() || row.key == [written(&object["id"])]);
            rest = rest
                .split_once(str::from_utf8(&row.value).unwrap())
                .expect("an object is kept byte for byte")
                .1;
        }
    }
}
