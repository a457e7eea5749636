//! Finds the artifacts that were named: walks directories, lists commits.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::fs;
use std::path::{Path, PathBuf};

use quorate_client::files::{FileError, read_list};
use quorate_verdict::{Artifact, Identity, Kind, Package, hash_list};

use super::digest::{self, Found};
use super::exclude::Excludes;
use super::parse::{Source, parse_package};
use super::{folder, git};
use crate::error::{Error, SourceError};
use crate::observer::{Notice, Skipped};

/// What was found, in the order of the arguments; within a directory, in the order of the names' bytes.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Collected {
    /// Artifacts and files to be read.
    pub(crate) found: Vec<Found>,
    /// Symbolic links below directories: not followed, because they may lead out of them.
    links: Vec<PathBuf>,
    /// Sockets, pipes and devices: not read.
    special: Vec<PathBuf>,
    /// The directories whose entries were collected.
    directories: Vec<PathBuf>,
    /// The links and special files that nothing in `found` stands for.
    pub(crate) unchecked: Vec<Unchecked>,
    /// What the SBOMs describe.
    pub(crate) subjects: Vec<Artifact>,
    /// What may not be as it was meant.
    pub(crate) warnings: Vec<Notice>,
}

/// Finds everything but what is `excluded` below directories.
pub(crate) fn collect(sources: &[Source], excluded: &[String]) -> Result<Collected, Error> {
    let mut collected = Collected::default();
    let mut excludes = Excludes::new(excluded);
    for source in sources {
        match source {
            Source::Path(path) => collected.path(path, &mut excludes)?,
            Source::Commits { repository, revision, all } => {
                let mut commits = git::commits(repository, revision, *all)?;
                // The wrapper's key takes a walk through the history, which is too slow for each commit of a range.
                for commit in commits.iter_mut().filter(|_| !all) {
                    commit.aliases.extend(git::key_of_wrapper(repository, commit).map(Identity::Digest));
                }
                collected.found.extend(commits.into_iter().map(Found::Ready));
            }
            Source::Hash(hash) => collected.found.push(Found::Ready(Artifact::from_hash(*hash))),
            Source::Folder(root) => {
                let paths = below(root, &mut excludes)?
                    .into_iter()
                    .filter(|(_, kind)| !kind.is_dir())
                    .map(|(path, _)| path)
                    .collect();
                collected.found.push(Found::Ready(folder::artifact(root, paths)?));
            }
            #[cfg(feature = "images")]
            Source::Image(place) => collected.found.extend(place.read()?.into_iter().map(Found::Ready)),
            #[cfg(feature = "repositories")]
            Source::Repository(place, signers) => {
                let packages = place.read(signers, &mut collected.warnings)?;
                collected.found.extend(packages.into_iter().map(Found::Ready));
            }
            Source::Package(package) => collected.package(package, None),
            Source::BuiltPackage { package, source } => collected.package(package, Some(source)),
            Source::Components(path) => collected.components(path)?,
            Source::HashList(path) => {
                let listed = hash_list::parse(&read_list(path)?)
                    .map_err(|source| SourceError::HashList { path: path.clone(), source })?;
                collected.found.extend(listed.into_iter().map(Found::Ready));
            }
        }
    }
    let unused = excludes.unused().map(|written| Notice::UnusedExclude(written.to_owned()));
    collected.warnings.extend(unused);
    if collected.found.is_empty() {
        return Err(SourceError::NothingFound(collected.skipped()).into());
    }
    let files = collected.found.iter().filter_map(|found| match found {
        Found::File(path) => Some(path),
        Found::Ready(_) => None,
    });
    collected.unchecked =
        uncovered(&collected.links, &collected.special, files.chain(&collected.directories));
    Ok(collected)
}

/// Hashes the single artifact that `name` refers to, in the syntax of [`Source::parse`]. Blocks while it reads.
pub fn identify(name: impl AsRef<OsStr>) -> Result<Artifact, Error> {
    let name = name.as_ref();
    let found = match Source::parse(name)? {
        Source::Path(path) => return digest::file(&path),
        source => collect(&[source], &[])?.found,
    };
    match <[Found; 1]>::try_from(found) {
        Ok([Found::Ready(artifact)]) => Ok(artifact),
        _ => Err(SourceError::NotSingle(name.to_string_lossy().into_owned()).into()),
    }
}

