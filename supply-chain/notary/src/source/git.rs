//! Commits, read with git's own commands.
//!
//! `git rev-parse` and `git rev-list` name the commits, one `git cat-file --batch` prints their objects. The digest is
//! over the object's bytes as printed, without git's header: they hold the ids of tree and parents, the author, the
//! committer, the message and git's own signature.
//!
//! Contract: a commit's id is computed again from its bytes, so that git cannot give another object than the one that was
//! named. `refs/replace`, grafts, shallow boundaries, and variables that a hook or a shell left behind do not change which
//! commits are meant. Nothing is fetched, and no program that the repository names is run.

use std::env;
use std::ffi::OsString;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::path::Path;
use std::process::{Child, ChildStdout, Command, Stdio};

use quorate_core::hash::{Hash, sha256};
use quorate_verdict::commit::{artifact, object_id};
use quorate_verdict::{Artifact, wrapper};

use crate::error::GitError;

/// Longest commit object that is read, bytes.
const MAX_COMMIT: usize = 64 << 20;

/// Variables by which git would answer about another repository than the one at the path.
const OTHER_REPOSITORY: [&str; 5] =
    ["GIT_DIR", "GIT_WORK_TREE", "GIT_COMMON_DIR", "GIT_INDEX_FILE", "GIT_OBJECT_DIRECTORY"];

/// Where git looks for objects in addition to the repository's own, separated like `PATH`.
const ALTERNATES: &str = "GIT_ALTERNATE_OBJECT_DIRECTORIES";

/// Settings that would change what git answers, or run a program.
const SETTINGS: [&str; 4] = [
    // Before git 2.42, this setting overrides GIT_NO_REPLACE_OBJECTS.
    "core.useReplaceRefs=false",
    // A cache of the history, which may differ from the commits.
    "core.commitGraph=false",
    "core.warnAmbiguousRefs=true",
    "core.fsmonitor=false",
];

/// The commit of a revision, or all commits of a range, oldest first. Fails if several references have the name, such as a branch and
/// a tag, because whoever can push a tag would choose the commit.
pub(crate) fn commits(repository: &Path, revision: &str, all: bool) -> Result<Vec<Artifact>, GitError> {
    refuse_foreign_folder(repository)?;
    let answer = if all {
        run(repository, &["rev-list", "--reverse", "--end-of-options", revision, "--"])
    } else {
        // `:/TEXT` takes all that follows as the text.
        let peel = if revision.starts_with(":/") { "" } else { "^{commit}" };
        let commit = format!("{revision}{peel}");
        run(repository, &["rev-parse", "--verify", "--end-of-options", &commit])
    };
    let (ids, said) = answer.map_err(|error| explain_missing_history(error, revision))?;
    let mut ambiguous = said
        .lines()
        .filter_map(|line| line.strip_prefix("warning: refname '")?.strip_suffix("' is ambiguous."));
    // A full id always means its object, whichever references have that name.
    let is_id =
        |name: &str| [40, 64].contains(&name.len()) && name.bytes().all(|byte| byte.is_ascii_hexdigit());
    if let Some(name) = ambiguous.find(|name| !is_id(name)) {
        return Err(GitError::Ambiguous { repository: repository.to_owned(), name: name.to_owned() });
    }
    let ids: Vec<&str> = ids.lines().filter(|line| !line.is_empty() && !line.starts_with("--")).collect();
    if ids.is_empty() {
        return Err(GitError::failed(repository, &format!("{revision} names no commit")));
    }
    read_objects(repository, &ids)
}

/// The key that `immudb_wrapper` gives a commit; `None` if this clone lacks some of its ancestors.
pub(super) fn key_of_wrapper(repository: &Path, commit: &Artifact) -> Option<Hash> {
    let id = commit.metadata.get("git.commit")?;
    let (ancestors, _) = run(repository, &["rev-list", "--skip=1", id, "--"]).ok()?;
    let object = git(repository).args(["cat-file", "commit", id]).stdin(Stdio::null()).output().ok()?.stdout;
    let description = wrapper::describe_commit(id, &object, &ancestors)?;
    (sha256(&[&object]) == commit.sha256).then(|| wrapper::commit_key(&description))
}

