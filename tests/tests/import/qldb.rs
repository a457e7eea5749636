//! Journals of QLDB, generated with Amazon's libraries.

use std::fs;

use quorate_s3_server::{ACCESS_KEY, BUCKET, SECRET_KEY, Store};
use quorate_tests::{cluster::Cluster, house, python::Python, shell::Shell};
use serde_json::json;

use super::support::{counts, history, refused, run, shell, warned};

#[test]
fn journals_of_qldb_are_checked_and_imported() {
    // Only the examples of awscli are read, and ionhash needs this release of amazon.ion.
    let libraries =
        ["--no-deps", "--no-compile", "awscli==1.32.0", "amazon.ion==0.9.3", "ionhash==1.2.1", "six==1.17.0"];
    let Some(python) = Python::with(&libraries) else { return };
    let cluster = Cluster::start(1);
    let shell = shell(&cluster);
    let script = house::root().join("tests/qldb/exports.py");
    python.run(&[script.to_str().unwrap(), shell.dir().to_str().unwrap()]).unwrap();
    changed_journals_are_refused(&shell);
    incomplete_and_json_exports_are_not_silent(&shell);
    redacted_data_stays_out(&shell);
    dropped_tables_are_deleted(&shell);

    assert_eq!(counts(&shell, "quorate import qldb published --name real --allow-partial"), [0, 1]);
    assert_eq!(counts(&shell, "quorate import qldb published-binary --name real --allow-partial"), [1, 0]);
    assert!(history(&shell, "VehicleRegistration/JUJgkIcNbhS2goq8RqLuZ4")[0].contains("90.25"));

    let part = |blocks: &str| {
        format!(
            "mkdir -p {blocks} && cp text/*/*/*/*/*.{blocks}.ion {blocks} && quorate import qldb {blocks} --allow-partial"
        )
    };
    assert_eq!(counts(&shell, &format!("{} --values json", part("0-2"))), [0, 3]);
    refused(&shell, &part("5-6"), 1, "this source begins with block 5");
    refused(&shell, "quorate import qldb fork", 10, "not the one that was imported");
    assert_eq!(counts(&shell, &part("3-4")), [3, 1]);
    // It deletes a document that this import never saw.
    assert_eq!(counts(&shell, &format!("{} --name part --prefix part/", part("3-4"))), [0, 1]);

    let store = Store::start();
    let shell = shell.with("AWS_ENDPOINT_URL", &store.endpoint).with("AWS_ALLOW_HTTP", "true");
    let shell = shell.with("AWS_ACCESS_KEY_ID", ACCESS_KEY).with("AWS_SECRET_ACCESS_KEY", SECRET_KEY);
    let upload = format!("cp -r text binary '{}'", store.file("").display());
    let import = format!("quorate import qldb --digest 6:$(cat digest) --values json s3://{BUCKET}");
    assert_eq!(counts(&shell, &format!("{upload} && {import}/binary")), [4, 2]);
    assert_eq!(counts(&shell, &format!("{import} --name overlapping --dry-run")), [0, 6]);

    let car = concat!(
        r#"{"fine":90.250,"small":-0.005,"large":12e3,"big":123456789012345678901234567890123456789012,"ratio":1.5,"#,
        r#""since":"2017-08-21T","at":"2020-01-02T03:04:05.060+01:00","the note":"é \"\n\u000b\u001b","tags":["km",null,true,"CwwO"]}"#
    );
    assert_eq!(history(&shell, "Things/car"), [car, r#"{"fine":0}"#, r#"{"fine":7}"#]);
    assert_eq!(history(&shell, "Things/bob"), ["", "deleted"]);
    let deletion = run(&shell, "quorate get _import/qldb/Strand/deleted/000000000001");
    assert_eq!(
        deletion["attributes"][2],
        json!({"name": "qldb.time", "value": "2024-05-06T07:08:04.120+00:00"})
    );

    // What is stored as Ion has the hash of what was exported.
    run(&shell, "quorate import qldb binary --name ion --prefix ion/");
    let same = "import sys, ionhash; from amazon.ion.simpleion import loads; \
                one, other = (loads(text).ion_hash('sha256') for text in sys.argv[1:]); assert one == other, sys.argv";
    let exported = fs::read_to_string(shell.dir().join("car.ion")).unwrap();
    python.run(&["-c", same, &exported, &history(&shell, "ion/Things/car")[0]]).unwrap();
}

fn changed_journals_are_refused(shell: &Shell) {
    for (export, change, message) in [
        ("published", "sed -i s/90.25/90.250/ *.ion", "do not have the hash of the revision"),
        ("published", "sed -i s/05.344Z/05.345Z/ *.ion", "do not have the hash of the revision"),
        ("published", "sed -i s/data:/other:/ *.ion", "do not have the hash of the revision"),
        ("published", "sed -i s/WHERE/where/ *.ion", "transactionInfo is not among"),
        ("published", "sed -i s/transactionInfo/other/ *.ion", "transactionInfo is missing"),
        ("published", "sed -i s/7kew/7kex/ *.ion", "do not hash to its blockHash"),
        ("published", "truncate -s 900 *.ion", "not Ion"),
        ("published", "yes [ | head -n 100000 > *.ion", "nested more than"),
        ("published", "(yes [ | head -n 200; yes ] | head -n 200) > *.ion", "blockAddress is missing"),
        ("published", "truncate -s 0 *.ion", "the blocks that its name says"),
        ("text", "sed -i 's/,{hash:{{[^}]*}}}]/]/' */*/*/*/*0-2.ion", "revisions is not among"),
        ("binary", "rm */*/*/*/*5-6.ion", "Strand.5-6.ion, which is missing"),
        ("binary", "rm *.manifest */*/*/*/*3-4.ion", "blocks 3 to 4 are missing"),
        ("text", "cp ../fork/*/*/*/*/*0-2.ion */*/*/*/", "block 3 does not continue"),
        ("text", "cp -r ../fork .", "another block 2"),
    ] {
        let line = format!(
            "rm -rf changed && cp -r {export} changed && cd changed && {change} && quorate import qldb ."
        );
        refused(shell, &line, 10, message);
    }
    refused(shell, "quorate import qldb fork --digest 6:$(cat digest)", 10, "not the given one");
    assert_eq!(run(shell, "quorate scan")["items"], json!([]));
}

fn incomplete_and_json_exports_are_not_silent(shell: &Shell) {
    let early = "mkdir early && cp text/*/*/*/*/*0-2.ion early && echo '{keys:[\"Strand.0-2.ion\"]}' > early/A.Strand.completed.manifest";
    let unlisted =
        format!("{early} && cp text/*/*/*/*/*3-4.ion early && quorate import qldb early --dry-run");
    refused(shell, &unlisted, 1, "no completed manifest lists Strand.3-4.ion");
    let unfinished = "echo {} > early/B.started.manifest && quorate import qldb early --dry-run";
    refused(shell, unfinished, 1, "the export B was started");
    warned(shell, "quorate import qldb early --dry-run --allow-partial", "the export B was started");

    // Blocks 3 and 4 come from Ion, and those on either side from JSON.
    let mixed = "quorate import qldb json --name json --prefix json/ --allow-partial";
    refused(shell, &format!("cp early/*3-4.ion json && {mixed}"), 1, "give --allow-unverified");
    let report = warned(shell, &format!("{mixed} --allow-unverified"), "5 blocks, starting with block 0");
    assert_eq!(
        [&report["unverified"], &report["checked"], &report["written"]],
        [&json!("5"), &json!(["chain"]), &json!("6")]
    );
    let car = run(shell, "quorate get json/Things/car");
    assert_eq!(car["value"]["utf8"], r#"{"fine":7}"#);
    assert_eq!(car["attributes"][5], json!({"name": "qldb.unverified", "value": "true"}));
    assert!(!run(shell, "quorate get _import/json/deleted/000000000001").to_string().contains("unverified"));
}

fn redacted_data_stays_out(shell: &Shell) {
    // One export has only the note of the redaction, and the other only the rewritten block.
    for later in ["after/*2-4.ion", "rewritten/*"] {
        let name = &later[..5];
        let both = format!("mkdir {name}-too && cp before/* {later} {name}-too");
        run(
            shell,
            &format!(
                "{both} && quorate import qldb {name}-too --name {name} --prefix {name}/ --allow-partial"
            ),
        );
        assert_eq!(history(shell, &format!("{name}/Things/eve"))[..2], ["", "{secret: 0}"]);
        let writes = run(shell, &format!("quorate history {name}/Things/eve"));
        let redacted = writes["writes"].as_array().unwrap().iter().find(|write| write["revision"] == "1");
        let attributes = redacted.unwrap()["attributes"].to_string();
        assert!(attributes.contains("qldb.redacted") && !attributes.contains("hash"), "{attributes}");
    }
}

/// Each export is imported on its own, so the documents come from earlier runs.
fn dropped_tables_are_deleted(shell: &Shell) {
    let import =
        |export: &str| format!("quorate import qldb {export} --name steps --prefix steps/ --allow-partial");
    let keys = || {
        let scan = run(shell, "quorate scan --prefix steps/");
        scan["items"].as_array().unwrap().iter().map(|item| item["key"]["utf8"].clone()).collect::<Vec<_>>()
    };
    run(shell, &import("before"));
    let erase = "quorate erase steps/Things/eve --revision 1";
    refused(shell, &import("after-too"), 1, erase);
    run(&shell.clone().operator(), &format!("{erase} --i-understand steps/Things/eve"));
    run(shell, &import("after-too"));
    assert_eq!(keys(), ["steps/Things/new"]);
    warned(shell, &import("after"), "Things was dropped in QLDB: deleted 1 document,");
    assert_eq!(keys(), ["steps/Things/car"]);
    assert_eq!(history(shell, "steps/Things/car"), ["{fine: 0}", "deleted", "{fine: 0}"]);
    assert_eq!(run(shell, &import("after"))["transactions"], "0");
}
