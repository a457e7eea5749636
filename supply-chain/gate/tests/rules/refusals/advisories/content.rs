//! Gives the symbols their real names, keys and values, and decodes them again, by the format in `docs/reference/notary-records.md`.

use std::sync::LazyLock;

use quorate_core::hash::sha256;
use quorate_keys::registry::{ADVISORY, EXCEPTION, RANGE};
use quorate_notary::rule::Slot;
use quorate_notary::{Artifact, PackageRange};
use serde_json::{Value as Json, json};

use super::model::{Content, Lifts};
use super::universe::{Family, Id, Key, Range, Span, Subject, Value};
use crate::refusals::universe::{Level, Name, View};

/// The contents of `Subject::Archive`.
pub(super) static ARCHIVE: LazyLock<Vec<u8>> = LazyLock::new(|| {
    let manifest = br#"{"name": "left", "version": "1.5.0"}"#;
    let mut header = tar::Header::new_ustar();
    header.set_size(manifest.len() as u64);
    let mut archive = tar::Builder::new(Vec::new());
    archive.append_data(&mut header, "package/package.json", &manifest[..]).unwrap();
    archive.into_inner().unwrap()
});

/// The ids of the advisories.
#[derive(Debug, Default)]
pub(super) struct Ids {
    /// The product chooses it, so it is unknown until its range is typed.
    pub(super) generated: Option<String>,
}

impl Subject {
    /// `None` if the other model does not know it.
    pub(super) const fn view(self) -> Option<View> {
        Some(match self {
            Self::Old => View::Bare(Name::Left),
            Self::Right => View::Bare(Name::Right),
            Self::File => View::File,
            Self::Bundle => View::Bare(Name::Bundle),
            Self::Image => View::Amd64InIndex,
            Self::Copy => View::Amd64Copy,
            Self::Sibling => View::Arm64InIndex,
            Self::Index => View::Bare(Name::Index),
            _ => return None,
        })
    }

    /// Its digest or package URL alone.
    pub(super) fn bare(self) -> Artifact {
        let url = match self {
            Self::Middle => "pkg:npm/left@1.5.0",
            Self::New => "pkg:npm/left@2.0.0",
            Self::Incomparable => "pkg:npm/left@latest",
            Self::Namesake => "pkg:npm/%40other/left@1.0.0",
            Self::Tarball | Self::Archive => return Artifact::from_hash(sha256(&[&ARCHIVE])),
            _ => return self.view().unwrap().own().artifact(),
        };
        quorate_notary::identify(url).unwrap()
    }
}

impl Span {
    /// The package, the versions as they are typed, and the versions as they are stored.
    const fn text(self) -> (&'static str, &'static str, &'static str) {
        match self {
            Self::Early => ("pkg:npm/left", "<1.5.0", "vers:npm/<1.5.0"),
            Self::Wide => ("pkg:npm/left", ">=1.0.0|<2.0.0", "vers:npm/>=1.0.0|<2.0.0"),
            Self::Listed => ("pkg:npm/left", "2.0.0", "vers:npm/2.0.0"),
            Self::AllOfRight => ("pkg:npm/right", "*", "vers:npm/*"),
        }
    }

    pub(super) fn typed(self) -> Artifact {
        let (package, versions, _) = self.text();
        quorate_notary::identify(format!("{package}@{versions}")).unwrap()
    }

    pub(super) fn range(self) -> PackageRange {
        let (package, _, versions) = self.text();
        serde_json::from_value(json!({"package": package, "versions": versions})).unwrap()
    }

    fn decode(range: &Json) -> Option<Self> {
        Self::ALL
            .into_iter()
            .find(|span| range["package"] == span.text().0 && range["versions"] == span.text().2)
    }
}

impl Ids {
    pub(super) fn text(&self, id: Id) -> Option<&str> {
        match id {
            Id::First => Some("MAL-2026-1"),
            Id::Second => Some("MAL-2026-2"),
            Id::Generated => self.generated.as_deref(),
        }
    }

    pub(super) fn id(&self, text: &str) -> Option<Id> {
        Id::ALL.into_iter().find(|id| self.text(*id) == Some(text))
    }