/// Whether a revision or a range names something in the repository of this folder.
pub(super) fn knows(folder: &Path, revision: &str) -> bool {
    run(folder, &["rev-list", "--max-count=0", "--end-of-options", revision, "--"]).is_ok()
}

/// Where a folder lies in its repository, such as `src/`: empty at the top.
pub(super) fn place_in_repository(folder: &Path) -> Result<String, GitError> {
    Ok(run(folder, &["rev-parse", "--show-prefix"])?.0.trim_end_matches('\n').to_owned())
}

/// Git answers about the enclosing repository in any folder, even if no commit of it says anything about that folder: one
/// that is untracked or ignored, or a submodule that is not checked out.
fn refuse_foreign_folder(folder: &Path) -> Result<(), GitError> {
    let place = place_in_repository(folder)?;
    let belongs = match place.strip_suffix('/') {
        // The place is also empty in the subdirectories of a bare repository and of `.git`.
        None => {
            run(folder, &["rev-parse", "--git-dir"])?.0 == ".\n"
                || run(folder, &["rev-parse", "--resolve-git-dir", ".git"]).is_ok()
        }
        // The index has entries for files and submodules, never for folders.
        Some(place) if run(folder, &["rev-parse", "--verify", "--quiet", &format!(":0:{place}")]).is_ok() => {
            return Err(GitError::MissingSubmodule(folder.to_owned()));
        }
        // Below a submodule, git lists the submodule as `../`.
        Some(_) => run(folder, &["ls-files"])?.0.lines().any(|file| !file.starts_with("../")),
    };
    if belongs {
        return Ok(());
    }
    let message = "this directory is not a repository, and the repository around it tracks no file in it; name the \
                   top directory of the repository that you mean";
    Err(GitError::failed(folder, message))
}

/// A range that reaches beyond the commits of a shallow clone has no answer; git would leave the others out.
fn explain_missing_history(error: GitError, revision: &str) -> GitError {
    let message = error.to_string();
    if !["Failed to traverse parents", "promisor remote"].iter().any(|said| message.contains(said)) {
        return error;
    }
    GitError::MissingHistory { revision: revision.to_owned(), source: Box::new(error) }
}

fn git(repository: &Path) -> Command {
    let mut command = Command::new("git");
    command.arg("-C").arg(repository).args(SETTINGS.iter().flat_map(|setting| ["-c", setting]));
    // A `pre-receive` hook finds the new commits only in the directory that git names to it. More places to look in are
    // harmless, because the id of each object is checked.
    let places = [ALTERNATES, "GIT_OBJECT_DIRECTORY"].into_iter().filter_map(env::var_os);
    let places: Vec<OsString> = places.filter(|place| !place.is_empty()).collect();
    for name in OTHER_REPOSITORY {
        command.env_remove(name);
    }
    command
        .env(ALTERNATES, places.join(":".as_ref()))
        .env("GIT_NO_REPLACE_OBJECTS", "1")
        // No file can be there: there are no grafts.
        .env("GIT_GRAFT_FILE", "/dev/null/none")
        // An empty name: the history does not end where a shallow clone ends.
        .env("GIT_SHALLOW_FILE", "")
        // No protocol is allowed: a partial clone does not fetch what it lacks.
        .env("GIT_ALLOW_PROTOCOL", "")
        .env("GIT_TERMINAL_PROMPT", "0")
        .env("LC_ALL", "C");
    command
}

/// Runs git and gives what it printed to stdout and to stderr.
fn run(repository: &Path, arguments: &[&str]) -> Result<(String, String), GitError> {
    let output = git(repository).args(arguments).stdin(Stdio::null()).output();
    let output = output.map_err(|error| cannot_run(repository, &error))?;
    let said = String::from_utf8_lossy(&output.stderr).into_owned();
    if output.status.success() {
        return Ok((String::from_utf8_lossy(&output.stdout).into_owned(), said));
    }
    let ignored = match env::var_os("GIT_DIR") {
        Some(_) => " (GIT_DIR is not used: name the repository as git://PATH@REV or with --repo)",
        None => "",
    };
    Err(GitError::failed(repository, &format!("{}{ignored}", said.trim())))
}

