//! What a gate reads from its administrator and from package managers, and the metadata of their packages and repositories.

use std::path::Path;

use quorate_gate::Enforcement;
use quorate_gate::packages::apt::Transaction;
use quorate_gate::packages::{PackageFile, Repositories};
use serde_json::json;

use crate::target::Target;

pub(crate) fn targets() -> [Target; 6] {
    [
        policies(),
        repository_rules(),
        apt_transactions(),
        package_files(),
        repository_metadata(),
        transcripts(),
    ]
}

/// The proofs in a saved verdict read the same after they are written again.
fn transcripts() -> Target {
    Target::new("transcript", [quorate_client::transcript_seed()], quorate_client::fuzz_transcript)
}

/// No policy leaves enforcement unless it has the key for that.
fn policies() -> Target {
    let seeds = [
        "mode = \"report\"\nmax_age = \"1h30m\"\nunknown = \"allow\"\n",
        "exempt_images = [\"docker.io/library/auto\", \"r.example:5000/mesh/*\"]\n",
        "ledger = \"a\"\n[approvals]\ncount = 2\nauthors = [\"ci\", \"qa\"]\n[[attestations]]\ntype = \"a:b\"\n",
    ];
    Target::new("gate-policy", seeds, |input| {
        let text = String::from_utf8_lossy(input);
        let Ok(policy) = quorate_gate::parse_policy(&text) else { return false };
        let has_mode = text.contains("mode") || text.contains('\\');
        assert!(has_mode || policy.enforcement(false) == Enforcement::Enforce);
        assert!(!policy.exempts_repository("a_host_that_no_pattern_can_name/app"));
        true
    })
}

/// A rule applies to the repository that it spells exactly, and no package escapes a final `*`. The input is a pattern, a line
/// break, and what the dnf plugin says about a file.
fn repository_rules() -> Target {
    let rules = [
        ("https://a:b@R.example:443/%64ebian/", "https://r.example/debian"),
        ("tor+http://[::1]:80/*", "tor+http://[::1]/a"),
        ("file:///srv/a", "file:/srv/a"),
        ("updates", "updates"),
    ];
    let seeds = rules.map(|(pattern, uri)| {
        format!(
            "{pattern}\n{}",
            json!({"path": "/a", "type": "deb", "name": "a", "version": "1", "repositories": [uri]})
        )
    });
    Target::new("repository-rules", seeds, |input| {
        let text = String::from_utf8_lossy(input);
        let Some((pattern, file)) = text.split_once('\n') else { return false };
        let Ok(file) = serde_json::from_str::<PackageFile>(file) else { return false };
        let rules =
            json!({"repository": [{"match": pattern, "gate": "own"}, {"match": "*", "gate": "other"}]});
        let policies = serde_json::from_value::<Repositories>(rules).unwrap().policies(&file).unwrap();
        let is_own = policies.contains(Path::new("own"));
        assert!(!policies.is_empty());
        assert!(is_own || !file.repositories.iter().any(|it| it == pattern));
        is_own
    })
}

/// Every line that is neither a removal nor a configuration yields a file to check.
fn apt_transactions() -> Target {
    let seed = "VERSION 3\nDir=/\n\na - - none < 1:2 all none /a.deb\nb 1 all none > - - none **REMOVE**\n";
    Target::new("apt-hook", [seed], |input| {
        let text = String::from_utf8_lossy(input);
        let Ok(transaction) = Transaction::parse(&text) else { return false };
        let actions = text.split_once("\n\n").expect("it has a header").1.lines();
        let has_no_file = |line: &&str| line.ends_with(" **REMOVE**") || line.ends_with(" **CONFIGURE**");
        assert!(transaction.into_files().len() >= actions.filter(|line| !has_no_file(line)).count());
        true
    })
}

fn package_files() -> Target {
    Target::new("package-file", quorate_notary::package_file_seeds(), quorate_notary::fuzz_package_file)
}

fn repository_metadata() -> Target {
    let (sha256, sha512) = ("ab".repeat(32), "cd".repeat(64));
    let armour = |label: &str, data: &str| {
        format!("-----BEGIN PGP {label}-----\nVersion: 1\n\n{data}\n=AAAA\n-----END PGP {label}-----\n")
    };
    let release = format!(
        "Valid-Until: Mon, 04 Jan 2027 09:00:00 UTC\nSHA256:\n {sha256} 1 a/Packages\nSHA512:\n {sha512} 1 Packages.xz\n"
    );
    let signature = armour("SIGNATURE", "iAEH");
    let checksum = format!(r#"<checksum type="sha512">{sha512}</checksum><location href="a/b"/>"#);
    let seeds = [
        armour("PUBLIC KEY BLOCK", "mAEH"),
        format!("-----BEGIN PGP SIGNED MESSAGE-----\nHash: SHA256\n\n{release}- -\n{signature}"),
        format!("Package: a\nVersion: 1:2-3\nSource: b (1)\nFilename: a.deb\nSize: 7\nSHA256: {sha256}\n"),
        format!(r#"<repomd><data type="primary">{checksum}</data></repomd>"#),
        format!(
            r#"<m><package type="rpm"><name>a</name><version epoch="1" ver="2" rel="3"/>{checksum}</package></m>"#
        ),
        release,
        signature,
    ];
    Target::new("repository-metadata", seeds, quorate_notary::fuzz_repository_metadata)
}
