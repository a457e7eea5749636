//! Named settings: which endpoints, policies, authority, trust store and ledger go together.
//!
//! Contract: one TOML file, `$QUORATE_CONFIG`, or `quorate/contexts.toml` in `$XDG_CONFIG_HOME` or `~/.config`. It
//! holds names and paths, never a secret. It is replaced atomically. An unknown key in it is an error, so that a typing
//! mistake does not silently weaken a setting.
//!
//! ```toml
//! default = "dev"
//!
//! [contexts.dev]
//! endpoints = ["https://127.0.0.1:7400", "https://127.0.0.1:7410", "https://127.0.0.1:7420"]
//! policy = ["/home/me/quorate-dev/client/default.policy", "/home/me/quorate-dev/client/_system.policy"]
//! cacert = "/home/me/quorate-dev/client/authority.crt"
//! trust_dir = "/home/me/quorate-dev/client/trust"    # optional
//! plaintext = false                                   # optional
//! ledger = "builds"                                   # optional
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::{fs, io};

use quorate_client::files::{self, FileError};
use quorate_core::name::{LedgerName, Origin};
use quorate_core::policy::Policy;
use quorate_core::text;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::error::ContextError;
use crate::variables::DEFAULT_LEDGER;

/// The settings that are needed to reach one cluster. Flags and variables go before them ([`crate::Overrides`]).
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Context {
    /// `https://host:port` or `host:port`, as [`endpoint_list`] gives them.
    #[serde(default, deserialize_with = "endpoints_of_file")]
    pub endpoints: Vec<String>,
    /// One file for each ledger in use, all with the same cosigners.
    #[serde(default)]
    pub policy: Vec<PathBuf>,
    /// The CA certificate (PEM) that issued the nodes' certificates.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cacert: Option<PathBuf>,
    /// The certificate of an operator.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cert: Option<PathBuf>,
    /// The private key (PEM) of `cert`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cert_key: Option<PathBuf>,
    /// The file with the API key that `quorate login` keeps. It goes before the certificate.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub api_key_file: Option<PathBuf>,
    /// The directory of the trust store, if it is not the default one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trust_dir: Option<PathBuf>,
    /// Whether connections without TLS are allowed.
    #[serde(default, skip_serializing_if = "is_false")]
    pub plaintext: bool,
    /// The ledger for callers that name none; see [`Context::ledger_name`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(deserialize_with = "ledger_of_file", serialize_with = "ledger_for_file")]
    pub ledger: Option<LedgerName>,
}

fn ledger_of_file<'de, D: Deserializer<'de>>(file: D) -> Result<Option<LedgerName>, D::Error> {
    LedgerName::new(&String::deserialize(file)?).map(Some).map_err(serde::de::Error::custom)
}

fn ledger_for_file<S: Serializer>(ledger: &Option<LedgerName>, file: S) -> Result<S::Ok, S::Error> {
    ledger.as_ref().map(LedgerName::as_str).serialize(file)
}

/// Serde calls it with a reference.
fn is_false(value: &bool) -> bool {
    !value
}

impl Context {
    /// The ledger that the command line would use with these settings: [`Context::ledger`], or `default`.
    #[must_use]
    pub fn ledger_name(&self) -> &str {
        self.ledger.as_ref().map_or(DEFAULT_LEDGER, LedgerName::as_str)
    }

    /// Makes all paths absolute, so that the context can be saved and used from any directory.
    pub fn with_absolute_paths(mut self) -> Result<Self, FileError> {
        let files = self.policy.iter_mut().chain(&mut self.cacert).chain(&mut self.cert);
        let files = files.chain(&mut self.cert_key).chain(&mut self.api_key_file);
        for path in files.chain(&mut self.trust_dir) {
            *path = std::path::absolute(&*path).map_err(FileError::io("find", path.as_path()))?;
        }
        Ok(self)
    }

    /// Whether these files show that they belong to another cluster: the policies by the names of their logs; without any, the
    /// authority by having no certificate in common with that of the context. Files that cannot be read show nothing here:
    /// whoever uses them reports what is wrong.
    pub(crate) fn is_of_another_cluster(&self, policy: &[PathBuf], cacert: Option<&Path>) -> bool {
        let by_policy = clusters(policy).zip(clusters(&self.policy));
        let by_authority =
            || cacert.and_then(certificates).zip(self.cacert.as_deref().and_then(certificates));
        by_policy.or_else(by_authority).is_some_and(|(given, own)| given.is_disjoint(&own))
    }
}

