//! Tables as people save them are read alike, and what is ambiguous is refused with its line.

use std::io::Write as _;
use std::sync::Mutex;

use super::*;

const MAX_VALUE: usize = 2_000;

/// How a test reads its file. Without a dialect, it is JSON Lines.
struct Case {
    dialect: Option<Dialect>,
    key: &'static [&'static str],
    encoding: Option<&'static Encoding>,
    pad: Option<usize>,
    wrapper: Option<&'static str>,
}

fn jsonl() -> Case {
    Case { dialect: None, key: &["id"], encoding: None, pad: None, wrapper: None }
}

fn csv() -> Case {
    csv_with(Dialect::default())
}

fn csv_with(dialect: Dialect) -> Case {
    Case { dialect: Some(dialect), ..jsonl() }
}

fn columns(names: &str) -> Dialect {
    Dialect { columns: names.split(',').map(str::to_owned).collect(), ..Dialect::default() }
}

/// `key=value` for each row, or the message and the hint of the error.
fn read(case: &Case, content: &[u8]) -> String {
    read_with_warnings(case, content).0
}

fn read_with_warnings(case: &Case, content: &[u8]) -> (String, String) {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, content).unwrap();
    read_file(case, file.path().to_owned())
}

fn read_file(case: &Case, file: PathBuf) -> (String, String) {
    let key = case.key.iter().map(ToString::to_string).collect();
    let options = Options { file, key, pad: case.pad, write: WriteMode::Insert, encoding: case.encoding };
    let (target, warnings) = (Target { prefix: "", max_value: MAX_VALUE }, Mutex::new(String::new()));
    let observer = |event: Event<'_>| {
        if let Event::Warning(warning) = event {
            warnings.lock().unwrap().push_str(warning);
        }
    };
    let table = match &case.dialect {
        Some(dialect) => Table::csv(&options, dialect, target, &observer),
        None => Table::jsonl(&options, &Wrapper(case.wrapper.map(str::to_owned)), target, &observer),
    };
    let mut rows = Vec::new();
    let mut keep = |unit: Unit| {
        if let [Entry::Put { key, value, .. }] = unit.entries.as_slice() {
            rows.push(format!("{}={}", str::from_utf8(key).unwrap(), str::from_utf8(value).unwrap()));
        }
        Ok(())
    };
    let result = match table.and_then(|table| table.reader.read(1, &mut keep)) {
        Ok(()) => rows.join(" "),
        Err(Error::Source { message, hint, .. }) => format!("{message}; {}", hint.unwrap_or_default()),
        Err(error) => error.to_string(),
    };
    (result, warnings.into_inner().unwrap())
}

