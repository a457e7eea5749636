//! What apt tells a `DPkg::Pre-Install-Pkgs` hook, in version 3 of that protocol (apt.conf(5)).
//!
//! The protocol does not say where a file came from, so `apt-cache` is asked which repositories offer its version.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use percent_encoding::percent_decode_str;

use super::file::{LOCAL, PackageFile, UNKNOWN};
use super::repositories::Repositories;
use super::uri::redact;

/// apt describes an index by its URI and this text. The default has the suite, which like the URI can contain spaces.
const DESCRIBE_BY_URI: [&str; 4] = [
    "-o",
    "Acquire::IndexTargets::deb::Packages::Description=Packages",
    "-o",
    "Acquire::IndexTargets::deb::Packages::flatDescription=Packages",
];

/// The methods that always put a package into apt's cache. Others can pass dpkg a file from anywhere.
const DOWNLOADING: [&str; 8] = ["http", "https", "tor+http", "tor+https", "ftp", "ssh", "rsh", "copy"];

/// Why a transaction cannot be checked.
#[derive(Debug, thiserror::Error)]
pub enum AptError {
    /// The input is not version 3 of the protocol.
    #[error("expected version 3 of apt's hook protocol, but got {0:?}")]
    Protocol(String),
    /// `apt-cache` failed.
    #[error("apt-cache cannot list the repositories of the packages: {0}")]
    Cache(String),
}

/// The files that apt is about to pass to dpkg.
#[derive(Debug)]
pub struct Transaction {
    /// The options that select apt's directories and architectures, as `NAME=VALUE`.
    options: Vec<String>,
    /// Each file, with its package as apt's commands take it.
    files: Vec<(String, PackageFile)>,
}

impl Transaction {
    /// Parses the hook's standard input. A line that is not understood is an error, because it could name a file.
    pub fn parse(input: &str) -> Result<Self, AptError> {
        let malformed = |line: &str| AptError::Protocol(quorate_core::display::shorten(&redact(line), 200));
        let (head, actions) = input
            .split_once("\n\n")
            .filter(|(head, _)| head.lines().next() == Some("VERSION 3"))
            .ok_or_else(|| malformed(input))?;
        let needed = ["Dir", "RootDir", "APT::Architecture", "DPkg::Chroot-Directory"];
        let is_needed = |line: &&str| {
            needed.iter().any(|it| line.get(..it.len()).is_some_and(|start| start.eq_ignore_ascii_case(it)))
        };
        let options =
            head.lines().filter(is_needed).map(|it| percent_decode_str(it).decode_utf8_lossy().into());
        let mut files = Vec::new();
        for line in actions.lines() {
            let [name, _, _, _, _, version, architecture, _, action] =
                line.splitn(9, ' ').collect::<Vec<_>>()[..]
            else {
                return Err(malformed(line));
            };
            match action {
                "**CONFIGURE**" | "**REMOVE**" => {}
                path if path.starts_with('/') => {
                    let file = PackageFile {
                        path: path.into(),
                        kind: "deb".to_owned(),
                        name: name.to_owned(),
                        version: version.to_owned(),
                        repositories: Vec::new(),
                    };
                    let argument = if architecture == "all" {
                        name.to_owned()
                    } else {
                        format!("{name}:{architecture}")
                    };
                    files.push((argument, file));
                }
                _ => return Err(malformed(line)),
            }
        }
        Ok(Self { options: options.collect(), files })
    }

    /// Whether it only removes or configures packages.
    pub fn is_empty(&self) -> bool {
        self.files.is_empty()
    }

    /// The native architecture of the system, which apt substitutes for `$(ARCH)`.
    pub fn architecture(&self) -> Option<&str> {
        self.option("APT::Architecture")
    }

    fn option(&self, name: &str) -> Option<&str> {
        let mut options = self.options.iter().filter_map(|it| it.split_once('='));
        options.find(|(key, _)| key.eq_ignore_ascii_case(name)).map(|(_, value)| value)
    }

