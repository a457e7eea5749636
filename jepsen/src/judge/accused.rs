//! No honest node is accused or convicted. A node that lies, or whose disk has lost what it promised, does contradict itself.
//!
//! A node saves the evidence for each conviction as a file, including evidence that a client or a peer submitted.

use std::{collections::BTreeSet, fs, path::Path};

/// The first evidence in a data directory that the nodes with these ids do not explain.
pub fn problem(data: &Path, unreliable: &BTreeSet<String>) -> Option<String> {
    let files = fs::read_dir(data.join("evidence")).into_iter().flatten().flatten().map(|file| file.path());
    let whole = files.filter(|file| file.extension().is_some_and(|extension| extension == "json"));
    let mut texts = whole.filter_map(|file| fs::read_to_string(file).ok());
    texts.find(|text| !is_explained(text, unreliable))
}

/// One unreliable node explains a disagreement. Other evidence convicts every node that it names.
fn is_explained(evidence: &str, unreliable: &BTreeSet<String>) -> bool {
    let mut signers = evidence.split("/node/").skip(1).filter_map(|rest| rest.split(' ').next());
    signers.clone().any(|id| unreliable.contains(id))
        && (evidence.contains("\"disagreement\"") || signers.all(|id| unreliable.contains(id)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn evidence_against_a_node_with_a_good_disk_is_found() {
        let data = tempfile::tempdir().unwrap();
        let problem = |id: &str| problem(data.path(), &[id.to_owned()].into());
        assert_eq!(problem("1"), None);
        fs::create_dir(data.path().join("evidence")).unwrap();
        fs::write(data.path().join("evidence/evidence-rollback.json"), "— test.example/node/12 c2lnbmVk")
            .unwrap();
        assert_eq!(problem("12"), None);
        assert!(problem("1").is_some());
    }

    #[test]
    fn a_liar_does_not_excuse_the_conviction_of_an_honest_node() {
        let liar = ["1".to_owned()].into();
        assert!(is_explained(r#""disagreement" a/node/1 x a/node/2 y"#, &liar));
        assert!(!is_explained(r#""fork" a/node/1 x a/node/2 y"#, &liar));
        assert!(!is_explained(r#""equivocation""#, &liar));
    }
}
