//! The source package from which a distribution built a binary package.
//!
//! Contract: a source package has the type, the namespace and the release of its binary package. Any epoch is part of its version
//! text, because stored URLs lose that qualifier. It is only ever an alias, so a statement that cannot be read is ignored.

use percent_encoding::percent_decode_str;

use super::qualifiers::Qualifiers;
use super::url::Package;

impl Package {
    /// The source package that `statement` names: `NAME`, `NAME@VERSION`, `NAME VERSION`, `NAME (VERSION)` or the file name of a
    /// source RPM. Without a version, it has that of this package.
    ///
    /// Returns `None` if this is not a package of a distribution, or if the source package has the same URL.
    pub fn source(&self, statement: &str) -> Option<Self> {
        let distribution = self.distribution()?;
        let (name, version) = read_statement(statement.trim())?;
        let own_version = self.version_with_epoch();
        let version = if version.is_empty() { &own_version } else { version };
        // RPM does not record the epoch of a source package, and a subpackage can have another even with the same version.
        let is_rpm = distribution.starts_with("rpm/");
        let [version, own_version] =
            [version, &own_version].map(|it| if is_rpm { without_epoch(it) } else { it });
        let path = format!("{distribution}{}", if is_rpm { name.to_owned() } else { name.to_lowercase() });
        (path != self.path || version != own_version).then(|| Self {
            path,
            version: version.to_owned(),
            subpath: String::new(),
            qualifiers: Qualifiers { epoch: None, lacks_epoch: is_rpm, ..self.qualifiers.clone() },
        })
    }

    /// The source package in the qualifiers of `url`: Syft's `upstream`, or those of OSV-SCALIBR.
    pub(crate) fn source_in(&self, url: &str) -> Option<Self> {
        self.distribution()?;
        let qualifier = |wanted: &str| {
            let (_, value) = Self::qualifiers(url).find(|(key, _)| key.eq_ignore_ascii_case(wanted))?;
            Some(percent_decode_str(value).decode_utf8_lossy())
        };
        let statement = ["upstream", "sourcerpm", "source", "origin"].into_iter().find_map(qualifier)?;
        match qualifier("sourceversion") {
            Some(version) => self.source(&format!("{} {version}", read_statement(statement.trim())?.0)),
            None => self.source(&statement),
        }
    }

    /// Like [`Package::source_in`] for a URL that a user gave. A range of a binary package says nothing about its source.
    pub fn source_in_argument(&self, url: &str) -> Option<Self> {
        self.source_in(url).filter(|_| matches!(self.range(), Ok(None)))
    }

    /// Whether [`Package::source`] can return this package for `binary`.
    pub(crate) fn can_be_source_of(&self, binary: &Self) -> bool {
        self.distribution().is_some_and(|own| Some(own) == binary.distribution())
            && self.key() != binary.key()
    }

    /// The type and the namespace with a final slash, if packages of this type are built from source packages.
    pub(crate) fn distribution(&self) -> Option<&str> {
        let (kind, _) = self.path.split_once('/')?;
        let end = self.path.trim_end_matches('/').rfind('/')?;
        matches!(kind, "alpine" | "alpm" | "apk" | "deb" | "rpm").then(|| &self.path[..=end])
    }

    fn version_with_epoch(&self) -> String {
        match self.qualifiers.epoch {
            Some(epoch) if !self.version.is_empty() && without_epoch(&self.version) == self.version => {
                format!("{epoch}:{}", self.version)
            }
            _ => self.version.clone(),
        }
    }
}

/// Returns the name and the version, which is empty if the statement has none.
fn read_statement(statement: &str) -> Option<(&str, &str)> {
    let (name, version) = match [".src.rpm", ".nosrc.rpm"].iter().find_map(|it| statement.strip_suffix(it)) {
        Some(stem) => {
            let (hyphen, _) = stem.rmatch_indices('-').nth(1)?;
            (&stem[..hyphen], &stem[hyphen + 1..])
        }
        None => statement.split_once(['@', ' ', '\t', '(']).unwrap_or((statement, "")),
    };
    // rpm prints `(none)` for a package without a source, which leaves the name empty.
    let is_name = !name.is_empty() && !name.contains('/');
    is_name.then(|| (name, version.trim().trim_matches(['(', ')']).trim()))
}

pub(super) fn without_epoch(version: &str) -> &str {
    version
        .split_once(':')
        .filter(|(epoch, _)| epoch.parse::<u64>().is_ok())
        .map_or(version, |(_, rest)| rest)
}
