//! Turns the metadata files of each ecosystem into packages.
//!
//! Contract: every package has a name and a version of bounded length, and its URL can be read back.

use std::collections::BTreeMap;
use std::io;

use quorate_verdict::Package;
use serde_json::value::RawValue;

/// The limit for a file of fields. That of a Python package includes its README, at times with images.
pub(super) const MAX_FIELDS_BYTES: u64 = 32 << 20;
/// The limit for `package.json` and `Cargo.toml`, which need many times their size when they are parsed.
pub(super) const MAX_MANIFEST_BYTES: u64 = 4 << 20;
/// The limit for a name or a version. Each is also part of a file name, which has at most 255 bytes.
pub(super) const MAX_VALUE_BYTES: usize = 1024;

/// `kind` is the type of the package URL, and `name` includes any namespace.
pub(super) fn package(kind: &str, name: &str, version: &str) -> io::Result<Package> {
    let (name, version) = (name.trim(), version.trim());
    for (field, value) in [("name", name), ("version", version)] {
        if value.is_empty() {
            return Err(io::Error::other(format!("it states no {field}")));
        }
        check(field, value)?;
    }
    let package =
        Package::of_distribution(kind, name, version).filter(|_| !name.split('/').any(str::is_empty));
    package.ok_or_else(|| io::Error::other(format!("{name:?} is not the name of a package")))
}

fn check(field: &str, value: &str) -> io::Result<()> {
    if value.len() > MAX_VALUE_BYTES || value.contains(char::is_control) {
        let problem = format!("has a control character or more than {MAX_VALUE_BYTES} bytes");
        return Err(io::Error::other(format!("its {field} {problem}")));
    }
    Ok(())
}

/// A package of a distribution, followed by the source package that `source` names.
pub(super) fn built(kind: &str, name: &str, version: &str, source: &str) -> io::Result<Vec<Package>> {
    let package = package(kind, name, version)?;
    let source = source.replace('\t', " ");
    check("source package", &source)?;
    let source = package.source(&source);
    Ok([package].into_iter().chain(source).collect())
}

/// The first value of a field in the first paragraph of a text in the style of mail headers. It is empty if there is none.
pub(super) fn header(text: &str, field: &str) -> String {
    let mut lines = text.trim_start().lines().take_while(|line| !line.is_empty());
    let first = lines.find_map(|line| {
        line.split_once(':').filter(|(name, _)| name.trim_end().eq_ignore_ascii_case(field))
    });
    let continued = lines.take_while(|line| line.starts_with([' ', '\t']));
    let value: String = first.map(|(_, value)| value).into_iter().chain(continued).collect();
    value.trim().to_owned()
}

/// The last value of a key in a text of `key = value` lines. It is empty if there is none.
fn property(text: &str, key: &str) -> String {
    let is_separator = |c: char| matches!(c, '=' | ':') || c.is_whitespace();
    let mut rests = text.rsplit(['\n', '\r']).filter_map(|line| line.trim_start().strip_prefix(key));
    let value = rests.find(|rest| rest.starts_with(is_separator)).unwrap_or_default();
    // Java writes a backslash before each `:`, `=`, `#` and `!`.
    value.trim_start_matches(is_separator).trim_end().replace('\\', "")
}

pub(super) fn debian_control(text: &str) -> io::Result<Vec<Package>> {
    built("deb", &header(text, "Package"), &header(text, "Version"), &header(text, "Source"))
}

pub(super) fn apk_pkginfo(text: &str) -> io::Result<Vec<Package>> {
    built("apk", &property(text, "pkgname"), &property(text, "pkgver"), &property(text, "origin"))
}

/// The `METADATA` of a wheel.
pub(super) fn python_metadata(text: &str) -> io::Result<Package> {
    package("pypi", &header(text, "Name"), &header(text, "Version"))
}

/// The `PKG-INFO` of an sdist. Returns `None` for another file of that name.
pub(super) fn python_pkg_info(text: &str) -> io::Result<Option<Package>> {
    let is_python = !header(text, "Metadata-Version").is_empty();
    python_metadata(text).map(Some).or_else(|error| if is_python { Err(error) } else { Ok(None) })
}

/// `group` and `artifact` are the directories that hold the file, and stand in for keys that it lacks.
pub(super) fn pom_properties(text: &str, group: &str, artifact: &str) -> io::Result<Package> {
    let [group, artifact] = [("groupId", group), ("artifactId", artifact)].map(|(key, directory)| {
        Some(property(text, key)).filter(|value| !value.is_empty()).unwrap_or_else(|| directory.to_owned())
    });
    package("maven", &format!("{group}/{artifact}"), &property(text, "version"))
}

/// The package, and whether it is private. Returns `None` without a name or a version, because npm does not pack such a directory.
pub(super) fn package_json(text: &str) -> io::Result<Option<(Package, bool)>> {
    // Like JavaScript, a map keeps the last of equal keys, and a raw value can have half of a surrogate pair.
    let fields: BTreeMap<String, &RawValue> = serde_json::from_str(text).map_err(io::Error::other)?;
    let string = |key: &str| {
        serde_json::from_str::<String>(fields.get(key)?.get()).ok().filter(|value| !value.is_empty())
    };
    let Some((name, version)) = string("name").zip(string("version")) else { return Ok(None) };
    let is_private = fields.get("private").is_some_and(|value| value.get() == "true");
    Ok(Some((package("npm", &name, &version)?, is_private)))
}

/// Returns `None` for the manifest of a workspace, and for one that inherits its version, which Cargo never packs as it is.
pub(super) fn cargo_toml(text: &str) -> io::Result<Option<Package>> {
    let manifest: toml::Table =
        toml::from_str(text).map_err(|error| io::Error::other(error.message().to_owned()))?;
    // Early crates call the table `project`.
    let string = |key: &str| manifest.get("package").or(manifest.get("project"))?.get(key)?.as_str();
    string("name").zip(string("version")).map(|(name, version)| package("cargo", name, version)).transpose()
}
