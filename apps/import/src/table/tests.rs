//! Tables as people save them are read alike, and what is ambiguous is refused with its line.

use super::*;

/// How a test reads its file. Without a dialect, it is JSON Lines.
struct Case {
    dialect: Option<Dialect>,
    key: &'static [&'static str],
    encoding: Option<&'static Encoding>,
}

fn jsonl() -> Case {
    Case { dialect: None, key: &["id"], encoding: None }
}

fn csv() -> Case {
    csv_with(Dialect::default())
}

fn csv_with(dialect: Dialect) -> Case {
    Case { dialect: Some(dialect), ..jsonl() }
}

/// `key=value` for each row, or the message of the error.
fn read(case: &Case, content: &[u8]) -> String {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, content).unwrap();
    let key = case.key.iter().map(ToString::to_string).collect();
    let options =
        Options { file: file.path().to_owned(), key, write: WriteMode::Insert, encoding: case.encoding };
    let table = match &case.dialect {
        Some(dialect) => Table::csv(&options, dialect, "", &|_| ()),
        None => Table::jsonl(&options, "", &|_| ()),
    };
    let mut rows = Vec::new();
    let mut keep = |_, key, row: Row| {
        rows.push(format!("{key}={}", String::from_utf8(row.value).unwrap()));
        Ok(())
    };
    let read = table.and_then(|table| table.format.read(&table.input, &mut keep));
    read.map_or_else(|error| error.to_string(), |()| rows.join(" "))
}

#[test]
fn one_table_is_the_same_however_it_was_saved() {
    let expected = r#"01={"id":"01","who":"é, \"x\""} 2={"id":"2","who":""}"#;
    for (case, text) in [
        (csv(), "id,who\n01,CELL\n2,\n"),
        (csv(), "\u{feff}\"id\";\"who\"\r\n\"01\";CELL\r\n\"2\";\"\""),
        (csv(), "who\tid\rCELL\t01\r\t2\r"),
        (csv(), "sep=,\nAudit of March,,,\n\nid,who,,\n01,CELL ,,\n,,,\nid,who,,\n2,"),
        (Case { key: &["ID"], ..csv() }, "id|who\n--|---\n01|CELL\n2|\n\n(2 rows affected)\n"),
        (
            csv_with(Dialect { columns: vec!["id".into(), "who".into()], ..Dialect::default() }),
            "01;CELL\n2;\n",
        ),
        (
            csv_with(Dialect { quotes: Quotes::Backslash, ..Dialect::default() }),
            "id,who\n01,\"é, \\\"x\\\"\"\n2,\n",
        ),
        (
            csv_with(Dialect { quotes: Quotes::None, trim: true, ..Dialect::default() }),
            " id | who\n----+----\n 01 | é, \"x\"\n  2 | \n(2 rows)\n",
        ),
    ] {
        let text = text.replace("CELL", r#""é, ""x""""#);
        assert_eq!(read(&case, text.as_bytes()), expected, "{text}");
        let wide: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
        assert_eq!(read(&case, &wide), expected, "UTF-16 of {text}");
    }
    let case = Case { encoding: Some(encoding_rs::WINDOWS_1252), ..csv() };
    assert_eq!(read(&case, b"id,who\n01,\"\xe9, \"\"x\"\"\"\n2,\n"), expected);
}

#[test]
fn keys_and_values_lose_nothing() {
    for (case, text, expected) in [
        (
            csv_with(Dialect { null: Some(String::new()), ..Dialect::default() }),
            "id,a,b\n1,,\"\"\n",
            r#"1={"a":null,"b":"","id":"1"}"#,
        ),
        (
            Case { key: &["a", "b"], ..csv() },
            "a,b\nx/y,z\nx,y/z\n",
            r#"x%2Fy/z={"a":"x/y","b":"z"} x/y%2Fz={"a":"x","b":"y/z"}"#,
        ),
        (
            Case { key: &[], ..csv_with(Dialect { skip_lines: 1, ..Dialect::default() }) },
            "Title\n,a,b\n0,\"x\ny\", z\n",
            r#"000000000001={"a":"x\ny","b":" z","column 1":"0"}"#,
        ),
        (Case { key: &[], ..csv() }, "a\nx;y\n", r#"000000000001={"a":"x;y"}"#),
        (Case { key: &[], ..csv() }, ",a\n0,x\n", r#"000000000001={"a":"x","column 1":"0"}"#),
        (
            jsonl(),
            "{\"id\":1,\"n\":0.10000000000000000001}\r\n\n",
            r#"1={"id":1,"n":0.10000000000000000001}"#,
        ),
        (
            Case { key: &["a.b"], ..jsonl() },
            r#"[{"a":{"b":"}\""}}, {"a.b":2}]"#,
            r#"}"={"a":{"b":"}\""}} 2={"a.b":2}"#,
        ),
    ] {
        assert_eq!(read(&case, text.as_bytes()), expected);
    }
}

#[test]
fn a_fault_is_named_with_its_line() {
    for (case, text, expected) in [
        (csv(), &b"id,a\r\n1,\"x\r\ny\"\r\n\r\n2,\"open\r\n3,z\r\n"[..], "line 5: the quotes of cell 2"),
        (csv(), b"id,a\n1,\"open\n2,\"z\"\n", "line 2: the quotes of cell 2"),
        (csv(), b"id,a\n1,x,y\n", "line 2: the row has 3 cells"),
        (csv(), b"id,a\n1\n", "line 2: the row has 1 cell"),
        (csv(), b"id,a\n1,x\n1,y\n", "line 3: the key 1 is also that of line 2"),
        (csv(), b"id,a\n,x\n", "line 2: the key is empty"),
        (csv(), b"id,a\n_import/x,x\n", "line 2: the key begins with _import/"),
        (csv(), b"id,a\n1,\xe9\n", "line 2: this is not text in UTF-8"),
        (csv(), b"id,a,a\n", "two columns named a"),
        (csv(), b"a;b\n1;2\n", "seem to be: a, b"),
        (csv(), b"event,column\n1,name\n2,id\n3,age\n", "seem to be: event, column"),
        (csv(), b"", "is empty"),
        (jsonl(), b"\x1f\x8b\x08", "is compressed"),
        (jsonl(), b"{\"id\":1}\n{\"id\":2\n{\"id\":3}\n", "line 2: the object is not JSON"),
        (jsonl(), b"{\"id\":1}\n7\n", "line 2: this is not a JSON object"),
        (jsonl(), b"[{\"id\":1},", "ends within an array"),
        (jsonl(), b"{\"id\":1.5}", "id is 1.5"),
        (jsonl(), b"{\"a\":1}", "no field id; it has: a"),
    ] {
        let said = read(&case, text);
        assert!(said.contains(expected), "{expected}: {said}");
    }
}
