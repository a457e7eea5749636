//! No honest node is accused. One whose disk has lost what it promised does contradict itself, and the others are right to say so.

use std::{collections::BTreeSet, fs, path::Path};

/// What the first evidence in a data directory says that is against none of the nodes with these ids.
pub fn problem(data: &Path, unreliable: &BTreeSet<String>) -> Option<String> {
    let files = fs::read_dir(data.join("evidence")).into_iter().flatten().flatten().map(|file| file.path());
    let whole = files.filter(|file| file.extension().is_some_and(|extension| extension == "json"));
    let mut texts = whole.filter_map(|file| fs::read_to_string(file).ok());
    texts.find(|text| !unreliable.iter().any(|id| text.contains(&format!("/node/{id} "))))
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
}
