//! Artifacts as they are named on the command line.

use std::ffi::OsStr;
use std::path::{Path, PathBuf};

use quorate_core::hash::Hash;

use super::git;
#[cfg(feature = "images")]
use super::image::ImagePlace;
#[cfg(feature = "repositories")]
use super::repository::{RepositoryPlace, Signers};
use crate::error::{Error, SourceError};
use quorate_verdict::Package;
use quorate_verdict::hash_list;

/// A description of where to find artifacts.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum Source {
    /// A file, or a directory with everything below it.
    Path(PathBuf),
    /// Commits of the repository at a path: one, or those of a range.
    Commits {
        /// The repository, or a folder in which it tracks files.
        repository: PathBuf,
        /// A revision, or a range as `git rev-list` takes it.
        revision: String,
        /// Whether all commits that it reaches are meant.
        all: bool,
    },
    /// A hash alone.
    Hash(Hash),
    /// The hashes in a list that `sha256sum` wrote.
    HashList(PathBuf),
    /// A folder as one artifact.
    Folder(PathBuf),
    /// Container images.
    #[cfg(feature = "images")]
    Image(ImagePlace),
    /// The packages that an apt or yum repository lists.
    #[cfg(feature = "repositories")]
    Repository(RepositoryPlace, Signers),
    /// A package that is identified by its URL.
    Package(Package),
    /// A package whose URL also names its source package, as in `?upstream=openssl`.
    BuiltPackage {
        /// The binary package.
        package: Package,
        /// The source package. An untrust of it applies to the binary package, but not the reverse.
        source: Package,
    },
    /// The components of an SBOM.
    Components(PathBuf),
}

const GIT: &str = "git://";
const HASH: &str = "hash:";

impl Source {
    /// Reads an argument: `hash:HEX`, `SCHEME://…`, `pkg:…`, or a path. A path that begins like one of the others is
    /// written with `./` before it.
    ///
    /// Unless a file has that name, a digest can also be written as other tools print it: `HEX`, `sha256:HEX`,
    /// `IMAGE@sha256:HEX`, or a line of `sha256sum`.
    pub fn parse(argument: impl AsRef<OsStr>) -> Result<Self, Error> {
        let argument = argument.as_ref();
        let Some(text) = argument.to_str() else {
            return Ok(Self::Path(argument.into()));
        };
        if let Some(hex) = text.strip_prefix(HASH) {
            let hash = Hash::from_hex(&hex.to_ascii_lowercase());
            return hash
                .map(Self::Hash)
                .map_err(|source| SourceError::InvalidHash { text: text.to_owned(), source }.into());
        }
        let Some(rest) = text.strip_prefix(GIT) else {
            return Self::parse_other(text);
        };
        let (path, revision) = split_revision(rest);
        if path.is_empty() || revision.is_empty() {
            return Err(SourceError::InvalidCommit(text.to_owned()).into());
        }
        Self::commits(path.into(), revision, is_range(revision))
    }

    fn parse_other(text: &str) -> Result<Self, Error> {
        if text.starts_with("pkg:") && !Path::new(text).exists() {
            let package = parse_package(text)?;
            return Ok(match package.source_in_argument(text) {
                Some(source) => Self::BuiltPackage { package, source },
                None => Self::Package(package),
            });
        }
        match text.split_once("://") {
            Some((scheme @ ("dir" | "sbom" | "oci" | "apt" | "yum"), "")) => {
                Err(SourceError::MissingPath(scheme.to_owned()).into())
            }
            Some(("dir", path)) => Ok(Self::Folder(path.into())),
            Some(("sbom", path)) => Ok(Self::Components(path.into())),
            #[cfg(feature = "repositories")]
            Some(("apt", place)) => {
                Ok(Self::Repository(RepositoryPlace::Apt(place.into()), Signers::Unknown))
            }
            #[cfg(feature = "repositories")]
            Some(("yum", place)) => {
                Ok(Self::Repository(RepositoryPlace::Yum(place.into()), Signers::Unknown))
            }
            #[cfg(not(feature = "repositories"))]
            Some(("apt" | "yum", _)) => Err(Error::FeatureDisabled("repositories")),
            #[cfg(feature = "images")]
            _ if let Some(place) = ImagePlace::parse(text) => Ok(Self::Image(place)),
            #[cfg(not(feature = "images"))]
            Some(("docker" | "podman" | "oci" | "registry", _)) => Err(Error::FeatureDisabled("images")),
            _ => match printed_digest(text).filter(|_| Path::new(text).symlink_metadata().is_err()) {
                Some(digest) => Ok(Self::Hash(digest?)),
                None => Ok(Self::Path(text.into())),
            },
        }
    }

