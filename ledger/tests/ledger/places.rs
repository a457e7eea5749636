//! The comments that list the places to touch for a change name files that exist.

use std::{fs, path::Path};

/// The files of this repository that a comment names: in backquotes, with a folder.
fn named(source: &str) -> impl Iterator<Item = &str> {
    let comments = source.lines().filter(|line| line.trim_start().starts_with("//"));
    let quoted = comments.flat_map(|line| line.split('`').skip(1).step_by(2));
    quoted.filter(|text| text.contains('/') && [".rs", ".proto", ".md"].iter().any(|end| text.ends_with(end)))
}

#[test]
fn files_that_comments_name_exist() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let mut found = 0;
    for file in ["core/src/precondition.rs", "ledger/src/block.rs", "ledger/src/system.rs"] {
        let source = fs::read_to_string(root.join(file)).unwrap();
        for path in named(&source) {
            assert!(
                root.join(path).is_file(),
                "{file} names {path}, which does not exist: correct the comment"
            );
            found += 1;
        }
    }
    assert!(found >= 20, "{found} files named");
}

#[test]
fn a_path_is_told_from_other_words() {
    let source = "/// `a/b.rs` and `Type`, `frozen/<name>`; `docs/x.md`\nlet code = `c/d.rs`;\n";
    assert_eq!(named(source).collect::<Vec<_>>(), ["a/b.rs", "docs/x.md"]);
}