/// The clusters whose logs these policies name.
fn clusters(policies: &[PathBuf]) -> Option<BTreeSet<String>> {
    let mut clusters = BTreeSet::new();
    for path in policies {
        for log in Policy::parse(read_again(path)?).ok()?.logs() {
            clusters.insert(Origin::parse(log.key().name()).ok()?.cluster().to_string());
        }
    }
    Some(clusters).filter(|clusters| !clusters.is_empty())
}

/// The certificates in a PEM file, without its line breaks.
fn certificates(path: &Path) -> Option<BTreeSet<String>> {
    let text = text::read(&read_again(path)?).ok()?;
    let blocks = text.split("-----BEGIN CERTIFICATE-----").skip(1);
    let certificates =
        blocks.filter_map(|block| Some(block.split_once("-----")?.0.split_whitespace().collect()));
    Some(certificates.collect()).filter(|certificates: &BTreeSet<String>| !certificates.is_empty())
}

/// Reads a file that is read once more later, so no pipe, such as `--policy <(...)` gives.
fn read_again(path: &Path) -> Option<Vec<u8>> {
    fs::metadata(path).ok().filter(fs::Metadata::is_file)?;
    fs::read(path).ok()
}

/// Endpoints as people write them: separated by commas, spaces or line feeds, in quotation marks, or one of them twice.
pub fn endpoint_list(written: &[String]) -> Vec<String> {
    let words = written.iter().flat_map(|text| text.split(|c: char| c == ',' || c.is_whitespace()));
    let mut list: Vec<String> = Vec::new();
    for word in words {
        let endpoint = word.trim_matches(['"', '\'']).to_ascii_lowercase();
        let address = |endpoint: &str| {
            let address = endpoint.split_once("://").map_or(endpoint, |(_, address)| address);
            address.trim_end_matches('/').to_owned()
        };
        if !endpoint.is_empty() && !list.iter().any(|known| address(known) == address(&endpoint)) {
            list.push(endpoint);
        }
    }
    list
}

/// In the file, endpoints are a list, or one text as in `QUORATE_ENDPOINTS`.
fn endpoints_of_file<'de, D: Deserializer<'de>>(file: D) -> Result<Vec<String>, D::Error> {
    #[derive(Deserialize)]
    #[serde(untagged, expecting = "expected endpoints, such as [\"https://ledger-1.example:7400\"]")]
    enum Written {
        List(Vec<String>),
        Text(String),
    }
    Ok(match Written::deserialize(file)? {
        Written::List(list) => endpoint_list(&list),
        Written::Text(text) => endpoint_list(&[text]),
    })
}

/// All contexts of a user, by name.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Contexts {
    /// The context that is used when none is named.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub default: Option<String>,
    /// The contexts, by name.
    #[serde(default)]
    pub contexts: BTreeMap<String, Context>,
}