    /// All commits of a range, in the syntax of `git rev-list`.
    pub fn range(repository: PathBuf, range: &str) -> Result<Self, Error> {
        Self::commits(repository, range, true)
    }

    fn commits(repository: PathBuf, revision: &str, all: bool) -> Result<Self, Error> {
        if revision.starts_with('-') {
            return Err(SourceError::InvalidRevision(revision.to_owned()).into());
        }
        Ok(Self::Commits { repository, revision: revision.to_owned(), all })
    }
}

/// Reads a SHA-256 as other tools print it. Returns `None` for any other text, and an error if `sha256:` announces a digest that is
/// abbreviated or malformed.
pub(crate) fn printed_digest(text: &str) -> Option<Result<Hash, SourceError>> {
    // `./name` is always a path, and several lines cannot stand for one artifact.
    if text.starts_with(['.', '/']) || text.trim().contains('\n') {
        return None;
    }
    if let Ok([listed]) = hash_list::parse(text.trim().as_bytes()).as_deref() {
        return Some(Ok(listed.sha256));
    }
    let pinned = text.trim().rsplit('@').next()?.to_ascii_lowercase();
    let digest = Hash::from_hex(pinned.strip_prefix("sha256:")?);
    Some(digest.map_err(|source| SourceError::InvalidHash { text: text.to_owned(), source }))
}

/// Tells the path from the revision, which is HEAD if there is none.
///
/// Both may hold an `@`: a folder `job@2`, a tag `pkg@1.2.3`. So the path is one that exists. If several do, the shortest
/// revision counts that the repository knows, and only then is the whole text a repository's path.
fn split_revision(text: &str) -> (&str, &str) {
    let places = text.rmatch_indices('@').map(|(place, _)| place);
    let places = places.filter(|place| !text[*place..].starts_with("@{"));
    let mut readings: Vec<(&str, &str)> = places.map(|place| (&text[..place], &text[place + 1..])).collect();
    let Some(usual) = readings.first().copied() else {
        return (text, "HEAD");
    };
    readings.retain(|(path, revision)| !revision.is_empty() && Path::new(path).is_dir());
    if is_repository(Path::new(text)) {
        readings.push((text, "HEAD"));
    }
    match readings[..] {
        [] => usual,
        [only] => only,
        [first, ..] => {
            let known = |(path, revision): &&(&str, &str)| git::knows(Path::new(path), revision);
            readings.iter().find(known).copied().unwrap_or(first)
        }
    }
}

/// Whether a path with an `@` leads to a repository. The copy of a release in a folder `app@1.2`, within some other
/// repository, does not: HEAD is not a commit of that copy.
fn is_repository(path: &Path) -> bool {
    path.is_dir() && git::place_in_repository(path).is_ok_and(|place| !place.contains('@'))
}

/// Reads a package URL with a version, a range or neither.
pub(super) fn parse_package(text: &str) -> Result<Package, SourceError> {
    Package::parse_with_range(text)
        .map_err(|problem| SourceError::InvalidRange { text: text.to_owned(), problem })?
        .ok_or_else(|| SourceError::InvalidPackage(text.to_owned()))
}

