//! Validates a file before anything is sent to a cluster. No error quotes the file, in which someone may have pasted a private key.
//!
//! An unknown key is an error, because a misspelt restriction would otherwise widen access.

use std::path::Path;

use quorate_client::files::read_text;
use quorate_client::{AccessChange, ClaimPattern, Grant, Issuer, LoginRule, Principal};
use quorate_config::nearest;
use quorate_core::name::{ClusterId, ClusterOrigin, LedgerName};
use quorate_core::system::access::Role;
use quorate_core::system::hardening::SystemRecords;
use quorate_core::system::login::validate_key_set;
use quorate_proto::convert::access_records;
use quorate_sigstore::{Log, RuleDefinition, Signers, TrustedRoot, read_public_key};
use quorate_trail::names;
use serde::Deserialize;
use toml::Spanned;

use super::declaration::Declaration;
use super::error::DeclarationError;
use crate::access::{ca_certificates, parse_client_secret};

type Result<T> = std::result::Result<T, DeclarationError>;

impl Declaration {
    /// Parses the text of a file, and reads the files that it names. Their paths are relative to `directory`.
    pub fn parse(text: &str, directory: &Path) -> Result<Self> {
        let source = Source { text, directory };
        let file: File = toml::from_str(text).map_err(|error| source.explain(&error))?;
        let mut declaration = Self::default();
        for entry in &file.ledgers {
            let name = source.ledger(entry)?;
            source.once(&entry.name, declaration.ledgers.insert(name))?;
        }
        for entry in &file.trails {
            names::check(entry.name.get_ref()).map_err(source.at(&entry.name))?;
            source.once(&entry.name, declaration.trails.insert(entry.name.get_ref().clone()))?;
        }
        for entry in &file.principals {
            let Principal { name, grants, .. } = source.principal(entry)?;
            source.once(&entry.name, declaration.principals.insert(name, grants).is_none())?;
        }
        let principals: Vec<_> = declaration.principals.keys().map(String::as_str).collect();
        for entry in &file.issuers {
            let issuer = source.issuer(entry, &principals)?;
            source.once(&entry.name, declaration.issuers.insert(issuer.name.clone(), issuer).is_none())?;
        }
        for entry in &file.signers {
            let log = entry.log.as_ref().map(|name| source.ledger_name(name)).transpose()?;
            let rules = declaration.signers.entry(log.unwrap_or(Log::DEFAULT_LEDGER.to_owned())).or_default();
            let rule = (entry.name.get_ref().clone(), source.signer(entry)?);
            source.once(&entry.name, !rules.contains(&rule))?;
            rules.push(rule);
        }
        // A file that a failed command left empty must not prune everything.
        if declaration == Self::default() {
            let problem = "the file declares nothing; `quorate apply --export` prints what the cluster has";
            return Err(DeclarationError { line: 1, problem: problem.to_owned() });
        }
        Ok(Self { cluster: file.cluster, ..declaration })
    }
}

struct Source<'a> {
    text: &'a str,
    directory: &'a Path,
}

