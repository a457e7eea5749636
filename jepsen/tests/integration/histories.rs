//! The search for an order agrees with every history whose verdict is known: those of this folder, and those of the folder that
//! `QUORATE_HISTORIES` names. `verdicts.tsv` says for each file whether it is linearizable.

use std::{
    fs,
    path::{Path, PathBuf},
};

use quorate_jepsen::judge::{linearizable::Verdict, recorded::judge};

fn agrees(folder: &Path) {
    let verdicts = fs::read_to_string(folder.join("verdicts.tsv")).expect("the folder of histories is whole");
    let mut seen = [0, 0];
    for line in verdicts.lines() {
        let (file, is_linearizable) = line.split_once('\t').expect("the folder of histories is whole");
        let is_linearizable: bool = is_linearizable.trim().parse().expect("the folder of histories is whole");
        let expected = if is_linearizable { Verdict::Linearizable } else { Verdict::NotLinearizable };
        let history = fs::read_to_string(folder.join(file)).expect("the folder of histories is whole");
        assert_eq!(judge(&history), Ok(expected), "{file}");
        seen[usize::from(is_linearizable)] += 1;
    }
    assert!(seen.iter().all(|count| *count > 0), "good and bad ones: {seen:?}");
}

#[test]
fn known_verdicts_are_found() {
    agrees(Path::new("histories"));
    if let Some(more) = std::env::var_os("QUORATE_HISTORIES") {
        agrees(&PathBuf::from(more));
    }
}