/// Reads commit objects. Ids are written by a thread of their own, because git answers while it is still being asked.
fn read_objects(repository: &Path, ids: &[&str]) -> Result<Vec<Artifact>, GitError> {
    let mut child: Child = git(repository)
        .args(["cat-file", "--batch"])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .map_err(|error| cannot_run(repository, &error))?;
    let (Some(mut stdin), Some(stdout)) = (child.stdin.take(), child.stdout.take()) else {
        return Err(GitError::failed(repository, "cat-file has no streams"));
    };
    let read = std::thread::scope(|scope| {
        scope.spawn(move || {
            for id in ids {
                // Git is gone; what reads its answers will notice.
                if writeln!(stdin, "{id}").is_err() {
                    break;
                }
            }
        });
        let mut answers = BufReader::new(stdout);
        ids.iter().map(|id| read_object(repository, id, &mut answers)).collect::<Result<Vec<_>, _>>()
    });
    if read.is_err() {
        child.kill().ok();
    }
    child.wait().map_err(|error| cannot_run(repository, &error))?;
    read
}

/// One answer: `<id> commit <size>`, the object, a line feed.
fn read_object(
    repository: &Path,
    id: &str,
    answers: &mut BufReader<ChildStdout>,
) -> Result<Artifact, GitError> {
    let broken =
        |error: std::io::Error| GitError::failed(repository, &format!("cat-file stopped at {id}: {error}"));
    let mut head = String::new();
    answers.read_line(&mut head).map_err(broken)?;
    let size = head.trim_end().strip_prefix(id).and_then(|rest| rest.strip_prefix(" commit "));
    let size = size.and_then(|size| size.parse::<usize>().ok()).filter(|size| *size <= MAX_COMMIT);
    let size = size.ok_or_else(|| {
        GitError::failed(repository, &format!("{id} is not a commit: git says {:?}", head.trim_end()))
    })?;
    let mut object = vec![0; size + 1];
    answers.read_exact(&mut object).map_err(broken)?;
    object.truncate(size);
    if object_id(&object, id.len()) != id {
        return Err(GitError::WrongObject { repository: repository.to_owned(), id: id.to_owned() });
    }
    Ok(artifact(id, &object))
}