/// The contents of an SBOM.
#[derive(Debug)]
pub struct ParsedSbom {
    pub(crate) format: &'static str,
    /// What the SBOM lists.
    pub components: Vec<Artifact>,
    /// What the SBOM describes. It needs no record, and its key has none: only its aliases count.
    pub subject: Option<Artifact>,
    pub(crate) notices: Vec<Notice>,
    pub(crate) unnamed: Vec<String>,
    /// The lines, if it is a list of package URLs.
    listed: Vec<String>,
}

/// Parses an SBOM. `name` identifies the document in errors and notices.
pub fn parse_sbom(name: impl ToString, bytes: &[u8]) -> Result<ParsedSbom, Error> {
    let sbom = quorate_verdict::Sbom::parse(bytes)
        .map_err(|source| SourceError::Sbom { name: name.to_string(), source })?;
    let notice = |component| Notice::UnnamedComponent { sbom: name.to_string(), component };
    let notices = sbom.unnamed.iter().cloned().map(notice).collect();
    let subject = Artifact::sbom_subject(&name.to_string());
    let subject = Some(Artifact { aliases: sbom.subject, ..subject }).filter(|it| !it.aliases.is_empty());
    Ok(ParsedSbom {
        format: sbom.format,
        components: sbom.components,
        subject,
        notices,
        unnamed: sbom.unnamed,
        listed: sbom.listed,
    })
}

impl Collected {
    /// What was found and skipped; `None` if nothing was.
    pub(crate) fn skipped(&self) -> Option<Skipped> {
        let (links, special) = (self.links.len(), self.special.len());
        (links + special > 0).then_some(Skipped { links, special })
    }

    /// A path that was named itself, so that a symbolic link is followed, and nothing leaves it out: `authenticate` must
    /// not pass over an artifact that it is asked about.
    fn path(&mut self, path: &Path, excludes: &mut Excludes) -> Result<(), Error> {
        let metadata = fs::metadata(path).map_err(FileError::io("read", path))?;
        let parent = path.parent().unwrap_or(path);
        if excludes.leave_out(path, parent, metadata.is_dir()) {
            self.warnings.push(Notice::NotExcluded(path.to_owned()));
        }
        if metadata.is_dir() {
            return self.directory(path, excludes);
        }
        if !metadata.is_file() {
            return Err(SourceError::NotFileOrDirectory(path.to_owned()).into());
        }
        self.found.push(Found::File(path.to_owned()));
        Ok(())
    }

    fn directory(&mut self, directory: &Path, excludes: &mut Excludes) -> Result<(), Error> {
        self.directories.push(directory.to_owned());
        for (path, kind) in below(directory, excludes)? {
            if kind.is_file() {
                self.found.push(Found::File(path));
            } else if kind.is_dir() {
                self.directories.push(path);
            } else if kind.is_symlink() {
                self.links.push(path);
            } else {
                self.special.push(path);
            }
        }
        Ok(())
    }

    fn package(&mut self, package: &Package, source: Option<&Package>) {
        let artifact = Artifact::from_package(package.clone(), Kind::Package).built_from(source.cloned());
        if package.version().is_empty() {
            self.warnings.push(Notice::UnversionedPackage(artifact.name.clone()));
        }
        self.found.push(Found::Ready(artifact));
    }

    fn components(&mut self, path: &Path) -> Result<(), Error> {
        let ParsedSbom { components, subject, notices, listed, .. } =
            parse_sbom(path.display(), &read_list(path)?)?;
        self.subjects.extend(subject);
        self.warnings.extend(notices);
        if components.is_empty() {
            return Err(SourceError::EmptySbom(path.to_owned()).into());
        }
        self.found.extend(with_listed_ranges(components, &listed)?.into_iter().map(Found::Ready));
        Ok(())
    }
}

