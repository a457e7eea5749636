//! Prints a cluster as a file that declares it.

use std::collections::BTreeMap;

use futures::{StreamExt as _, stream};
use pem::{EncodeConfig, LineEnding, Pem};
use quorate_client::{Client, Grant, Issuer, LedgerInfo, LoginRule};
use quorate_core::system::login::validate_key_set;
use quorate_sigstore::{Log, RuleDefinition};
use quorate_trail::names;

use super::declaration::Declaration;
use super::error::ApplyError;
use super::issuers::{contains, default_audience};
use super::ledgers::{CONCURRENT_READS, is_junk, read_signers};
use super::roles::{implied, is_confined};
use crate::access::{all_issuers, grants_of, proven_access, trails_under};

/// A cluster as a file.
#[derive(Debug, Clone)]
pub struct Export {
    /// The text of the file, which contains no secrets.
    pub text: String,
    /// The refusals that the file cannot express, and that another cluster would not get from it.
    pub warnings: Vec<String>,
}

/// Reads what a cluster has. Applying the result to the same cluster changes nothing.
pub async fn export(client: &Client) -> Result<Export, ApplyError> {
    let (access, _) = proven_access(client).await?;
    let ledgers = Box::pin(client.list_ledgers()).await?;
    let trails = Box::pin(trails_under(client, "*")).await?;
    let mut declaration =
        Declaration { cluster: Some(client.cluster().name().to_owned()), ..Declaration::default() };
    let mut warnings = Vec::new();
    Box::pin(read_ledgers(client, &ledgers, &trails, &mut declaration, &mut warnings)).await?;
    let with_roles = access.principals.iter().filter(|it| !it.grants.is_empty()).map(|it| &it.name);
    let with_rules = all_issuers(&access).flat_map(|issuer| &issuer.rules).map(|rule| &rule.principal);
    for name in with_roles.chain(with_rules) {
        let grants = grants_of(&access, name);
        let implied = implied(grants, &trails);
        let own = distinct(grants.iter().filter(|grant| !implied.contains(grant)), <[Grant]>::contains);
        if declaration.principals.insert(name.to_owned(), own).is_none() {
            for grant in grants.iter().filter(|it| trails.contains(&it.ledger) && is_confined(it, grants)) {
                let Grant { role, ledger, .. } = grant;
                warnings.push(format!(
                    "the file does not say that {name} is {role} only in the first ledger of {ledger}"
                ));
            }
        }
    }
    for issuer in all_issuers(&access) {
        let mut issuer = Issuer { rules: distinct(issuer.rules.iter(), contains), ..issuer.clone() };
        if issuer.audience == default_audience(&issuer, client.cluster().as_str()) {
            issuer.audience.clear();
        }
        if issuer.disabled {
            warnings.push(format!("the file does not say that the issuer {} is disabled", issuer.name));
        }
        declaration.issuers.insert(issuer.name.clone(), issuer);
    }
    declaration.trails = trails.into_iter().collect();
    Ok(Export { text: declaration.to_toml(), warnings })
}

/// Other clients can store an entry twice, which the file does not allow.
fn distinct<'a, T: Clone + 'a>(
    entries: impl Iterator<Item = &'a T>,
    contains: fn(&[T], &T) -> bool,
) -> Vec<T> {
    let mut distinct = Vec::new();
    for entry in entries {
        if !contains(&distinct, entry) {
            distinct.push(entry.clone());
        }
    }
    distinct
}

async fn read_ledgers(
    client: &Client,
    ledgers: &[LedgerInfo],
    trails: &[String],
    declaration: &mut Declaration,
    warnings: &mut Vec<String>,
) -> Result<(), ApplyError> {
    let is_listed = |ledger: &&LedgerInfo| {
        let trail = names::of_control(&ledger.name).unwrap_or(names::split(&ledger.name).0);
        !ledger.name.starts_with('_') && ledger.archive.is_none() && !trails.iter().any(|it| it == trail)
    };
    let reads: Vec<_> = ledgers
        .iter()
        .filter(is_listed)
        .map(async |LedgerInfo { name, .. }| (name, read_signers(client, ledgers, name).await))
        .collect();
    let found: BTreeMap<_, _> = stream::iter(reads).buffered(CONCURRENT_READS).collect().await;
    for (name, signers) in found {
        declaration.ledgers.insert(name.clone());
        match signers {
            Ok(Some((_, signers))) => {
                if signers.untrusted().next().is_some() {
                    warnings
                        .push(format!("the file does not say which signers in ledger {name} are untrusted"));
                }
                declaration.signers.insert(name.clone(), signers.definitions());
            }
            Ok(None) => {}
            Err(error) if is_junk(&error) => {
                warnings.push(format!("the signers in ledger {name} are left out: {error}"))
            }
            Err(error) => return Err(error.into()),
        }
    }
    Ok(())
}