/// Whether a revision is a range. Two dots in a text that is searched for (`:/wip..`, `HEAD^{/wip..}`) make none.
fn is_range(revision: &str) -> bool {
    !revision.starts_with(":/") && revision.split(['{', '}']).step_by(2).any(|part| part.contains(".."))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> Result<Source, Error> {
        Source::parse(text)
    }

    fn commits(path: &str, revision: &str, all: bool) -> Source {
        Source::Commits { repository: path.into(), revision: revision.into(), all }
    }

    #[test]
    fn the_three_forms_are_told_apart() {
        assert_eq!(parse("src/main.rs").unwrap(), Source::Path("src/main.rs".into()));
        assert_eq!(parse(&format!("hash:{}", "AB".repeat(32))).unwrap(), Source::Hash(Hash::new([0xab; 32])));
        assert_eq!(parse("git://.@HEAD").unwrap(), commits(".", "HEAD", false));
        assert_eq!(parse("./hash:x").unwrap(), Source::Path("./hash:x".into()));
    }

    #[test]
    fn a_digest_can_be_written_as_other_tools_print_it() {
        let hex = "aB".repeat(32);
        for form in [
            "HEX",
            "sha256:HEX",
            "SHA256:HEX",
            "registry.example:5000/app:1@sha256:HEX",
            "docker-pullable://app@sha256:HEX",
            "HEX  dist/app@1.tar\n",
            "SHA256 (app.tar) = HEX",
        ] {
            assert_eq!(
                parse(&form.replace("HEX", &hex)).unwrap(),
                Source::Hash(Hash::new([0xab; 32])),
                "{form}"
            );
        }
        for path in ["./HEX", "./app@sha256:HEX", "blobs/HEX", "HEX.tar", "HEX  a\nHEX  b"] {
            let path = path.replace("HEX", &hex);
            assert_eq!(parse(&path).unwrap(), Source::Path(path.into()));
        }
        parse("sha256:abababababab").unwrap_err();
    }

    #[test]
    fn revisions_are_split_off_at_the_right_place() {
        assert_eq!(parse("git:///srv/repo").unwrap(), commits("/srv/repo", "HEAD", false));
        assert_eq!(parse("git:///srv/a@b/repo@v1").unwrap(), commits("/srv/a@b/repo", "v1", false));
        assert_eq!(parse("git://.@HEAD@{1}").unwrap(), commits(".", "HEAD@{1}", false));
        assert_eq!(parse("git://.@v1..v2").unwrap(), commits(".", "v1..v2", true));
    }

    #[test]
    fn folders_and_tags_may_hold_an_at_sign() {
        let dir = tempfile::tempdir().unwrap();
        let root = dir.path().display();
        for repository in ["repo", "job", "job@2"] {
            let run = |arguments: &[&str]| {
                let mut command = std::process::Command::new("git");
                command.arg("-C").arg(dir.path()).args(["-c", "user.name=A", "-c", "user.email=a@b"]);
                command.env("GIT_CONFIG_GLOBAL", "/dev/null").env("GIT_CONFIG_SYSTEM", "/dev/null");
                assert!(command.args(arguments).status().unwrap().success());
            };
            run(&["init", "-q", repository]);
            run(&["-C", repository, "commit", "-q", "--allow-empty", "-m", "one"]);
            run(&["-C", repository, "tag", "v1"]);
        }
        std::fs::create_dir(dir.path().join("job@2/app@1.2")).unwrap();
        for (text, path, revision) in [
            ("repo@pkg@1.2.3", "repo", "pkg@1.2.3"),
            ("repo@@scope/pkg@2.0.0", "repo", "@scope/pkg@2.0.0"),
            ("repo@pkg@1.0..pkg@1.1", "repo", "pkg@1.0..pkg@1.1"),
            ("repo@@", "repo", "@"),
            ("job@2", "job@2", "HEAD"),
            ("job@2@v1", "job@2", "v1"),
            ("job@v1", "job", "v1"),
            ("job@3", "job", "3"),
            ("job@2/app@1.2", "job", "2/app@1.2"),
            ("gone@pkg@1.2.3", "gone@pkg", "1.2.3"),
        ] {
            let expected = commits(&format!("{root}/{path}"), revision, revision.contains(".."));
            assert_eq!(parse(&format!("git://{root}/{text}")).unwrap(), expected, "{text}");
        }
    }

    #[test]
    fn dots_in_a_text_to_search_for_make_no_range() {
        for (revision, all) in [(":/wip...", false), ("HEAD^{/wip..}", false), ("HEAD^{/a..b}..HEAD", true)] {
            assert_eq!(parse(&format!("git://.@{revision}")).unwrap(), commits(".", revision, all));
        }
    }

    #[test]
    fn what_cannot_be_meant_is_a_usage_error() {
        for text in ["hash:12", "hash:", "git://", "git://@HEAD", "git://.@", "git://.@--output=x"] {
            assert!(matches!(parse(text), Err(Error::Source(_))), "{text}");
        }
        assert!(Source::range(".".into(), "--all").is_err());
    }
}
