//! The forms in which records arrive, and damaged input.

use std::io::Write as _;

use flate2::Compression;
use flate2::write::DeflateEncoder;
use quorate_osv::{Report, Selection};
use rawzip::{CompressionMethod, ZipArchiveWriter};
use serde_json::{Value, json};

use crate::support::{Fixture, npm, with};

fn records() -> [Value; 3] {
    ["MAL-1", "MAL-2", "MAL-3"].map(|id| npm(id, 1, "introduced=0"))
}

fn ids(report: &Report) -> String {
    report.changes.iter().map(|(id, _)| id.as_str()).collect::<Vec<_>>().join(" ")
}

fn zip(files: &[(&str, &str)], level: Compression) -> Vec<u8> {
    let mut bytes = Vec::new();
    let mut archive = ZipArchiveWriter::new(&mut bytes);
    for (name, text) in files {
        let (mut entry, config) =
            archive.new_file(*name).compression_method(CompressionMethod::DEFLATE).start().unwrap();
        let mut writer = config.wrap(DeflateEncoder::new(&mut entry, level));
        writer.write_all(text.as_bytes()).unwrap();
        let (encoder, descriptor) = writer.finish().unwrap();
        encoder.finish().unwrap();
        entry.finish(descriptor).unwrap();
    }
    archive.finish().unwrap();
    bytes
}

async fn dry_run() -> Fixture {
    let mut it = Fixture::new().await;
    it.options.dry_run = true;
    it
}

#[tokio::test]
async fn every_form_of_input_gives_the_same_records() {
    let it = dry_run().await;
    let [a, b, c] = records().map(|record| record.to_string());
    let pretty = format!("\u{feff}{:#}", json!(records())).replace('\n', "\r\n");
    let archive = zip(
        &[("b.json", &b), ("README.md", "x"), ("__MACOSX/._b.json", "x"), ("x/c.JSON", &c)],
        Compression::fast(),
    );
    it.write("tree/npm/a.json", &a);
    it.write("tree/more.zip", archive);
    it.write("tree/.git/x.json", "x");
    let tree = it.directory.path().join("tree");
    std::os::unix::fs::symlink(&tree, tree.join("loop")).unwrap();
    for path in [
        tree,
        it.write("lines", format!("{a}\n\n{b}\r\n{c}")),
        it.write("pretty", &pretty),
        it.write("little", pretty.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<_>>()),
        it.write("big", pretty.encode_utf16().flat_map(u16::to_be_bytes).collect::<Vec<_>>()),
        it.write("response", json!({"vulns": records()}).to_string()),
    ] {
        let report = it.import_path(path.clone(), &Selection::default()).await;
        assert_eq!((ids(&report).as_str(), report.problems.first), ("MAL-1 MAL-2 MAL-3", vec![]), "{path:?}");
    }
}

#[tokio::test]
async fn a_bad_record_is_reported_and_does_not_stop_the_rest() {
    let it = dry_run().await;
    let [a, b, c] = records().map(|record| record.to_string());
    let between = |bad: &str| format!("{a}\n{bad}\n{c}\n").into_bytes();
    let pretty = format!("{:#}", json!(records()));
    let whole = zip(&[("a.json", &a), ("b.json", &b), ("c.json", &c)], Compression::none());
    let mut flipped = whole.clone();
    flipped[whole.windows(5).position(|bytes| bytes == b"MAL-2").unwrap() + 4] = b'9';
    for (input, expected, problem) in [
        (between(r#"{"id": "MAL-2", "affected": ["#), "MAL-1 MAL-3", "feed, line 2: this is not valid JSON"),
        (between(r#"{"id": "MAL-"#), "MAL-1 MAL-3", "feed, line 2: this is not valid JSON"),
        (between(r#"{"name": "a"}"#), "MAL-1 MAL-3", "no `id`"),
        (between("17"), "MAL-1 MAL-3", "not a JSON object"),
        (between(&format!(r#"{{"id": "{}"}}"#, "x".repeat(16 << 20))), "MAL-1 MAL-3", "larger than 16 MiB"),
        (between(&b.replace("2026-01-01T", "yesterday ")), "MAL-1 MAL-2 MAL-3", "`modified` is not a time"),
        (
            between(&with(npm("MAL-2", 1, "introduced=0"), "id", json!("MAL-2 $x")).to_string()),
            "MAL-1 MAL-2 $x MAL-3",
            "not imported",
        ),
        (pretty.replace("\"MAL-2\"", "MAL-2").into_bytes(), "MAL-1 MAL-3", "not valid JSON"),
        (format!("[{a},{b}").into_bytes(), "MAL-1 MAL-2", "ends inside an array"),
        (flipped, "MAL-1 MAL-3", "feed/b.json: cannot be read"),
        (whole[..whole.len() - 30].to_vec(), "", "damaged"),
        (zip(&[("a.yaml", "id: MAL-1")], Compression::fast()), "", "contains no file"),
        (b"<html>Not found</html>".to_vec(), "", "not valid JSON"),
        (a.encode_utf16().flat_map(u16::to_be_bytes).collect(), "", "UTF-16 without a byte order mark"),
        (Vec::new(), "", "empty"),
    ] {
        let report = it.import_path(it.write("feed", input), &Selection::default()).await;
        let problems: Vec<_> = report.problems.first.iter().map(ToString::to_string).collect();
        assert!(problems.len() == 1 && problems[0].contains(problem), "{problem}: {problems:?}");
        assert_eq!(ids(&report), expected, "{problem}");
    }
}