fn cannot_run(repository: &Path, error: &std::io::Error) -> GitError {
    GitError::failed(repository, &format!("cannot run git: {error}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn git_in(dir: &Path, arguments: &[&str]) -> Vec<u8> {
        let output = git(dir)
            .args(["-c", "user.name=A", "-c", "user.email=a@b", "-c", "commit.gpgsign=false"])
            .args(arguments)
            .env("GIT_CONFIG_GLOBAL", "/dev/null")
            .env("GIT_CONFIG_SYSTEM", "/dev/null")
            .output()
            .unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        output.stdout
    }

    fn repository(commits: usize) -> tempfile::TempDir {
        let dir = tempfile::tempdir().unwrap();
        git_in(dir.path(), &["init", "-q"]);
        for number in 0..commits {
            let message = format!("commit {number}\n\nbody {number}\n");
            git_in(dir.path(), &["commit", "-q", "--allow-empty", "-m", &message]);
        }
        dir
    }

    #[test]
    fn a_commit_has_the_digest_of_what_git_prints_of_it() {
        let dir = repository(2);
        let object = git_in(dir.path(), &["cat-file", "commit", "HEAD"]);
        let [commit] = <[Artifact; 1]>::try_from(commits(dir.path(), "HEAD", false).unwrap()).unwrap();
        assert_eq!(commit.sha256, sha256(&[&object]));
        assert_eq!(commit.size, u64::try_from(object.len()).unwrap());
        assert_eq!(commit.metadata["git.subject"], "commit 1");
        let id = String::from_utf8(git_in(dir.path(), &["rev-parse", "HEAD"])).unwrap();
        assert_eq!(commit.name, format!("git:{}", id.trim()));
    }

    #[test]
    fn a_range_is_all_its_commits_from_the_oldest() {
        let dir = repository(300);
        let all = commits(dir.path(), "HEAD", true).unwrap();
        assert_eq!(all.len(), 300);
        assert_eq!(all[0].metadata["git.subject"], "commit 0");
        let last = commits(dir.path(), "HEAD~2..HEAD", true).unwrap();
        assert_eq!(last, all[298..]);
    }

    #[test]
    fn what_git_refuses_is_told_in_its_words() {
        let dir = repository(1);
        for (revision, all) in [("nowhere", false), ("nowhere..HEAD", true), ("HEAD..HEAD", true)] {
            let error = commits(dir.path(), revision, all).unwrap_err();
            assert!(matches!(error, GitError::Failed { .. }), "{error}");
        }
        let error = commits(Path::new("/nonexistent"), "HEAD", false).unwrap_err().to_string();
        assert!(error.contains("/nonexistent"), "{error}");
    }

    /// The only commit that a revision names.
    fn one(dir: &Path, revision: &str) -> Artifact {
        let [commit] = <[Artifact; 1]>::try_from(commits(dir, revision, false).unwrap()).unwrap();
        commit
    }

    fn id(dir: &Path, revision: &str) -> String {
        String::from_utf8(git_in(dir, &["rev-parse", revision])).unwrap().trim().to_owned()
    }

    #[test]
    fn replaced_commits_and_grafts_do_not_change_what_is_hashed() {
        let dir = repository(4);
        let range = || commits(dir.path(), "HEAD", true).unwrap();
        let (head, all) = (one(dir.path(), "HEAD"), range());
        git_in(dir.path(), &["replace", "HEAD", "HEAD~2"]);
        git_in(dir.path(), &["config", "core.useReplaceRefs", "true"]);
        std::fs::create_dir_all(dir.path().join(".git/info")).unwrap();
        std::fs::write(dir.path().join(".git/info/grafts"), id(dir.path(), "HEAD~1")).unwrap();
        std::fs::write(dir.path().join(".git/shallow"), id(dir.path(), "HEAD~1")).unwrap();
        assert_eq!(one(dir.path(), "HEAD"), head);
        assert_eq!(range(), all);
    }

    #[test]
    fn an_object_that_is_not_the_one_named_is_found_out() {
        let dir = repository(2);
        let object = git_in(dir.path(), &["cat-file", "commit", "HEAD"]);
        assert_eq!(object_id(&object, 40), id(dir.path(), "HEAD"));
        // The file of one commit under the name of another, as a broken or forged store would have it.
        let file = |id: &str| dir.path().join(".git/objects").join(&id[..2]).join(&id[2..]);
        let (asked, given) = (id(dir.path(), "HEAD"), id(dir.path(), "HEAD~1"));
        std::fs::remove_file(file(&asked)).unwrap();
        std::fs::copy(file(&given), file(&asked)).unwrap();
        read_objects(dir.path(), &[&given]).unwrap();
        read_objects(dir.path(), &[&asked]).unwrap_err();
    }

    #[test]
    fn ids_of_sha256_repositories_are_checked_too() {
        let dir = tempfile::tempdir().unwrap();
        git_in(dir.path(), &["init", "-q", "--object-format=sha256"]);
        git_in(dir.path(), &["commit", "-q", "--allow-empty", "-m", "one"]);
        assert_eq!(one(dir.path(), "HEAD").name, format!("git:{}", id(dir.path(), "HEAD")));
    }

    #[test]
    fn a_range_that_a_shallow_clone_lacks_is_an_error() {
        let (dir, clones) = (repository(4), tempfile::tempdir().unwrap());
        let source = format!("file://{}", dir.path().display());
        let clone = clones.path().join("shallow");
        let mut command = git(clones.path());
        command.env_remove("GIT_ALLOW_PROTOCOL").env_remove("GIT_SHALLOW_FILE");
        command.args(["clone", "-q", "--depth=2", &source]).arg(&clone);
        assert!(command.status().unwrap().success());
        let error = commits(&clone, "HEAD", true).unwrap_err();
        assert!(matches!(error, GitError::MissingHistory { .. }), "{error}");
        assert_eq!(commits(&clone, "HEAD~1..HEAD", true).unwrap().len(), 1);
        assert_eq!(one(&clone, "HEAD~1"), one(dir.path(), "HEAD~1"));
    }

    #[test]
    fn a_submodule_that_is_not_checked_out_is_not_the_repository_around_it() {
        let dir = repository(1);
        let link = format!("160000,{},lib/sub", id(dir.path(), "HEAD"));
        git_in(dir.path(), &["update-index", "--add", "--cacheinfo", &link]);
        std::fs::create_dir_all(dir.path().join("lib/sub")).unwrap();
        let error = commits(&dir.path().join("lib/sub"), "HEAD", false).unwrap_err();
        assert!(error.to_string().contains("not checked out"), "{error}");
        assert_eq!(one(&dir.path().join("lib"), "HEAD"), one(dir.path(), "HEAD"));
    }

    #[test]
    fn a_folder_stands_for_a_commit_only_if_the_repository_tracks_it() {
        let dir = repository(0);
        let at = |name: &str| dir.path().join(name);
        for file in ["src/deep/a", "src/new/a", "untracked/a", "ignored/a", "fake/.git/a"] {
            std::fs::create_dir_all(at(file).parent().unwrap()).unwrap();
            std::fs::write(at(file), "a").unwrap();
        }
        std::fs::write(at(".gitignore"), "ignored\n").unwrap();
        git_in(dir.path(), &["add", "src/deep"]);
        git_in(dir.path(), &["commit", "-q", "-m", "one"]);
        git_in(dir.path(), &["worktree", "add", "-q", "--detach", "tree"]);
        git_in(dir.path(), &["init", "-q", "--bare", "bare.git"]);
        std::fs::write(at("bare.git/objects/info/alternates"), "../../.git/objects\n").unwrap();
        git_in(&at("bare.git"), &["update-ref", "HEAD", &id(dir.path(), "HEAD")]);
        let link = format!("160000,{},sub", id(dir.path(), "HEAD"));
        git_in(dir.path(), &["update-index", "--add", "--cacheinfo", &link]);
        std::fs::create_dir_all(at("sub/below")).unwrap();
        for (link, target) in [("to-src", "src"), ("src/to-untracked", "../untracked")] {
            std::os::unix::fs::symlink(target, at(link)).unwrap();
        }
        for name in ["src", "src/deep", "to-src", "tree", "tree/src", ".git", "bare.git"] {
            assert_eq!(one(&at(name), "HEAD"), one(dir.path(), "HEAD"), "{name}");
        }
        for name in
            ["untracked", "ignored", "src/new", "src/to-untracked", "fake", "sub/below", "bare.git/refs"]
        {
            let error = commits(&at(name), "HEAD", false).unwrap_err();
            assert!(error.to_string().contains("tracks no file in it"), "{name}: {error}");
        }
    }

    #[test]
    fn an_ambiguous_name_is_refused_and_a_text_can_be_searched_for() {
        let dir = repository(3);
        git_in(dir.path(), &["tag", "v1", "HEAD~1"]);
        git_in(dir.path(), &["branch", "v1", "HEAD"]);
        for (revision, all) in [("v1", false), ("HEAD~2..v1", true)] {
            let error = commits(dir.path(), revision, all).unwrap_err();
            assert!(matches!(&error, GitError::Ambiguous { name, .. } if name == "v1"), "{error}");
        }
        assert_eq!(one(dir.path(), "refs/tags/v1").metadata["git.subject"], "commit 1");
        let head = id(dir.path(), "HEAD");
        git_in(dir.path(), &["tag", &head, "HEAD~1"]);
        assert_eq!(one(dir.path(), &head).metadata["git.subject"], "commit 2");
        assert_eq!(one(dir.path(), ":/commit 0").metadata["git.subject"], "commit 0");
    }
}