/// A line of a list that does not name one version means what it would as an argument.
fn with_listed_ranges(mut components: Vec<Artifact>, lines: &[String]) -> Result<Vec<Artifact>, Error> {
    let (mut replaced, mut typed) = (BTreeSet::new(), Vec::new());
    for line in lines {
        let package = parse_package(line)?;
        if package.version().is_empty() || package.range().is_ok_and(|range| range.is_some()) {
            replaced.extend(Package::parse(line).map(|listed| listed.key()));
            typed.push(Artifact::from_package(package, Kind::Package));
        }
    }
    components.retain(|component| !replaced.contains(&component.sha256));
    components.extend(typed);
    Ok(components)
}

/// Everything below a directory. A list instead of recursion: whoever made it chose its depth.
fn below(directory: &Path, excludes: &mut Excludes) -> Result<Vec<(PathBuf, fs::FileType)>, Error> {
    let (mut pending, mut found) = (entries(directory)?, Vec::new());
    while let Some(path) = pending.pop() {
        let kind = fs::symlink_metadata(&path).map(|metadata| metadata.file_type());
        // What is left out may vanish meanwhile, as temporary files do.
        if excludes.leave_out(&path, directory, kind.as_ref().is_ok_and(|kind| kind.is_dir())) {
            continue;
        }
        let kind = kind.map_err(FileError::io("read", &path))?;
        if kind.is_dir() {
            pending.append(&mut entries(&path)?);
        }
        found.push((path, kind));
    }
    Ok(found)
}

/// The paths in a directory, by name, the last one first.
fn entries(directory: &Path) -> Result<Vec<PathBuf>, Error> {
    let mut names = Vec::new();
    for entry in fs::read_dir(directory).map_err(FileError::io("list", directory))? {
        names.push(entry.map_err(FileError::io("list", directory))?.file_name());
    }
    names.sort_by(|one, other| other.cmp(one));
    Ok(names.into_iter().map(|name| directory.join(name)).collect())
}

/// A directory entry whose contents were not hashed, so that a check of the directory's files says nothing about it.
///
/// Links are never followed, because they can lead anywhere. A link to something that is checked anyway, such as `libz.so` beside
/// `libz.so.1`, needs no check of its own. Any other link could have replaced a trusted file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Unchecked {
    /// The path as it was found.
    pub path: PathBuf,
    /// An explanation for users. It can quote the target of a link, so escape it before displaying it.
    pub reason: String,
}