fn gzip(content: &[u8]) -> Vec<u8> {
    let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    encoder.write_all(content).unwrap();
    encoder.finish().unwrap()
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
        let marked = format!("\u{feff}{}", text.trim_start_matches('\u{feff}'));
        let wide: Vec<u8> = marked.encode_utf16().flat_map(u16::to_le_bytes).collect();
        assert_eq!(read(&case, &wide), expected, "UTF-16 of {text}");
        let members = [gzip(&wide[..9]), gzip(&wide[9..])].concat();
        assert_eq!(read(&case, &members), expected, "gzip of {text}");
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
            Case { key: &[], ..csv_with(Dialect { skip_lines: 1, ..with_header() }) },
            "Title\n,a,b\n0,\"x\ny\", z\n",
            r#"000000000001={"a":"x\ny","b":" z","column 1":"0"}"#,
        ),
        (Case { key: &[], ..csv_with(with_header()) }, "a\nx;y\n", r#"000000000001={"a":"x;y"}"#),
        (
            Case { key: &[], ..csv_with(with_header()) },
            ",a\n0,x\n",
            r#"000000000001={"a":"x","column 1":"0"}"#,
        ),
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
        (csv(), b"i\0d\0\n\0", "UTF-16 without a byte order mark"),
        (csv(), b"id,a,a\n", "two columns named a"),
        (csv(), b"a;b\n1;2\n", "seem to be: a, b"),
        (csv(), b"event,column\n1,name\n2,id\n3,age\n", "seem to be: event, column"),
        (csv(), b"", "is empty"),
        (jsonl(), b"\x28\xb5\x2f\xfd", "is compressed"),
        (jsonl(), gzip(b"{\"id\":1}\n").split_last().unwrap().1, "cut off"),
        (csv_with(columns("id,net,tax")), b"1\t10,50\t7,25\n2\t3,00\t1,10\n", "at its commas or at its tabs"),
        (
            Case { key: &[], ..csv() },
            b"1,ann,2024-01-02\n2,bob,2024-01-03\n",
            "line 1: the header looks like a row",
        ),
        (csv(), b"7,id,x\n8,name,y\n", "line 1: the header looks like a row"),
        (escaped(Escapes::Mysql), b"1,x\n2,\"y\n", "line 2: cell 2 has a quote that is not closed"),
        (Case { pad: Some(2), ..csv() }, b"id\n99\n100\n", "line 3: the number 100 has more digits"),
        (csv(), format!("id,a\n1,x\n2,{}", "x".repeat(MAX_VALUE)).as_bytes(), "line 3: the row is larger"),
        (
            jsonl(),
            format!("{{\"id\":1}}\n{{\"id\":{}}}", "7".repeat(MAX_VALUE)).as_bytes(),
            "line 2: the object is larger",
        ),
        (jsonl(), br#"{"value":[{"id":1}]}"#, "give --rows value"),
        (jsonl(), br#"{"Records":[{"id":1},"#, "ends within an array"),
        (jsonl(), b"{\"Records\":[{\"id\":1}]}\n{\"id\":2}", "line 2: the object has no array Records"),
        (jsonl(), br#"{"id":"\ud83d"}"#, "a string of whole characters"),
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

fn with_header() -> Dialect {
    Dialect { has_header: true, ..Dialect::default() }
}

fn escaped(escapes: Escapes) -> Case {
    csv_with(Dialect { escapes: Some(escapes), ..columns("id,a") })
}

#[test]
fn ordinary_files_are_read_without_a_warning() {
    let deep = format!(r#"{{"a":{}{},"id":1}}"#, "[".repeat(300), "]".repeat(300));
    let javascript = r#"{"cut":"\ud83d","\udc00":1e+400,"id":1,"\u0069d":123456789012345678901234567890}"#;
    let many = format!(r#"{{"Records":[{}{{"id":1}}]}}"#, " ".repeat(MAX_VALUE));
    for (case, text, expected) in [
        (
            csv_with(columns("id,a")),
            "1;Lee, Ann\n2;Bob\n",
            r#"1={"a":"Lee, Ann","id":"1"} 2={"a":"Bob","id":"2"}"#,
        ),
        (csv_with(columns("id,a")), "1,a;b;c\n", r#"1={"a":"a;b;c","id":"1"}"#),
        (csv(), "id,a\n1,C:\\Users\\nina\n", r#"1={"a":"C:\\Users\\nina","id":"1"}"#),
        (Case { key: &[], ..csv() }, "n,a\n7,x\n", r#"000000000001={"a":"x","n":"7"}"#),
        (
            csv_with(Dialect { has_header: true, ..Dialect::default() }),
            "id,5\nx,6\n",
            r#"x={"5":"6","id":"x"}"#,
        ),
        (escaped(Escapes::None), "1\tx\\ny\n", r#"1={"a":"x\\ny","id":"1"}"#),
        (
            escaped(Escapes::Postgres),
            "1\t\"C\\\\n\\n\\t\\101\\x42\\v\n2\t\\N\n3\t\\\\N\n\\.\n",
            r#"1={"a":"\"C\\n\n\tAB\u000b","id":"1"} 2={"a":null,"id":"2"} 3={"a":"\\N","id":"3"}"#,
        ),
        (
            escaped(Escapes::Mysql),
            "1\t\"a\\\tb\\\nc\\0\n2\tx\r\n",
            r#"1={"a":"\"a\tb\nc\u0000","id":"1"} 2={"a":"x\r","id":"2"}"#,
        ),
        (
            escaped(Escapes::Mysql),
            "1,\"a,\\\"\\0\"\r\n2,\\N\r\n",
            r#"1={"a":"a,\"\u0000","id":"1"} 2={"a":null,"id":"2"}"#,
        ),
        (
            Case { key: &["a", "b"], pad: Some(3), ..csv() },
            "a,b\nx,9\nx,10\n",
            r#"x/009={"a":"x","b":"9"} x/010={"a":"x","b":"10"}"#,
        ),
        (jsonl(), javascript, &format!("123456789012345678901234567890={javascript}")),
        (jsonl(), &deep, &format!("1={deep}")),
        (
            jsonl(),
            "{ \"Records\": [ {\"id\":1}, {\"id\":2} ] }\n{\"Records\":[]}",
            r#"1={"id":1} 2={"id":2}"#,
        ),
        (jsonl(), &many, r#"1={"id":1}"#),
        (jsonl(), r#"{"Records":[{"id":1}],"id":2}"#, r#"2={"Records":[{"id":1}],"id":2}"#),
        (
            Case { wrapper: Some("hits.hits"), ..jsonl() },
            r#"{"took":3,"a":["}"],"hits":{"max":null,"hits":[{"id":1}]},"b":true}"#,
            r#"1={"id":1}"#,
        ),
    ] {
        assert_eq!(
            read_with_warnings(&case, text.as_bytes()),
            (expected.to_owned(), String::new()),
            "{text}"
        );
    }
}

#[test]
fn a_doubtful_reading_is_refused() {
    let quoted = Dialect { quotes: Quotes::Backslash, ..columns("id,a") };
    for (case, text, words) in [
        (csv_with(columns("id,a")), "1\tCORP\\\\ann\n", "--escapes postgres"),
        (csv_with(columns("id,a")), "1\t\\N\n", "\\N may be an escape"),
        (csv_with(quoted), "1,\"\\\"\"\n2,\"a\\0b\"\n", "line 2"),
        (csv_with(columns("id,a")), "ID,Name\n1,x\n", "looks like a header"),
        (Case { key: &[], ..csv() }, "ann,login\nbob,logout\n", "nothing shows that this is the header"),
        (csv(), "id,2019,2020\nx,1,2\n", "the header looks like a row"),
    ] {
        let result = read(&case, text.as_bytes());
        assert!(result.contains(words) && !result.contains("={"), "{text}: {result}");
    }
    let confirmed = csv_with(Dialect { has_no_header: true, ..columns("id,a") });
    assert_eq!(read(&confirmed, b"ID,Name\n1,x\n").matches("={").count(), 2);
}

#[test]
fn an_unexpected_reading_is_never_silent() {
    for (case, text, rows, warning) in [
        (csv(), "id\n9\n10\n", 2, "give --pad 12"),
        (jsonl(), "{\"id\":1}\n{\"id\":2}\n{\"id\":1}\n", 2, "skipping 1 row identical to an earlier row"),
        (Case { key: &[], ..jsonl() }, r#"{"Records":[{"a":1},{"a":2}]}"#, 1, "--rows Records"),
    ] {
        let (result, warnings) = read_with_warnings(&case, text.as_bytes());
        assert!(
            result.matches("={").count() == rows && warnings.contains(warning),
            "{text}: {result} {warnings}"
        );
    }
}

#[test]
fn an_endless_line_is_refused_without_reading_on() {
    let skipping = Dialect { skip_lines: 1, ..Dialect::default() };
    for (case, start, byte) in [
        (jsonl(), "", b'x'),
        (jsonl(), "", b' '),
        (jsonl(), "{\"id\":", b'7'),
        (csv(), "id,a\n1,", b','),
        (csv_with(skipping), "", b'x'),
        (
            csv_with(Dialect { delimiter: Some(b','), escapes: Some(Escapes::Mysql), ..columns("id,a") }),
            "",
            b'x',
        ),
    ] {
        let (reader, mut writer) = std::io::pipe().unwrap();
        let writing = std::thread::spawn(move || {
            writer.write_all(start.as_bytes()).unwrap();
            (0..100).any(|_| writer.write_all(&[byte; 1 << 16]).is_err())
        });
        let (said, _) =
            read_file(&case, format!("/dev/fd/{}", std::os::fd::AsRawFd::as_raw_fd(&reader)).into());
        drop(reader);
        assert!(writing.join().unwrap() && said.contains(", line "), "{said}");
    }
}