impl Declaration {
    /// The text that [`Self::parse`] reads back. A serialiser would give each role and rule a table of its own, which is hard to review.
    pub fn to_toml(&self) -> String {
        let mut tables: Vec<String> = self.cluster.iter().map(|name| assign("cluster", name)).collect();
        tables.extend(self.ledgers.iter().map(|name| table("ledgers", name, [])));
        tables.extend(self.trails.iter().map(|name| table("trails", name, [])));
        for (name, grants) in &self.principals {
            tables.push(table("principals", name, [list("roles", grants.iter().map(role))]));
        }
        tables.extend(self.issuers.values().map(issuer));
        for (log, rules) in &self.signers {
            tables.extend(rules.iter().map(|(name, definition)| signer(log, name, definition)));
        }
        tables.join("\n")
    }
}

fn role(grant: &Grant) -> String {
    let prefix = match str::from_utf8(&grant.key_prefix) {
        Ok(prefix) if !prefix.contains(char::is_control) => assign("prefix", prefix),
        _ => assign("prefix_hex", &hex::encode(&grant.key_prefix)),
    };
    inline([assign("role", &grant.role), assign("ledger", &grant.ledger), prefix])
}

fn issuer(issuer: &Issuer) -> String {
    let rule = |rule: &LoginRule| {
        let claims = rule.claims.iter().map(|claim| format!("{}={}", claim.name, claim.value));
        inline([assign("principal", &rule.principal), strings("claims", claims.collect())])
    };
    let keys = match issuer.keys.as_str() {
        "" => assign("keys_url", &issuer.keys_url),
        keys if validate_key_set(keys).is_ok() => assign("keys", keys),
        // Earlier releases stored any text, even a private key.
        _ => format!(
            "# The stored keys are invalid or private: supply the public ones.\n{}",
            assign("keys_file", "keys.json")
        ),
    };
    let lines = [
        assign("url", &issuer.url),
        assign("audience", &issuer.audience),
        only_if(issuer.key_in_audience, "key_in_audience = true\n"),
        assign("client_id", &issuer.client_id),
        only_if(
            !issuer.client_secret.is_empty(),
            "# The cluster keeps its client secret unless you set public_client_secret_file.\n",
        ),
        only_if(issuer.allows_choice, "allow_choice = true\n"),
        strings(
            "scopes",
            issuer.scopes.split(' ').filter(|_| !issuer.scopes.is_empty()).map(str::to_owned).collect(),
        ),
        keys,
        assign("ca", &encode_pem("CERTIFICATE", issuer.certificates.iter().map(|der| &der[..]))),
        list("rules", issuer.rules.iter().map(rule)),
    ];
    table("issuers", &issuer.name, lines)
}

fn signer(log: &str, name: &str, definition: &RuleDefinition) -> String {
    let rule = definition.rule();
    let identity = rule.identity_pattern().unwrap_or_default();
    let root = match definition.trusted_root().as_deref() {
        Some("") => format!(
            "# The trusted root was withdrawn after a restore: supply the current one.\n{}",
            assign("trusted_root_file", "trusted_root.json")
        ),
        root => assign("trusted_root", root.unwrap_or_default()),
    };
    let lines = [
        assign("log", if log == Log::DEFAULT_LEDGER { "" } else { log }),
        assign("key", &encode_pem("PUBLIC KEY", rule.public_key().iter().map(|key| key.der()))),
        assign("identity", identity.pattern),
        assign("issuer", identity.issuer),
        assign("source_repository", identity.source_repository.unwrap_or_default()),
        assign("source_ref", identity.source_ref.unwrap_or_default()),
        assign("ca", &encode_pem("CERTIFICATE", rule.authorities())),
        root,
    ];
    table("signers", name, lines)
}

fn encode_pem<'a>(label: &str, documents: impl IntoIterator<Item = &'a [u8]>) -> String {
    let config = EncodeConfig::new().set_line_ending(LineEnding::LF);
    documents.into_iter().map(|der| pem::encode_config(&Pem::new(label, der), config)).collect()
}

fn table<const N: usize>(kind: &str, name: &str, lines: [String; N]) -> String {
    format!("[[{kind}]]\n{}{}", assign("name", name), lines.concat())
}

/// A line that sets a key, or nothing if the value is empty.
fn assign(key: &str, value: &str) -> String {
    if value.is_empty() { String::new() } else { format!("{key} = {}\n", toml::Value::from(value)) }
}

fn only_if(condition: bool, line: &str) -> String {
    if condition { line.to_owned() } else { String::new() }
}

fn strings(key: &str, values: Vec<String>) -> String {
    if values.is_empty() { String::new() } else { format!("{key} = {}\n", toml::Value::from(values)) }
}

fn inline<const N: usize>(lines: [String; N]) -> String {
    let pairs: Vec<_> = lines.iter().filter_map(|line| line.strip_suffix('\n')).collect();
    format!("{{ {} }}", pairs.join(", "))
}

fn list(key: &str, items: impl Iterator<Item = String>) -> String {
    match items.collect::<Vec<_>>().as_slice() {
        items @ ([] | [_]) => format!("{key} = [{}]\n", items.concat()),
        items => format!("{key} = [\n  {},\n]\n", items.join(",\n  ")),
    }
}
