//! The packages that are tar archives: npm packages, crates, sdists and the packages of apk-tools 2.
//!
//! A tar archive has no index, and several tools write the metadata last, so the search is bounded instead. It ends at a second
//! top-level directory or after [`SEARCH_BYTES`], unless the names so far are those of a package: see [`Search::note`].

use std::io::{self, Read};

use quorate_verdict::Package;

use super::input::{Input, text, within};
use super::metadata::{
    MAX_FIELDS_BYTES, MAX_MANIFEST_BYTES, apk_pkginfo, cargo_toml, package_json, python_pkg_info,
};
use super::walk::{Next, walk};

/// How much of any archive is unpacked.
pub(super) const SEARCH_BYTES: u64 = 64 << 20;
/// How much of an archive that looks like a package is unpacked.
const PACKAGE_SEARCH_BYTES: u64 = 4 << 30;
/// The directory that `npm pack` writes. npm installs from a directory of any name, and the `@types` packages have others.
const NPM_ROOT: &str = "package";

#[derive(Default)]
struct Search {
    /// The first top-level directory.
    root: Option<String>,
    /// Whether any file but the signatures of an apk has been seen.
    has_files: bool,
    is_signed: bool,
    /// Whether the names are those of a package, so that damage is an error.
    is_likely: bool,
    /// Whether it has a file that only `cargo package` writes.
    is_from_cargo: bool,
    packages: Vec<Package>,
    /// The search continues after `Cargo.toml`, because the sdist of a Rust extension has one too.
    cargo: Option<io::Result<Package>>,
    /// A `package.json` outside of [`NPM_ROOT`]. It counts only if nothing else names the archive.
    npm: Option<Package>,
}

pub(super) fn read(file: Input<'_>) -> io::Result<Vec<Package>> {
    let mut search = Search { is_likely: file.has_package_name, ..Search::default() };
    let end = walk(file.rest(0), SEARCH_BYTES, |path, contents| {
        search.visit(path, contents).map_err(within(&path.join("/")))
    });
    let Search { is_likely, is_signed, has_files, is_from_cargo, mut packages, cargo, npm, .. } = search;
    match cargo {
        Some(Ok(package)) => packages.push(package),
        Some(Err(error)) if is_from_cargo && packages.is_empty() => return Err(error),
        _ => {}
    }
    if packages.is_empty() {
        packages.extend(npm);
    }
    match end {
        Err(error) if is_likely || (is_signed && !has_files) => Err(within("the tar archive")(error)),
        _ => Ok(packages),
    }
}

impl Search {
    fn visit(&mut self, path: &[&str], contents: &mut dyn Read) -> io::Result<Next> {
        match *path {
            [name] if name.starts_with(".SIGN.") => self.is_signed = true,
            [".PKGINFO"] if !self.has_files => {
                self.is_likely = true;
                self.packages = apk_pkginfo(&text(contents, MAX_FIELDS_BYTES)?)?;
                return Ok(Next::Stop);
            }
            [] | [_] => self.has_files = true,
            [root, ref below @ ..] => {
                self.has_files = true;
                self.note(root, below);
                if *self.root.get_or_insert_with(|| root.to_owned()) != root && !self.is_likely {
                    return Ok(Next::Stop);
                }
                if let [name] = below {
                    self.manifest(root, name, contents)?;
                }
            }
        }
        Ok(match (self.packages.is_empty(), self.is_likely) {
            (false, _) => Next::Stop,
            (true, true) => Next::Within(PACKAGE_SEARCH_BYTES),
            (true, false) => Next::Within(SEARCH_BYTES),
        })
    }

    /// Notes whether the path is typical of an npm package, a crate or an sdist. The last two have the directory `NAME-VERSION`.
    fn note(&mut self, root: &str, below: &[&str]) {
        let has_version = root.split('-').skip(1).any(|part| part.starts_with(|c: char| c.is_ascii_digit()));
        let is_python = matches!(
            below,
            ["setup.py" | "pyproject.toml"]
                | [_, "__init__.py"]
                | ["src" | "python" | "lib", _, "__init__.py"]
        );
        self.is_from_cargo |= matches!(below, [".cargo_vcs_info.json" | "Cargo.toml.orig"]);
        self.is_likely |= root == NPM_ROOT
            || self.is_from_cargo
            || matches!(below, ["PKG-INFO"])
            || (has_version && is_python);
    }

    /// Reads a file of the top-level directory if it can name the package.
    fn manifest(&mut self, root: &str, name: &str, contents: &mut dyn Read) -> io::Result<()> {
        match name {
            "PKG-INFO" => self.packages.extend(python_pkg_info(&text(contents, MAX_FIELDS_BYTES)?)?),
            "package.json" => match text(contents, MAX_MANIFEST_BYTES).and_then(|it| package_json(&it)) {
                read if root == NPM_ROOT => self.packages.extend(read?.map(|(package, _)| package)),
                // A private application is in no registry, but malware that imitates its name may be.
                Ok(Some((package, false))) => self.npm = Some(package),
                _ => {}
            },
            "Cargo.toml" => {
                let read = text(contents, MAX_MANIFEST_BYTES).and_then(|it| cargo_toml(&it));
                // Cargo unpacks a crate only from this directory.
                let is_crate = |it: &Package| root == format!("{}-{}", it.name(), it.version());
                self.cargo = read.map(|it| it.filter(is_crate)).map_err(within("Cargo.toml")).transpose();
            }
            _ => {}
        }
        Ok(())
    }
}