impl Source<'_> {
    fn line(&self, offset: usize) -> usize {
        self.text.bytes().take(offset).filter(|byte| *byte == b'\n').count() + 1
    }

    fn error(&self, place: &Text, problem: impl ToString) -> DeclarationError {
        DeclarationError { line: self.line(place.span().start), problem: problem.to_string() }
    }

    fn at<E: ToString>(&self, place: &Text) -> impl Fn(E) -> DeclarationError {
        move |problem| self.error(place, problem)
    }

    fn once(&self, name: &Text, is_new: bool) -> Result<()> {
        if is_new { Ok(()) } else { Err(self.error(name, format!("{} is declared twice", name.get_ref()))) }
    }

    /// Serde reports the known keys only as part of a sentence.
    fn explain(&self, error: &toml::de::Error) -> DeclarationError {
        let message = error.message();
        let quoted: Vec<&str> = message.split('`').skip(1).step_by(2).collect();
        let problem = match quoted.split_first() {
            Some((key, known)) if message.starts_with("unknown field") => unknown("key", key, known),
            Some((key, _)) if message.starts_with("missing field") => format!("the key {key:?} is missing"),
            _ => match message.rsplit_once(", expected ") {
                Some((_, "a sequence")) => {
                    "expected a list, such as [...], or tables that begin with [[NAME]]".to_owned()
                }
                Some((_, expected)) if message.starts_with("invalid type") => format!("expected {expected}"),
                _ => message.to_owned(),
            },
        };
        DeclarationError { line: self.line(error.span().map_or(0, |span| span.start)), problem }
    }

    /// Parses a document that is either in the file, under `key`, or in the file that `KEY_file` names.
    fn document<T, E: ToString>(
        &self,
        key: &str,
        (inline, path): (&Option<Text>, &Option<Text>),
        parse: impl FnOnce(&str) -> std::result::Result<T, E>,
    ) -> Result<Option<T>> {
        match (inline, path) {
            (None, None) => Ok(None),
            (Some(_), Some(path)) => Err(self.error(path, format!("give either {key} or {key}_file"))),
            (Some(inline), None) => parse(inline.get_ref()).map(Some).map_err(self.at(inline)),
            (None, Some(path)) => {
                // The dot keeps a file named `-` from meaning stdin.
                let text = read_text(&Path::new(".").join(self.directory).join(path.get_ref()));
                let parsed = parse(&text.map_err(self.at(path))?);
                parsed
                    .map(Some)
                    .map_err(|error| self.error(path, format!("{key}_file: {}", error.to_string())))
            }
        }
    }

    fn ledger_name(&self, name: &Text) -> Result<String> {
        if LedgerName::new(name.get_ref()).map_err(self.at(name))?.is_system() {
            return Err(self.error(name, "names that begin with _ belong to the cluster's own ledgers"));
        }
        Ok(name.get_ref().clone())
    }

    fn ledger(&self, entry: &LedgerEntry) -> Result<String> {
        match &entry.retrust {
            Some(word) if word.get_ref() != "explicit" => {
                Err(self.error(word, unknown("value", word.get_ref(), &["explicit"])))
            }
            _ => self.ledger_name(&entry.name),
        }
    }

    fn principal(&self, entry: &PrincipalEntry) -> Result<Principal> {
        let with =
            |grants: Vec<Grant>| Principal { name: entry.name.get_ref().clone(), grants, revision: None };
        validate_principal(with(Vec::new())).map_err(self.at(&entry.name))?;
        let mut grants = Vec::new();
        for role in &entry.roles {
            let grant = self.grant(role)?;
            validate_principal(with(vec![grant.clone()])).map_err(self.at(&role.role))?;
            self.once(&role.role, !grants.contains(&grant))?;
            grants.push(grant);
        }
        validate_principal(with(grants.clone())).map_err(self.at(&entry.name))?;
        Ok(with(grants))
    }

    fn grant(&self, entry: &RoleEntry) -> Result<Grant> {
        let name = entry.role.get_ref();
        let known = Role::ALL.map(|(_, name)| name);
        let role = Role::named(name).ok_or_else(|| self.error(&entry.role, unknown("role", name, &known)))?;
        if entry.ledger.is_none() && !role.is_of_cluster() {
            let problem =
                format!("the role {name} needs a ledger: a name, a prefix such as \"team-*\", or \"*\"");
            return Err(self.error(&entry.role, problem));
        }
        let key_prefix = match (&entry.prefix, &entry.prefix_hex) {
            (Some(_), Some(digits)) => return Err(self.error(digits, "give either prefix or prefix_hex")),
            (None, Some(digits)) => hex::decode(digits.get_ref()).map_err(self.at(digits))?,
            (prefix, None) => prefix.clone().unwrap_or_default().into_bytes(),
        };
        Ok(Grant {
            role: name.clone(),
            ledger: entry.ledger.clone().unwrap_or_default(),
            key_prefix: key_prefix.into(),
        })
    }

    fn issuer(&self, entry: &IssuerEntry, principals: &[&str]) -> Result<Issuer> {
        let settings = self.issuer_settings(entry)?;
        if entry.rules.is_empty() {
            return Err(self
                .error(&entry.name, "an issuer needs a rule; to remove it, delete it here and use --prune"));
        }
        let mut rules = Vec::new();
        for rule_entry in &entry.rules {
            let rule = self.rule(rule_entry, principals)?;
            let alone = Issuer { rules: vec![rule.clone()], keys: String::new(), ..settings.clone() };
            validate_issuer(alone).map_err(self.at(&rule_entry.principal))?;
            if super::issuers::contains(&rules, &rule) {
                return Err(self.error(&rule_entry.principal, "this rule is declared twice"));
            }
            rules.push(rule);
        }
        let issuer = Issuer { rules, ..settings };
        validate_issuer(issuer.clone()).map_err(self.at(&entry.name))?;
        Ok(issuer)
    }

    fn issuer_settings(&self, entry: &IssuerEntry) -> Result<Issuer> {
        // An empty value, such as a template leaves behind, must not select the default.
        let text = |value: &Option<Text>| match value {
            Some(value) if value.get_ref().is_empty() => Err(self.error(value, "the value is empty")),
            value => Ok(value.as_ref().map(|value| value.get_ref().clone()).unwrap_or_default()),
        };
        let keys = (&entry.keys, &entry.keys_file);
        let keys = self.document("keys", keys, |keys| validate_key_set(keys).map(|()| keys.to_owned()))?;
        let certificates =
            self.document("ca", (&entry.ca, &entry.ca_file), |pem| ca_certificates(pem.as_bytes()))?;
        let secret = (&None, &entry.public_client_secret_file);
        let client_secret = self.document("public_client_secret", secret, parse_client_secret)?;
        if let (Some(_), Some(url)) = (&keys, &entry.keys_url) {
            return Err(self.error(url, "give only one of keys_url, keys and keys_file"));
        }
        if entry.url.is_none() && certificates.is_none() {
            return Err(
                self.error(&entry.name, "an identity provider needs url, and a CA needs ca_file or ca")
            );
        }
        let issuer = Issuer {
            name: entry.name.get_ref().clone(),
            url: text(&entry.url)?,
            audience: text(&entry.audience)?,
            keys_url: text(&entry.keys_url)?,
            keys: keys.unwrap_or_default(),
            key_in_audience: entry.key_in_audience,
            client_id: text(&entry.client_id)?,
            client_secret: client_secret.unwrap_or_default(),
            allows_choice: entry.allow_choice,
            scopes: entry.scopes.join(" "),
            certificates: certificates.unwrap_or_default(),
            ..Issuer::default()
        };
        validate_issuer(issuer.clone()).map_err(|problem| {
            let place = match problem.split_once(':') {
                Some(("url", _)) => entry.url.as_ref(),
                Some(("keys_url", _)) => entry.keys_url.as_ref(),
                Some(("audience", _)) => entry.audience.as_ref(),
                _ => None,
            };
            self.error(place.unwrap_or(&entry.name), problem)
        })?;
        Ok(issuer)
    }

    fn rule(&self, entry: &RuleEntry, principals: &[&str]) -> Result<LoginRule> {
        let principal = entry.principal.get_ref().clone();
        if !principals.contains(&principal.as_str()) {
            let advice = match nearest(&principal, principals) {
                Some(name) => format!("did you mean {name:?}?"),
                None => "add it under [[principals]]".to_owned(),
            };
            return Err(self
                .error(&entry.principal, format!("the principal {principal:?} is not declared; {advice}")));
        }
        let claim = |claim: &Text| match claim.get_ref().split_once('=') {
            Some((name, value)) => Ok(ClaimPattern { name: name.to_owned(), value: value.to_owned() }),
            None => Err(self.error(claim, "expected CLAIM=VALUE, such as \"repository=team/app\"")),
        };
        Ok(LoginRule { principal, claims: entry.claims.iter().map(claim).collect::<Result<_>>()? })
    }

    fn signer(&self, entry: &SignerEntry) -> Result<RuleDefinition> {
        let key =
            self.document("key", (&entry.key, &entry.key_file), |pem| read_public_key(pem.as_bytes()))?;
        let root = (&entry.trusted_root, &entry.trusted_root_file);
        let root = self.document("trusted_root", root, |json| TrustedRoot::parse_all(json.as_bytes()))?;
        let ca = (&entry.ca, &entry.ca_file);
        let has_ca = entry.ca.is_some() || entry.ca_file.is_some();
        let definition = match (key, &entry.identity, &entry.issuer, root, has_ca) {
            (Some(key), None, None, root, false) => Some(RuleDefinition::key(&key, root.as_deref())),
            (None, Some(pattern), Some(issuer), Some(root), false) => {
                Some(RuleDefinition::outside_identity(pattern, issuer, &root))
            }
            (None, Some(pattern), Some(issuer), None, true) => self
                .document("ca", ca, |pem| RuleDefinition::identity(pattern, issuer, pem.as_bytes()))?
                .map(Ok),
            _ => None,
        };
        let forms = "a signer needs either key_file, or identity and issuer with one of ca_file and trusted_root_file";
        let definition = definition
            .ok_or_else(|| self.error(&entry.name, forms))?
            .and_then(|it| it.with_source(entry.source_repository.as_deref(), entry.source_ref.as_deref()))
            .map_err(self.at(&entry.name))?;
        Signers::default().register(entry.name.get_ref(), &definition).map_err(self.at(&entry.name))?;
        Ok(definition)
    }
}

