//! What the applications read back from a ledger, where any writer may have put it.

use quorate_admin::trail::Period;
use quorate_core::{position::Micros, receipt::Receipt};
use quorate_mirror::fuzz::normalise_json;
use quorate_model::{Ledger, Shown};
use quorate_trail::{ErasureProof, Link, names};
use serde_json::Value;

use crate::target::Target;

pub(crate) fn targets() -> [Target; 4] {
    [mirrored_json(), follower_state(), trail_records(), pgoutput()]
}

/// The stream of a captured database, whose administrator is not trusted.
fn pgoutput() -> Target {
    let messages: [&[u8]; 3] = [
        b"R\0\0\0\x01public\0t\0f\0\x01\x01id\0\0\0\0\x17\xff\xff\xff\xff",
        b"U\0\0\0\x01O\0\x01t\0\0\0\x017N\0\x01u",
        b"T\0\0\0\x01\0\0\0\0\x01",
    ];
    Target::new("pgoutput", messages.map(|it| [b"w".as_slice(), &[0; 24], it].concat()), quorate_tables::fuzz)
}

/// Valid JSON stays valid, and nothing is left to replace. A value changes only if it has a part that PostgreSQL rejects.
fn mirrored_json() -> Target {
    let deep = format!("{}\"]\"{}", "[".repeat(202), "]".repeat(202));
    let seeds =
        [r#"{"a\u0000":["\ud83d\ude00\ud800\\u0000",-1.5e1000,true]}"#, r#"{"a":[1,"\n"]}"#, deep.as_str()];
    Target::new("mirror-json", seeds, |input| {
        let text = String::from_utf8_lossy(input);
        let Some(normalised) = normalise_json(&text) else { return false };
        assert_eq!(normalise_json(&normalised).as_ref(), Some(&normalised));
        assert!(!normalised.replace(r"\\", "").contains(r"\u0000"));
        let is_ordinary = text.len() < 1_000 && !text.contains(['e', 'E']) && !text.contains(r"\u0000");
        assert!(normalised == text || !is_ordinary || serde_json::from_str::<Value>(&text).is_err());
        true
    })
}

fn follower_state() -> Target {
    let seeds = [
        r#"{"inode":1,"start":2,"end":3,"modified_ns":4,"lengths":[0,0,0,0,0,0,0,1],"is_cut":true,
            "finished":{"last":{"inode":1,"created_ns":2,"modified_ns":3,"length":4,"date":5},"next":null,"listed_ns":6}}"#,
        "app.log/app.log.2.gz",
        "app2.log/app2-2027-01-04T10:30.log",
        "app/app-1799000000",
    ];
    Target::new("file-follower", seeds, quorate_events::fuzz_follower_state)
}

/// Links and proofs of erasures are the same when they are written and read again, a freeze reason cannot leave its trail, and a
/// rotation period does not end before it begins.
fn trail_records() -> Target {
    let ledger = Ledger::with_story();
    let receipt = Receipt::of_transaction(ledger.note(), &ledger.transaction_proof(6, Shown::All));
    let seeds = [
        Link::to("a", &ledger.head()).encode(),
        format!("quorate-trail-erasures/1\n\n--\n{receipt}\n--\n{receipt}"),
        "a.trail.000002\nrotated to a.trail.000003".to_owned(),
        "1d12h".to_owned(),
    ];
    Target::new("trail-records", seeds, |input| {
        let text = String::from_utf8_lossy(input);
        let link =
            Link::decode(input).map(|link| assert_eq!(Link::decode(link.encode().as_bytes()), Some(link)));
        let proof = ErasureProof::parse(input).ok().map(|proof| {
            let written = proof.to_string();
            assert_eq!(ErasureProof::parse(written.as_bytes()).unwrap().to_string(), written);
        });
        let rotation = text.split_once('\n').and_then(|(ledger, reason)| {
            let successor = names::successor(ledger, reason)?;
            let number = names::split(successor).1;
            assert_eq!(names::member(names::split(ledger).0, number).unwrap(), successor);
            Some(())
        });
        let start = Micros::new(1);
        let period = text.parse::<Period>().ok().map(|period| assert!(period.end(start) >= start));
        [link, proof, rotation, period].iter().any(Option::is_some)
    })
}