impl Contexts {
    /// Reads the file. A missing file holds no contexts; one that cannot be read is an error.
    pub fn load(path: &Path) -> Result<Self, ContextError> {
        let file = match fs::read(path) {
            Ok(file) => file,
            // A home such as /dev/null has no files.
            Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory) => {
                return Ok(Self::default());
            }
            // Containers run with the home of another user. Its contexts are not taken for none, but need not stand in the way.
            Err(error) if error.kind() == io::ErrorKind::PermissionDenied => {
                return Err(ContextError::Forbidden { path: path.to_owned(), source: error });
            }
            Err(error) => return Err(FileError::io("read", path)(error).into()),
        };
        let wrong = |source| ContextError::Malformed { path: path.to_owned(), source };
        let text = text::read(&file).map_err(|error| wrong(error.into()))?;
        toml::from_str(&text).map_err(|error| wrong(error.into()))
    }

    /// Replaces the file.
    pub fn save(&self, path: &Path) -> Result<(), ContextError> {
        let text = toml::to_string(self).map_err(ContextError::Encode)?;
        let folder = path.parent().filter(|folder| !folder.as_os_str().is_empty());
        files::create_directory(folder.unwrap_or(Path::new(".")))?;
        Ok(files::publish(path, text.as_bytes())?)
    }

    /// The context with this name, or the default one; `None` if no name is given and there is no default.
    pub fn select(&self, name: Option<&str>) -> Result<Option<(&str, &Context)>, ContextError> {
        let Some(name) = name.or(self.default.as_deref()) else {
            return Ok(None);
        };
        let found = self.contexts.get_key_value(name);
        let (name, context) = found.ok_or_else(|| self.unknown(name))?;
        Ok(Some((name, context)))
    }

    /// Makes an existing context the default.
    pub fn set_default(&mut self, name: &str) -> Result<(), ContextError> {
        if !self.contexts.contains_key(name) {
            return Err(self.unknown(name));
        }
        self.default = Some(name.to_owned());
        Ok(())
    }

    /// Removes a context. If it was the default, there is none afterwards.
    pub fn remove(&mut self, name: &str) -> Result<(), ContextError> {
        self.contexts.remove(name).ok_or_else(|| self.unknown(name))?;
        self.default.take_if(|default| default == name);
        Ok(())
    }

    /// Adds a context, unless its name is taken by one with other settings. The first context becomes the default.
    pub fn add(&mut self, name: &str, context: Context) -> Result<(), ContextError> {
        if name.is_empty() || name.contains(char::is_whitespace) {
            return Err(ContextError::InvalidName(name.to_owned()));
        }
        // What `quorate login` keeps there is no other setting.
        let kept = self.contexts.get(name).and_then(|known| known.api_key_file.clone());
        let context = Context { api_key_file: context.api_key_file.or(kept), ..context };
        if self.contexts.get(name).is_some_and(|known| *known != context) {
            return Err(ContextError::Exists(name.to_owned()));
        }
        self.contexts.insert(name.to_owned(), context);
        self.default.get_or_insert_with(|| name.to_owned());
        Ok(())
    }

    pub(crate) fn unknown(&self, name: &str) -> ContextError {
        ContextError::Unknown { name: name.to_owned(), known: self.contexts.keys().cloned().collect() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn dev() -> Context {
        Context {
            endpoints: vec!["https://127.0.0.1:7400".into()],
            policy: vec!["/d/default.policy".into()],
            cacert: Some("/d/authority.crt".into()),
            ..Context::default()
        }
    }

    #[test]
    fn what_is_saved_is_loaded_again() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("below").join("contexts.toml");
        assert_eq!(Contexts::load(&path).unwrap(), Contexts::default());
        let mut contexts = Contexts::default();
        contexts.contexts.insert("dev".into(), dev());
        contexts.set_default("dev").unwrap();
        contexts.save(&path).unwrap();
        assert_eq!(Contexts::load(&path).unwrap(), contexts);
        assert_eq!(fs::read_dir(path.parent().unwrap()).unwrap().count(), 1, "nothing is left beside it");
    }

    #[test]
    fn a_ledger_is_optional_and_must_be_one_name() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("contexts.toml");
        let load = |line: &str| {
            let text = format!("[contexts.a]\nendpoints = []\npolicy = []\n{line}");
            fs::write(&path, &text).unwrap();
            let contexts = Contexts::load(&path)?;
            contexts.save(&path)?;
            assert_eq!(fs::read_to_string(&path).unwrap(), text);
            Ok::<_, ContextError>(contexts.contexts["a"].ledger_name().to_owned())
        };
        assert_eq!(load("").unwrap(), "default");
        assert_eq!(load("ledger = \"builds\"\n").unwrap(), "builds");
        for wrong in ["", "team-*"] {
            assert!(
                matches!(load(&format!("ledger = {wrong:?}")), Err(ContextError::Malformed { .. })),
                "{wrong}"
            );
        }
    }

    #[test]
    fn a_file_is_loaded_as_editors_save_it() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("contexts.toml");
        fs::write(&path, "\u{feff}[contexts.dev]\r\nendpoints = \"https://a:1\"\r\n").unwrap();
        assert_eq!(Contexts::load(&path).unwrap().contexts["dev"].endpoints, ["https://a:1"]);
    }

    #[test]
    fn an_unknown_context_is_named_with_the_known_ones() {
        let mut contexts = Contexts::default();
        contexts.contexts.insert("dev".into(), dev());
        assert!(contexts.select(None).unwrap().is_none());
        let error = contexts.select(Some("prod")).unwrap_err().to_string();
        assert!(error.contains("\"prod\"") && error.contains("known: dev"), "{error}");
        assert!(contexts.set_default("prod").is_err());
    }

    #[test]
    fn a_mistyped_key_is_an_error_and_not_ignored() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("contexts.toml");
        fs::write(&path, "[contexts.dev]\nendpoints = []\npolcy = []\n").unwrap();
        let error = Contexts::load(&path).unwrap_err().to_string();
        assert!(error.contains("polcy") && error.contains("contexts.toml"), "{error}");
    }

    #[test]
    fn endpoints_are_read_as_people_write_them() {
        let read = |written: &[&str]| {
            endpoint_list(&written.iter().map(|&text| text.to_owned()).collect::<Vec<_>>())
        };
        let (a, b) = ("https://a:1", "https://b:1");
        for one in [" https://a:1", "https://a:1,", "https://a:1\n", "\"https://a:1\"", "HTTPS://A:1,a:1"] {
            assert_eq!(read(&[one]), [a], "{one:?}");
        }
        for two in [
            "https://a:1, https://b:1",
            "https://a:1\r\n\thttps://b:1\n",
            "https://a:1,,https://b:1,https://a:1/",
        ] {
            assert_eq!(read(&[two]), [a, b], "{two:?}");
        }
        assert_eq!(read(&[b, a, b]), [b, a], "the order stays");
        assert!(read(&["", " ", ","]).is_empty());
    }

    #[test]
    fn endpoints_in_the_file_are_a_list_or_a_text() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("contexts.toml");
        let read = |endpoints: &str| {
            fs::write(&path, format!("[contexts.a]\nendpoints = {endpoints}\n")).unwrap();
            Contexts::load(&path).map(|contexts| contexts.contexts["a"].endpoints.clone())
        };
        for written in [r#"[" https://a:1", "https://b:1,"]"#, r#""https://a:1, https://b:1""#] {
            assert_eq!(read(written).unwrap(), ["https://a:1", "https://b:1"], "{written}");
        }
        assert!(read("7400").unwrap_err().to_string().contains("expected endpoints"));
    }

    #[test]
    fn another_cluster_is_known_by_its_policy_or_its_authority() {
        let dir = tempfile::tempdir().unwrap();
        let file = |name: &str, text: String| {
            let path = dir.path().join(name);
            fs::write(&path, text).unwrap();
            path
        };
        let authority = |name: &str, keys: &[&str]| {
            let block =
                |key: &&str| format!("-----BEGIN CERTIFICATE-----\n{key}\n-----END CERTIFICATE-----\n");
            file(name, keys.iter().map(block).collect())
        };
        let policy = |name: &str, id: u8| {
            let id = quorate_core::name::ClusterId::new([id; 16]);
            let cluster = quorate_core::name::ClusterOrigin::new("test", &id).unwrap();
            let ledger = quorate_core::name::LedgerName::new(name).unwrap();
            let log = quorate_core::key::LogKey::derive(&[9; 32], &cluster.ledger(&ledger));
            let node = cluster.node(quorate_core::position::NodeId::new(1));
            let node = quorate_core::key::CosignerKey::from_seed(&node, &[1; 32]).unwrap();
            let policy = Policy::majority(log.verifier(), &[node.verifier().clone()]).unwrap();
            file(&format!("{name}-{id}"), String::from_utf8(policy.to_bytes()).unwrap())
        };
        let context = Context {
            policy: vec![policy("default", 1)],
            cacert: Some(authority("own", &["one"])),
            ..Context::default()
        };
        let other = |policy: &[PathBuf], cacert: &Path| context.is_of_another_cluster(policy, Some(cacert));
        let (same, changed, strange) =
            (authority("a", &["one", "two"]), authority("b", &["two"]), policy("default", 2));
        assert!(other(std::slice::from_ref(&strange), &same) && other(&[], &changed));
        assert!(!other(&[policy("builds", 1)], &changed), "the authority of a cluster can change");
        assert!(!other(&[], &same) && !other(&[], Path::new("/no-such-file")));
        assert!(!context.is_of_another_cluster(&[], None));
        assert!(!Context::default().is_of_another_cluster(&[strange], Some(&changed)));
    }

    #[test]
    fn a_context_is_added_once_and_the_first_is_the_default() {
        let to = |endpoint: &str| Context { endpoints: vec![endpoint.to_owned()], ..Context::default() };
        let mut contexts = Contexts::default();
        contexts.add("prod", to("https://a:1")).unwrap();
        contexts.add("test", to("https://b:1")).unwrap();
        contexts.add("test", to("https://b:1")).unwrap();
        assert_eq!(contexts.default.as_deref(), Some("prod"));
        let before = contexts.clone();
        for (name, word) in [("test", "already"), ("", "one word"), ("my cluster", "one word")] {
            let error = contexts.add(name, to("https://c:1")).unwrap_err().to_string();
            assert!(error.contains(word), "{name}: {error}");
        }
        assert_eq!(contexts, before);
        contexts.remove("prod").unwrap();
        assert_eq!(contexts.default, None);
        assert!(contexts.remove("prod").unwrap_err().to_string().contains("known: test"));
    }
}