fn unknown(what: &str, word: &str, known: &[&str]) -> String {
    match nearest(word, known) {
        Some(name) => format!("unknown {what} {word:?}; did you mean {name:?}?"),
        None => format!("unknown {what} {word:?}; expected one of: {}", known.join(", ")),
    }
}

pub(super) fn validate_principal(principal: Principal) -> std::result::Result<(), String> {
    validate(AccessChange { principals: vec![principal], ..AccessChange::default() })
}

fn validate_issuer(issuer: Issuer) -> std::result::Result<(), String> {
    validate(AccessChange { issuers: vec![issuer], ..AccessChange::default() })
}

/// Applies a leader's checks to a change, in a cluster that has no records.
fn validate(change: AccessChange) -> std::result::Result<(), String> {
    let id = ClusterId::new([0; 16]);
    let origin = ClusterOrigin::new("quorate.invalid", &id).map_err(|error| error.to_string())?;
    access_records(change, &id, SystemRecords::new(origin).view())
        .map(drop)
        .map_err(|invalid| invalid.problem)
}

pub(super) type Text = Spanned<String>;

#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct File {
    pub(super) cluster: Option<String>,
    pub(super) ledgers: Vec<LedgerEntry>,
    pub(super) trails: Vec<TrailEntry>,
    pub(super) principals: Vec<PrincipalEntry>,
    pub(super) issuers: Vec<IssuerEntry>,
    pub(super) signers: Vec<SignerEntry>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, expecting = "a table with the key name")]
