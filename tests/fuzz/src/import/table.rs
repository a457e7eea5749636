//! CSV and JSON lines. The first byte of an input says how the rest is read.

#[path = "../../../../cli/src/commands/import/table/csv.rs"]
mod csv;
#[path = "../../../../cli/src/commands/import/table/input.rs"]
mod input;
#[path = "../../../../cli/src/commands/import/table/jsonl.rs"]
mod jsonl;
#[path = "../../../../cli/src/commands/import/table/records.rs"]
mod records;

use std::{io::Read as _, os::unix::fs::FileExt as _};

use clap::{Args as _, Command, FromArgMatches as _};
use serde_json::{Map, Value};

use self::{
    csv::{Dialect, Layout},
    input::{Input, Row},
};
use crate::target::Target;

const DIALECTS: [&str; 4] = [
    "csv",
    "csv --delimiter ; --quotes backslash --null NULL",
    "csv --delimiter | --quotes none --trim --skip-lines 1",
    "csv --delimiter , --columns id,a",
];

pub(crate) fn target() -> Target {
    let dialects = DIALECTS.map(|words| {
        Dialect::from_arg_matches(
            &Dialect::augment_args(Command::new("csv")).get_matches_from(words.split(' ')),
        )
        .unwrap()
    });
    let seeds = [
        "\0title\nid,a,\r\n1,\"x, \"\"y\"\"\n\" ,\n2,\n",
        "\x01id;a\n1;\"x\\\"\"\n2;NULL",
        "\x02title\n id | a\n----+--\n 1 | x\n(1 row)\n",
        "\x031,x\n2,\"y\"\n",
        "\x04{\"id\":1,\"a\":{\"b\":\"}\\\"\"}}\n[{\"id\":\"2\"},{\"id\":3}]",
    ];
    let (file, key) = (tempfile::NamedTempFile::new().unwrap(), ["id".to_owned()]);
    Target::new("table", seeds, move |input| {
        let Some((how, bytes)) = input.split_first() else { return false };
        file.as_file().write_all_at(bytes, 0).unwrap();
        file.as_file().set_len(bytes.len() as u64).unwrap();
        let Ok(input) = Input::open(file.path(), None) else { return false };
        let mut rows = Vec::new();
        let mut keep = |row| {
            rows.push(row);
            Ok(())
        };
        let dialect = dialects.get(usize::from(*how) % (DIALECTS.len() + 1));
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
