//! The keys of the file. An unknown key is an error, because a misspelt restriction would otherwise widen access.

use serde::Deserialize;
use toml::Spanned;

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