pub(super) struct LedgerEntry {
    pub(super) name: Text,
    pub(super) retrust: Option<Text>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, expecting = "a table with the key name")]
pub(super) struct TrailEntry {
    pub(super) name: Text,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, expecting = "a table with the keys name and roles")]
pub(super) struct PrincipalEntry {
    pub(super) name: Text,
    pub(super) roles: Vec<RoleEntry>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, expecting = r#"a table such as { role = "reader", ledger = "builds" }"#)]
pub(super) struct RoleEntry {
    pub(super) role: Text,
    pub(super) ledger: Option<String>,
    pub(super) prefix: Option<String>,
    pub(super) prefix_hex: Option<Text>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, expecting = "a table with the keys name, url and rules")]
pub(super) struct IssuerEntry {
    pub(super) name: Text,
    pub(super) url: Option<Text>,
    pub(super) audience: Option<Text>,
    pub(super) keys_url: Option<Text>,
    pub(super) keys: Option<Text>,
    pub(super) keys_file: Option<Text>,
    #[serde(default)]
    pub(super) key_in_audience: bool,
    pub(super) client_id: Option<Text>,
    pub(super) public_client_secret_file: Option<Text>,
    #[serde(default)]
    pub(super) allow_choice: bool,
    #[serde(default)]
    pub(super) scopes: Vec<String>,
    pub(super) ca: Option<Text>,
    pub(super) ca_file: Option<Text>,
    pub(super) rules: Vec<RuleEntry>,
}

#[derive(Debug, Deserialize)]
#[serde(
    deny_unknown_fields,
    expecting = r#"a table such as { principal = "ci", claims = ["repository=team/app"] }"#
)]
pub(super) struct RuleEntry {
    pub(super) principal: Text,
    pub(super) claims: Vec<Text>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, expecting = "a table with the key name, and a key or an identity")]
pub(super) struct SignerEntry {
    pub(super) name: Text,
    pub(super) log: Option<Text>,
    pub(super) key: Option<Text>,
    pub(super) key_file: Option<Text>,
    pub(super) identity: Option<String>,
    pub(super) issuer: Option<String>,
    pub(super) ca: Option<Text>,
    pub(super) ca_file: Option<Text>,
    pub(super) trusted_root: Option<Text>,
    pub(super) trusted_root_file: Option<Text>,
    pub(super) source_repository: Option<String>,
    pub(super) source_ref: Option<String>,
}
