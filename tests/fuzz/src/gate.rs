//! What a gate reads from its administrator and from package managers, and the metadata of their repositories.

use quorate_gate::packages::apt::Transaction;
use quorate_gate::packages::source_rpm;
use quorate_gate::{Enforcement, GatePolicy};

use crate::target::Target;

pub(crate) fn targets() -> [Target; 4] {
    [policies(), apt_transactions(), rpm_headers(), repository_metadata()]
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
        let Ok(policy) = GatePolicy::parse(&text) else { return false };
        let has_mode = text.contains("mode") || text.contains('\\');
        assert!(has_mode || policy.enforcement(false) == Enforcement::Enforce);
        assert!(!policy.exempts_repository("a_host_that_no_pattern_can_name/app"));
        true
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

/// The name of a source RPM is a complete string of the file.
fn rpm_headers() -> Target {
    let words = |words: [u32; 4]| words.map(u32::to_be_bytes).concat();
    let header =
        |tag, data: &[u8], size| [&words([0x8ead_e801, 0, 1, size]), &words([tag, 6, 0, 1]), data].concat();
    let seed = [vec![0; 96], header(1000, b"a\0padded", 2), header(1044, b"a-1-1.src.rpm\0", 14)].concat();
    Target::new("rpm-header", [seed], |input| {
        let Ok(name) = source_rpm(input) else { return false };
        assert!(
            name.is_empty()
                || String::from_utf8_lossy(input).contains(&format!("{name}\0"))
                || !name.is_ascii()
        );
        true
    })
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
