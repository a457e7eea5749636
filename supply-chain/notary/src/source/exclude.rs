//! What `--exclude` leaves out: names, paths and patterns, as people write them for `git`, `tar` and `rsync`.
//!
//! * `.git`, `*.log`: files and folders with this name, at any depth
//! * `.git/`: folders only
//! * `d/sub`, `./d/sub`, `/srv/d/sub`: a path from here, or from the directory that was named
//! * `**/x`, `d/**`: `**` is any number of folders
//!
//! `*`, `?`, `[a-z]` and `[!a-z]` never match a `/`. A name that holds such characters is also matched as it is.

use std::ffi::{OsStr, OsString};
use std::path::{Component, Path};

use glob::Pattern;

pub(super) struct Excludes(Vec<Exclude>);

struct Exclude {
    written: String,
    folders_only: bool,
    what: What,
    used: bool,
}

enum What {
    Name(NamePattern),
    Path {
        /// Its names from the root of the file system.
        absolute: Vec<NamePattern>,
        /// Its names from the directory that the command is about; none if it leads out of there.
        relative: Vec<NamePattern>,
    },
}

impl Excludes {
    pub(super) fn new(written: &[String]) -> Self {
        Self(written.iter().map(|written| Exclude::new(written)).collect())
    }

    /// Whether a path is left out that was found below the directory `root`, or named itself (then `root` is its parent).
    pub(super) fn leave_out(&mut self, path: &Path, root: &Path, is_folder: bool) -> bool {
        let mut left_out = false;
        for exclude in &mut self.0 {
            // Every one is asked, because those that match nothing are reported.
            if (is_folder || !exclude.folders_only) && exclude.what.matches(path, root) {
                exclude.used = true;
                left_out = true;
            }
        }
        left_out
    }

    /// Those that left nothing out, as they were written.
    pub(super) fn unused(&self) -> impl Iterator<Item = &str> {
        self.0.iter().filter(|exclude| !exclude.used).map(|exclude| exclude.written.as_str())
    }
}

impl Exclude {
    fn new(written: &str) -> Self {
        let path = written.trim_end_matches('/');
        let what = if path.contains('/') {
            let leads_out = Path::new(path).components().any(|part| part == Component::ParentDir);
            let relative = if leads_out { Vec::new() } else { names(Path::new(path)) };
            let compile = |names: Vec<OsString>| names.into_iter().map(NamePattern::new).collect();
            What::Path { absolute: compile(absolute(Path::new(path))), relative: compile(relative) }
        } else {
            What::Name(NamePattern::new(path.into()))
        };
        Self { written: written.to_owned(), folders_only: path != written, what, used: false }
    }
}

impl What {
    fn matches(&self, path: &Path, root: &Path) -> bool {
        match self {
            Self::Name(pattern) => path.file_name().is_some_and(|name| pattern.matches(name)),
            Self::Path { absolute: pattern, relative } => {
                let below = path.strip_prefix(root).map(names).unwrap_or_default();
                let here = absolute(path);
                let pairs = [(relative, &below), (pattern, &here)];
                pairs.into_iter().any(|(pattern, path)| !pattern.is_empty() && path_matches(pattern, path))
            }
        }
    }
}

/// The names of a path, without `.` and with `..` taken back.
fn names(path: &Path) -> Vec<OsString> {
    let mut names = Vec::new();
    for part in path.components() {
        match part {
            Component::Normal(name) => names.push(name.to_owned()),
            Component::ParentDir => {
                names.pop();
            }
            Component::Prefix(_) | Component::RootDir | Component::CurDir => {}
        }
    }
    names
}

fn absolute(path: &Path) -> Vec<OsString> {
    std::path::absolute(path).map(|path| names(&path)).unwrap_or_default()
}

/// Matches name by name, because each may match literally: the working directory can contain `[` or `*`.
fn path_matches(pattern: &[NamePattern], path: &[OsString]) -> bool {
    match (pattern, path) {
        ([], _) | (_, []) => pattern.is_empty() && path.is_empty(),
        ([any], _) if any.literal == "**" => true,
        ([any, rest @ ..], _) if any.literal == "**" => {
            (0..path.len()).any(|skipped| path_matches(rest, &path[skipped..]))
        }
        ([first, rest @ ..], [name, below @ ..]) => first.matches(name) && path_matches(rest, below),
    }
}

/// A pattern for one component of a path.
struct NamePattern {
    literal: OsString,
    glob: Pattern,
}

impl NamePattern {
    fn new(literal: OsString) -> Self {
        let glob = Pattern::new(&normalize(&literal.to_string_lossy()));
        Self {
            literal,
            glob: glob.expect("a normalized pattern has no repeated star and no unclosed bracket"),
        }
    }

