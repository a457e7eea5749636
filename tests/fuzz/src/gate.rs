//! What a gate reads from its administrator and from package managers.

use quorate_gate::packages::apt::Transaction;
use quorate_gate::packages::source_rpm;
use quorate_gate::{Enforcement, GatePolicy};

use crate::target::Target;

pub(crate) fn targets() -> [Target; 3] {
    [policies(), apt_transactions(), rpm_headers()]
}

/// No policy leaves enforcement unless it has the key for that.
fn policies() -> Target {
    let seeds = [
        "mode = \"report\"\nmax_age = \"1h30m\"\nunknown = \"allow\"\n",
        "ledger = \"a\"\n[approvals]\ncount = 2\nauthors = [\"ci\", \"qa\"]\n[[attestations]]\ntype = \"a:b\"\n",
    ];
    Target::new("gate-policy", seeds, |input| {
        let text = String::from_utf8_lossy(input);
        let Ok(policy) = GatePolicy::parse(&text) else { return false };
        let has_mode = text.contains("mode") || text.contains('\\');
        assert!(has_mode || policy.enforcement(false) == Enforcement::Enforce);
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