    /// The files, with their repositories if that decides their policy. Also tells `repositories` the machine's architecture.
    pub fn files_for(self, repositories: &mut Repositories) -> Result<Vec<PackageFile>, AptError> {
        if let Some(architecture) = self.architecture() {
            repositories.set_architecture(architecture);
        }
        if repositories.is_uniform() { Ok(self.into_files()) } else { self.into_located_files() }
    }

    /// The files, without their repositories.
    pub fn into_files(self) -> Vec<PackageFile> {
        self.files.into_iter().map(|(_, file)| file).collect()
    }

    /// The files with the URIs of their repositories. Blocks while `apt-cache` runs.
    pub fn into_located_files(self) -> Result<Vec<PackageFile>, AptError> {
        if self.files.is_empty() {
            return Ok(Vec::new());
        }
        let archives = self.run("apt-config", ["shell", "A", "Dir::Cache::archives/d"])?;
        let archives =
            archives.trim_end().trim_start_matches("A='").trim_end_matches('\'').replace(r"'\''", "'");
        let packages = self.files.iter().map(|(argument, _)| argument.as_str());
        let table =
            self.run("apt-cache", DESCRIBE_BY_URI.into_iter().chain(["madison", "--"]).chain(packages))?;
        // The paths are then relative to that directory, so they do not show where a file came from.
        let is_chrooted = self.option("DPkg::Chroot-Directory").is_some_and(|it| it != "/");
        let mut files = self.into_files();
        if is_chrooted {
            files.iter_mut().for_each(|file| file.repositories = unknown_origin());
        } else {
            locate(&mut files, &table, archives.as_ref());
        }
        Ok(files)
    }

    fn run<'a>(
        &self,
        program: &str,
        arguments: impl IntoIterator<Item = &'a str>,
    ) -> Result<String, AptError> {
        let options = self.options.iter().flat_map(|option| ["-o", option]);
        let mut command = Command::new(program);
        command.args(options).args(arguments).env("LC_ALL", "C").stdin(Stdio::null());
        let output = command.output().map_err(|error| AptError::Cache(format!("{program}: {error}")))?;
        if !output.status.success() {
            return Err(AptError::Cache(redact(String::from_utf8_lossy(&output.stderr).trim())));
        }
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    }
}

/// `table` has lines such as `xz | 5.4-1 | https://deb.example/debian Packages`.
fn locate(files: &mut [PackageFile], table: &str, archives: &Path) {
    let mut offers = BTreeMap::<_, Vec<_>>::new();
    for line in table.lines().filter_map(|line| line.strip_suffix(" Packages")) {
        if let [package, version, uri] = line.splitn(3, " | ").collect::<Vec<_>>()[..] {
            let name = package.split(':').next().unwrap_or(package);
            offers.entry((name.trim(), version.trim())).or_default().push(uri);
        }
    }
    for file in files {
        let offered = offers.get(&(file.name.as_str(), file.version.as_str())).map_or(&[][..], Vec::as_slice);
        file.repositories = if file.path.parent() != Some(archives) {
            origins_outside_cache(&file.path, offered)
        } else if offered.is_empty() {
            unknown_origin()
        } else {
            offered.iter().map(|uri| (*uri).to_owned()).collect()
        };
    }
}

fn unknown_origin() -> Vec<String> {
    vec![UNKNOWN.to_owned(), LOCAL.to_owned()]
}

/// A file that the user named can claim the name and version of any package, but it is not where apt keeps that one.
fn origins_outside_cache(path: &Path, offered: &[&str]) -> Vec<String> {
    let mut origins = Vec::new();
    let mut is_certain = false;
    for uri in offered {
        let method = uri.split(':').next().unwrap_or_default();
        let is_inside = directories(uri).iter().any(|directory| path.starts_with(directory));
        is_certain |= is_inside;
        if is_inside || (method != "file" && !DOWNLOADING.contains(&method)) {
            origins.push((*uri).to_owned());
        }
    }
    if !is_certain && !origins.is_empty() {
        origins.push(LOCAL.to_owned());
    }
    origins
}