    fn matches(&self, name: &OsStr) -> bool {
        self.literal == name || self.glob.matches(&name.to_string_lossy())
    }
}

/// Rewrites the shell syntax that [`Pattern`] does not support: repeated stars, `[^a]`, and an unclosed `[`.
fn normalize(mut rest: &str) -> String {
    let mut pattern = String::new();
    while let Some(first) = rest.chars().next() {
        rest = &rest[first.len_utf8()..];
        pattern.push(first);
        if first == '*' {
            rest = rest.trim_start_matches('*');
        } else if first == '[' {
            let (negation, class) = rest.strip_prefix(['!', '^']).map_or(("", rest), |class| ("!", class));
            // A `]` in the first position is a member of the class.
            match class.match_indices(']').find(|(end, _)| *end > 0) {
                Some((end, _)) => {
                    pattern.extend([negation, &class[..=end]]);
                    rest = &class[end + 1..];
                }
                None => pattern.push_str("[]"),
            }
        }
    }
    pattern
}

#[cfg(test)]
mod tests {
    use super::*;

    fn leaves_out(written: &str, path: &str, is_folder: bool) -> bool {
        Excludes::new(&[written.to_owned()]).leave_out(Path::new(path), Path::new("d"), is_folder)
    }

    #[test]
    fn names_are_left_out_at_any_depth() {
        for (written, path) in [
            (".git", "d/.git"),
            (".git", "d/a/.git"),
            ("*.log", "d/build.log"),
            ("*.log", "d/a/.log"),
            ("t?st-[0-9][!a-c]*", "d/tést-4x"),
            ("**.log", "d/build.log"),
            ("a*b*c", "d/a-b-b-c-c"),
            ("[x", "d/[x"),
            ("[x*", "d/[xy"),
            ("[^a]***", "d/b"),
            ("[]]?", "d/]a"),
            ("[!]*", "d/[!]a"),
            ("{a,b}\\*", "d/{a,b}\\c"),
            ("[1]*", "d/[1]*"),
        ] {
            assert!(leaves_out(written, path, false), "{written} {path}");
        }
        for (written, path) in [("git", "d/.git"), ("*.log", "d/log"), ("a*b*c", "d/a-c-b"), ("", "d/a")] {
            assert!(!leaves_out(written, path, false), "{written} {path}");
        }
    }

    #[test]
    fn every_pattern_is_accepted() {
        let alphabet = ['[', ']', '!', '^', '*', '-', 'é'];
        let mut patterns = vec![String::new()];
        for _ in 0..5 {
            patterns = patterns.iter().flat_map(|prefix| alphabet.map(|c| format!("{prefix}{c}"))).collect();
            for pattern in &patterns {
                assert!(Pattern::new(&normalize(pattern)).is_ok(), "{pattern}");
            }
        }
    }

    #[test]
    fn a_slash_at_the_end_means_a_folder() {
        assert!(leaves_out(".git/", "d/.git", true));
        assert!(leaves_out("d/sub//", "d/sub", true));
        assert!(!leaves_out(".git/", "d/.git", false));
    }

    #[test]
    fn paths_are_read_from_here_and_from_the_directory() {
        let here = std::env::current_dir().unwrap();
        let full = here.join("d/sub").display().to_string();
        let around = format!("../{}/d/sub", here.file_name().unwrap().display());
        for written in ["d/sub", "./d/sub", "d/./sub", "./sub", "/sub", "**/sub", &full, &around] {
            assert!(leaves_out(written, "d/sub", true), "{written}");
        }
        for (written, path) in
            [("d/**", "d/a/b"), ("a/**/x", "d/a/x"), ("a/**/x", "d/a/b/c/x"), ("a/*.o", "d/a/x.o")]
        {
            assert!(leaves_out(written, path, false), "{written} {path}");
        }
        for (written, path) in
            [("a/b", "d/x/a/b"), ("a/*", "d/a/b/c"), ("d/**", "d"), ("../a", "d/a"), ("/", "d/a")]
        {
            assert!(!leaves_out(written, path, false), "{written} {path}");
        }
    }

    #[test]
    fn what_matches_nothing_is_known_even_if_others_leave_the_same_out() {
        let mut excludes = Excludes::new(&[".git".into(), ".g*".into(), "gone".into()]);
        assert!(excludes.leave_out(Path::new("d/.git"), Path::new("d"), true));
        assert_eq!(excludes.unused().collect::<Vec<_>>(), ["gone"]);
    }
}
