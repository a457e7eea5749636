//! Artifacts are what was named: the commit and no other, every file but those that were left out. An answer names the record
//! that it rests on.

use quorate_tests::{
    cluster::Cluster,
    shell::{Ran, Shell},
};

/// Runs a script that must end with this code.
#[track_caller]
pub(crate) fn run(shell: &Shell, code: i32, script: &str) -> Ran {
    let ran = shell.script(script);
    assert_eq!(ran.code, code, "{script}: {}{}", ran.stdout, ran.stderr);
    ran
}

#[test]
fn artifacts_are_what_was_named() {
    let cluster = Cluster::start(1);
    let shell = Shell::of(&cluster);
    run(&shell, 0, "git config --global user.name A && git config --global user.email a@example.test");
    commits_are_not_exchanged(&shell);
    paths_and_tags_may_hold_an_at_sign(&shell);
    exclusions_are_meant_as_written(&shell);
    answers_name_the_file_that_was_recorded(&shell);
}

fn commits_are_not_exchanged(shell: &Shell) {
    run(
        shell,
        0,
        "git init -q r && cd r && for m in reviewed other; do git commit -q --allow-empty -m $m; done",
    );
    run(shell, 0, "quorate notarize git://r@HEAD~1");
    run(shell, 4, "quorate authenticate git://r@HEAD");
    run(shell, 0, "cd r && git replace HEAD HEAD~1 && git config core.useReplaceRefs true");
    run(shell, 4, "quorate authenticate git://r@HEAD");
    // As in a hook of another repository, whose HEAD is notarized.
    run(
        shell,
        0,
        "git init -q hook && git -C hook commit -q --allow-empty -m hook && quorate notarize git://hook",
    );
    run(shell, 4, "GIT_DIR=$PWD/hook/.git quorate authenticate git://r@HEAD");
    run(shell, 0, "GIT_DIR=$PWD/r/.git quorate authenticate git://hook@HEAD");
    run(
        shell,
        0,
        "git clone -q --depth 1 file://$PWD/hook shallow && quorate notarize --repo shallow --git HEAD",
    );
    run(
        shell,
        0,
        "git -C hook commit -q --allow-empty -m two && git clone -q --depth 1 file://$PWD/hook short",
    );
    let ran = run(shell, 1, "quorate notarize --repo short --git HEAD");
    assert!(ran.stderr.contains("git fetch --unshallow"), "{}", ran.stderr);
}

fn paths_and_tags_may_hold_an_at_sign(shell: &Shell) {
    run(
        shell,
        0,
        "git -C hook tag pkg@1.2.3 && git -C hook tag @scope/pkg@2.0.0 HEAD~1 && git clone -q hook hook@2",
    );
    for (named, commit) in [
        ("hook@pkg@1.2.3", "HEAD"),
        ("hook@@scope/pkg@2.0.0", "HEAD~1"),
        ("$PWD/hook@2", "HEAD"),
        ("hook@2@pkg@1.2.3", "HEAD"),
    ] {
        let id = run(shell, 0, &format!("git -C hook rev-parse {commit}")).stdout;
        let document = run(shell, 0, &format!("quorate notarize git://{named} -o json")).document();
        assert_eq!(document["artifacts"][0]["name"], format!("git:{}", id.trim()), "{named}");
    }
}

fn exclusions_are_meant_as_written(shell: &Shell) {
    run(shell, 0, "mkdir -p d/.git d/sub && for f in a .git/config build.log sub/e; do echo $f > d/$f; done");
    for written in [".git/", "*.log", "d/sub", "./d/sub", "$PWD/d/sub/", "**/e", "sub/*"] {
        let ran = run(shell, 0, &format!("quorate notarize d --exclude \"{written}\" -q -o json"));
        let document = ran.document();
        assert_eq!(document["artifacts"].as_array().unwrap().len(), 3, "{written}");
        assert_eq!(document["warnings"].to_string(), "[]", "{written}");
        assert!(!ran.stderr.contains("--exclude"), "{written}: {}", ran.stderr);
    }
    run(shell, 2, "echo secret > secret.log; quorate notarize d secret.log --exclude '*.log'");
    run(shell, 4, "quorate authenticate secret.log");
    for command in ["notarize", "authenticate", "untrust"] {
        let ran = run(shell, 0, &format!("quorate {command} d --exclude .gti -q -o json"));
        let warnings = ran.document()["warnings"].to_string();
        assert!(warnings.contains("'.gti' left nothing out"), "{command}: {warnings}");
        assert!(ran.stderr.contains("'.gti' left nothing out"), "{command}: {}", ran.stderr);
    }
}

fn answers_name_the_file_that_was_recorded(shell: &Shell) {
    run(shell, 0, "mkdir old new && touch old/empty new/empty && echo 1 > old/a && echo 2 > new/b");
    run(shell, 0, "quorate notarize old && quorate notarize new && quorate untrust old");
    let ran = run(shell, 4, "quorate authenticate new");
    assert!(ran.stdout.contains("as old/empty"), "{}", ran.stdout);
    let document = run(shell, 4, "quorate authenticate new -o json").document();
    let recorded = |file: usize| document["artifacts"][file]["recorded_as"].clone();
    assert_eq!((recorded(0), recorded(1)), ("new/b".into(), "old/empty".into()));
}