    pub(super) fn in_ledger(&self, key: Key) -> Option<quorate_keys::Key> {
        let hash = |id| self.text(id).map(|id| sha256(&[b"quorate advisory v1\n", id.as_bytes()]));
        Some(match key {
            Key::Ranges(family) => RANGE
                .key(Slot::aliases_of(&family.package().bare().identity()).to_string().rsplit('/').next()?),
            Key::Advisory(id) => ADVISORY.key(hash(id)?.to_string()),
            Key::Exception(holder, id) => EXCEPTION.key(format!("{}/{}", holder.bare().sha256, hash(id)?)),
            Key::Record(subject) => Slot::Record(subject.bare().sha256).key(),
            Key::StoredPackage => Slot::aliases_of(&Subject::Tarball.bare().identity()).key(),
        })
    }

    /// Returns `None` for a key that the model ignores.
    pub(super) fn key(&self, written: &[u8]) -> Option<Key> {
        let mut keys = vec![Key::Ranges(Family::Left), Key::Ranges(Family::Right), Key::StoredPackage];
        keys.extend(Id::ALL.map(Key::Advisory));
        keys.extend(Subject::ALL.map(Key::Record));
        if written.starts_with(EXCEPTION.prefix().as_bytes()) {
            keys = Subject::ALL
                .iter()
                .flat_map(|holder| Id::ALL.map(|id| Key::Exception(*holder, id)))
                .collect();
        }
        keys.into_iter().find(|key| self.in_ledger(*key).is_some_and(|key| key.as_ref() == written))
    }

    pub(super) fn encode(&self, key: Key, value: Value, expires: u64) -> String {
        let json = match (value, key) {
            (Value::Junk, _) => return "junk".to_owned(),
            (Value::Permissive, Key::Advisory(id)) => {
                json!({"advisory": self.text(id), "ranges": [], "lifts": {"before": u32::MAX}, "reason": "raw"})
            }
            (Value::Permissive, Key::Exception(_, id)) => {
                json!({"advisory": self.text(id), "expires": expires, "reason": "raw"})
            }
            (Value::Permissive, _) => json!([]),
            (Value::InvalidVersions, _) => json!([{
                "advisory": self.text(Id::First),
                "package": "pkg:npm/left",
                "versions": "vers:npm/>=",
                "status": "untrusted",
            }]),
        };
        json.to_string()
    }

    /// Returns `None` if the value is unreadable.
    pub(super) fn decode(&self, key: Key, value: &[u8]) -> Option<Content> {
        if matches!(key, Key::Record(_)) {
            return Some(Content::Present);
        }
        let json: Json = serde_json::from_slice(value).ok()?;
        if key == Key::StoredPackage {
            return Some(if json["known_as"] == json!([]) { Content::Delete } else { Content::Present });
        }
        let (Key::Advisory(id) | Key::Exception(_, id)) = key else {
            let ranges = json.as_array()?.iter().map(|range| self.decode_range(range));
            return ranges.collect::<Option<_>>().map(Content::Ranges);
        };
        json["advisory"].as_str().filter(|text| self.id(text) == Some(id))?;
        let lifts = match &json["lifts"] {
            Json::Null => return Some(Content::Present),
            lifts if lifts == "nothing" => Lifts::Nothing,
            lifts if lifts == "imported" => Lifts::Imported,
            lifts => Lifts::Before(lifts["before"].as_u64().unwrap()),
        };
        let spans = json["ranges"].as_array().into_iter().flatten().map(|it| Span::decode(it).unwrap());
        Some(Content::Decision { lifts, modified: json["modified"].as_u64(), spans: spans.collect() })
    }

    pub(super) fn decode_range(&self, range: &Json) -> Option<Range> {
        let level = match range["status"].as_str()? {
            "untrusted" => Level::Untrusted,
            "unsupported" => Level::Unsupported,
            _ => return None,
        };
        let id = self.id(range["advisory"].as_str()?)?;
        Some(Range { id, span: Span::decode(range)?, level, modified: range["modified"].as_u64() })
    }
}