/// The local directories that are known to hold a repository: its own, or those in its list of mirrors.
fn directories(uri: &str) -> Vec<PathBuf> {
    let decode = |path: &str| PathBuf::from(&*percent_decode_str(path).decode_utf8_lossy());
    match uri.split_once(':') {
        // apt reports the root directory without its slash.
        Some(("file", directory)) => vec![Path::new("/").join(decode(directory))],
        Some(("mirror+file" | "mirror+copy", list)) => {
            // If the list is compressed or unreadable, the origin of the file stays uncertain.
            let list = std::fs::read_to_string(decode(list)).unwrap_or_default();
            let mirrors = list.lines().filter_map(|line| line.split('\t').next()?.strip_prefix("file:"));
            mirrors.map(decode).filter(|it| it.is_absolute()).collect()
        }
        _ => Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const INPUT: &str = "VERSION 3\nAPT::Architecture=amd64\nDir=/my%20root\nAcquire::x=y\n\n\
        a - - none < 1:2-3 i386 same /cache/a 1.deb\nb 1 all none > - - none **REMOVE**\n\
        a - - none < 1:2-3 i386 same **CONFIGURE**\n";

    #[test]
    fn only_files_to_unpack_are_listed() {
        let transaction = Transaction::parse(INPUT).unwrap();
        assert_eq!(transaction.options, ["APT::Architecture=amd64", "Dir=/my root"]);
        let [(argument, file)] = &transaction.files[..] else { panic!("{transaction:?}") };
        assert_eq!((argument.as_str(), file.version.as_str()), ("a:i386", "1:2-3"));
        assert_eq!(file.path, Path::new("/cache/a 1.deb"));
    }

    #[test]
    fn another_protocol_or_an_unknown_line_is_an_error() {
        let changed = [("VERSION 3", "VERSION 2"), ("**REMOVE**", "**ERROR**"), (" i386 same /", " /")];
        for input in changed
            .map(|(old, new)| INPUT.replace(old, new))
            .into_iter()
            .chain(["".into(), "/a.deb\n".into()])
        {
            Transaction::parse(&input).unwrap_err();
        }
    }

    #[test]
    fn a_local_file_does_not_belong_to_the_repository_whose_version_it_claims() {
        let table = " a:i386 | 1:2-3 | https://r.example/d Packages\n\
            a:i386 | 1:2-3 | file:/srv/r Packages\n a | 1:2-3 | https://s.example s/main Sources\n\
            a:i386 | 9 | https://t.example Packages\n";
        let repositories = |path: &str| {
            let mut files = Transaction::parse(&INPUT.replace("/cache/a 1.deb", path)).unwrap().into_files();
            locate(&mut files, table, "/cache/".as_ref());
            files[0].repositories.join(" ")
        };
        assert_eq!(repositories("/cache/a.deb"), "https://r.example/d file:/srv/r");
        assert_eq!(repositories("/srv/r/./a.deb"), "file:/srv/r");
        assert_eq!(repositories("/home/a.deb"), "");
    }

    #[test]
    fn a_file_of_uncertain_origin_has_every_possible_repository() {
        let repositories = |table: &str, archives: &str| {
            let mut files = Transaction::parse(INPUT).unwrap().into_files();
            locate(&mut files, table, archives.as_ref());
            files.remove(0).repositories
        };
        assert_eq!(repositories("", "/cache"), ["*", "local"]);
        assert_eq!(
            repositories("a | 1:2-3 | cdrom://Disc 1 Packages", "/other"),
            ["cdrom://Disc 1", "local"]
        );
    }
}