/// Returns the special files, and the links whose targets are not among the `checked` files and directories.
fn uncovered<'a>(
    links: &[PathBuf],
    special: &[PathBuf],
    checked: impl Iterator<Item = &'a PathBuf>,
) -> Vec<Unchecked> {
    let mut unchecked = Vec::new();
    if !links.is_empty() {
        let checked: BTreeSet<PathBuf> = checked.filter_map(|path| fs::canonicalize(path).ok()).collect();
        for link in links {
            let reason = match fs::canonicalize(link) {
                Ok(target) if checked.contains(&target) => continue,
                Ok(target) => format!("a symbolic link to {}, which was not checked", target.display()),
                Err(error) => format!("a symbolic link that cannot be resolved: {error}"),
            };
            unchecked.push(Unchecked { path: link.clone(), reason });
        }
    }
    let reason = "a socket, a pipe or a device, which has no bytes to hash";
    unchecked.extend(special.iter().map(|path| Unchecked { path: path.clone(), reason: reason.to_owned() }));
    unchecked
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;

    fn tree() -> tempfile::TempDir {
        let dir = tempfile::tempdir().unwrap();
        for (name, text) in
            [("b/two", "2"), ("b/deep/three", "3"), ("a", "1"), (".git/config", "x"), ("b.txt", "4")]
        {
            let path = dir.path().join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        }
        symlink("/etc/passwd", dir.path().join("b/link")).unwrap();
        symlink(dir.path(), dir.path().join("b/loop")).unwrap();
        dir
    }

    fn names(dir: &Path, collected: &Collected) -> Vec<String> {
        let name = |found: &Found| match found {
            Found::File(path) => path.strip_prefix(dir).unwrap().display().to_string(),
            Found::Ready(artifact) => artifact.name.clone(),
        };
        collected.found.iter().map(name).collect()
    }

    #[test]
    fn directories_are_walked_in_order_and_links_are_not_followed() {
        let dir = tree();
        let collected = collect(&[Source::Path(dir.path().into())], &[]).unwrap();
        assert_eq!(names(dir.path(), &collected), [".git/config", "a", "b/deep/three", "b/two", "b.txt"]);
        assert_eq!(collected.skipped().unwrap().to_string(), "2 symbolic links not followed");
    }

    #[test]
    fn a_link_is_unchecked_unless_its_target_is_checked() {
        let dir = tree();
        for (target, link) in [("a", "to-file"), ("b/deep", "to-directory"), ("gone", "dangling")] {
            symlink(target, dir.path().join(link)).unwrap();
        }
        let _socket = std::os::unix::net::UnixListener::bind(dir.path().join("socket")).unwrap();
        let unchecked = |sources: &[&str], excluded: &[String]| {
            let sources: Vec<_> = sources.iter().map(|name| Source::Path(dir.path().join(name))).collect();
            let unchecked = collect(&sources, excluded).unwrap().unchecked;
            unchecked
                .iter()
                .map(|it| it.path.strip_prefix(dir.path()).unwrap().display().to_string())
                .collect::<Vec<_>>()
        };
        assert_eq!(unchecked(&[""], &[]), ["b/link", "dangling", "socket"]);
        let excluded = ["a", "deep", "socket", "dangling"].map(str::to_owned);
        assert_eq!(unchecked(&[""], &excluded), ["b/link", "to-directory", "to-file"]);
        assert_eq!(unchecked(&["b", "b/link"], &[]), ["b/loop"]);
    }

    #[test]
    fn excluded_names_are_left_out_at_any_depth() {
        let dir = tree();
        let collected = collect(&[Source::Path(dir.path().into())], &[".git".into(), "deep".into()]).unwrap();
        assert_eq!(names(dir.path(), &collected), ["a", "b/two", "b.txt"]);
    }

    #[test]
    fn what_left_nothing_out_is_told() {
        let dir = tree();
        let sources = [Source::Path(dir.path().into())];
        let written = ["*.txt", "b/deep/", ".git/", "a/", "b/gone"].map(str::to_owned);
        let collected = collect(&sources, &written).unwrap();
        assert_eq!(names(dir.path(), &collected), ["a", "b/two"]);
        assert_eq!(collected.warnings, ["a/", "b/gone"].map(|unused| Notice::UnusedExclude(unused.into())));
    }

    #[test]
    fn what_was_named_itself_is_never_left_out_and_that_is_told() {
        let dir = tree();
        let sources = ["a", "b"].map(|name| Source::Path(dir.path().join(name)));
        let collected = collect(&sources, &["b".into()]).unwrap();
        assert_eq!(names(dir.path(), &collected), ["a", "b/deep/three", "b/two"]);
        assert_eq!(collected.warnings, [Notice::NotExcluded(dir.path().join("b"))]);
    }

    #[test]
    fn a_link_that_was_named_itself_is_followed() {
        let dir = tree();
        symlink(dir.path().join("b"), dir.path().join("named")).unwrap();
        let collected = collect(&[Source::Path(dir.path().join("named"))], &[]).unwrap();
        assert_eq!(names(dir.path(), &collected), ["named/deep/three", "named/two"]);
    }

    #[test]
    fn a_missing_path_and_an_empty_directory_are_errors() {
        let dir = tempfile::tempdir().unwrap();
        let error = collect(&[Source::Path(dir.path().into())], &[]).unwrap_err();
        assert!(matches!(error, Error::Source(SourceError::NothingFound(None))), "{error}");
        let error = collect(&[Source::Path(dir.path().join("gone"))], &[]).unwrap_err();
        assert!(error.to_string().contains("gone"), "{error}");
    }

    #[test]
    fn an_error_in_a_list_of_hashes_names_the_file() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("SHA256SUMS");
        fs::write(&path, "# sums\napp.tar: OK\n").unwrap();
        let error = collect(&[Source::HashList(path)], &[]).unwrap_err();
        assert!(error.to_string().contains("SHA256SUMS: line 2"), "{error}");
    }
}
