//! The reports of who has access: principals with their roles and keys, and issuers with their rules.
#![expect(missing_docs, reason = "docs/reference/documents.md describes the fields")]

use std::collections::BTreeSet;

use quorate_base::time::{clock, rfc3339};
use quorate_client::{Access, Credential, Grant, Issuer, LoginRule, Micros};
use quorate_core::report::Bytes;
use quorate_core::system::access;
use quorate_core::system::hardening::HardeningRecord;
use serde::Serialize;

use super::certificate::subject_of;
use super::grants::grants_of;
use super::keys::{KeyState, must_sign};

/// The document `access`.
#[derive(Debug, Serialize)]
pub struct AccessReport {
    pub closed: bool,
    pub principals: Vec<PrincipalReport>,
    /// The key IDs of revoked operator certificates.
    pub revoked_operator_keys: Vec<String>,
    /// False until the upgrade step is taken.
    pub signed_writes: bool,
    pub unsigned_issuers: Vec<String>,
}

#[derive(Debug, Serialize)]
pub struct PrincipalReport {
    pub name: String,
    pub grants: Vec<GrantReport>,
    pub keys: Vec<KeyReport>,
    pub must_sign: bool,
}

#[derive(Debug, Serialize)]
pub struct GrantReport {
    pub role: String,
    /// `null` for roles in the cluster.
    pub ledger: Option<String>,
    pub key_prefix: Option<Bytes>,
}

#[derive(Debug, Serialize)]
pub struct KeyReport {
    pub key_id: String,
    /// `valid`, `expired` or `revoked`.
    pub state: &'static str,
    pub expires_at: Option<String>,
    pub note: String,
    pub signs: bool,
    /// Whether the key, or the issuer of a login, is declared unsigned.
    pub unsigned: bool,
}

impl AccessReport {
    pub fn of(access: &Access, hardening: &HardeningRecord) -> Self {
        let with_grants = access.principals.iter().map(|principal| &principal.name);
        let names: BTreeSet<&String> =
            with_grants.chain(access.credentials.iter().map(|key| &key.principal)).collect();
        let now = clock::now();
        let is_unsigned = |key: &Credential| {
            let is_declared = match key.issuer.as_str() {
                "" => hardening.unsigned_keys.contains(&key.id),
                issuer => hardening.is_unsigned_issuer(issuer),
            };
            is_declared && !must_sign(access, &key.principal)
        };
        let principal = |name: &String| PrincipalReport {
            name: name.clone(),
            grants: grants_of(access, name).iter().map(GrantReport::of).collect(),
            keys: access
                .credentials
                .iter()
                .filter(|key| key.principal == *name)
                .map(|key| KeyReport::of(key, is_unsigned(key), now))
                .collect(),
            must_sign: must_sign(access, name),
        };
        Self {
            closed: access.closed,
            principals: names.into_iter().map(principal).collect(),
            revoked_operator_keys: access.revoked_keys.iter().map(hex::encode).collect(),
            signed_writes: hardening.signed_writes,
            unsigned_issuers: hardening.unsigned_issuers.clone(),
        }
    }
}

impl GrantReport {
    /// A grant as a record of `_system` holds it.
    pub fn of_record(grant: &access::Grant) -> Self {
        let role = grant.role().name().to_owned();
        Self::of(&Grant { role, ledger: grant.ledger.clone(), key_prefix: grant.key_prefix.clone() })
    }

    fn of(grant: &Grant) -> Self {
        Self {
            role: grant.role.clone(),
            ledger: Some(grant.ledger.clone()).filter(|ledger| !ledger.is_empty()),
            key_prefix: (!grant.key_prefix.is_empty()).then(|| Bytes::of(&grant.key_prefix)),
        }
    }

    /// Role and place, for people.
    pub fn text(&self) -> String {
        let place =
            self.ledger.as_ref().map_or("the cluster".to_owned(), |ledger| format!("ledger {ledger}"));
        let keys =
            self.key_prefix.as_ref().map_or_else(String::new, |prefix| format!(", keys {}*", prefix.cell()));
        format!("{} on {place}{keys}", self.role)
    }
}

impl KeyReport {
    fn of(key: &Credential, unsigned: bool, now: Micros) -> Self {
        let state = match KeyState::of(key, now) {
            KeyState::Valid => "valid",
            KeyState::Expired => "expired",
            KeyState::Revoked => "revoked",
        };
        let expires_at = (key.expires_at != 0).then(|| rfc3339(Micros::new(key.expires_at)));
        Self {
            key_id: hex::encode(&key.id),
            state,
            expires_at,
            note: key.note.clone(),
            signs: key.signs,
            unsigned,
        }
    }
}

/// The document `issuers`.
#[derive(Debug, Serialize)]
pub struct IssuersReport {
    pub issuers: Vec<IssuerReport>,
    /// Those that a restore has disabled.
    pub disabled: Vec<IssuerReport>,
}

#[derive(Debug, Serialize)]
pub struct IssuerReport {
    pub name: String,
    pub url: String,
    pub audience: String,
    pub keys_url: Option<String>,
    /// Whether the cluster keeps its public keys, and does not fetch them.
    pub keys_kept: bool,
    pub key_in_audience: bool,
    pub rules: Vec<RuleReport>,
    pub client_id: Option<String>,
    pub scopes: Vec<String>,
    /// The subjects of a CA's certificates.
    pub certificates: Vec<String>,
    pub has_client_secret: bool,
    pub allows_choice: bool,
}

#[derive(Debug, Serialize)]
pub struct RuleReport {
    pub principal: String,
    /// `CLAIM=VALUE`
    pub claims: Vec<String>,
}

impl IssuersReport {
    pub fn of(access: &Access) -> Self {
        let shown = |issuers: &[Issuer]| issuers.iter().map(IssuerReport::of).collect();
        Self { issuers: shown(&access.issuers), disabled: shown(&access.disabled_issuers) }
    }
}

impl IssuerReport {
    fn of(issuer: &Issuer) -> Self {
        let rule = |rule: &LoginRule| RuleReport {
            principal: rule.principal.clone(),
            claims: rule.claims.iter().map(|claim| format!("{}={}", claim.name, claim.value)).collect(),
        };
        Self {
            name: issuer.name.clone(),
            url: issuer.url.clone(),
            audience: issuer.audience.clone(),
            keys_url: Some(issuer.keys_url.clone()).filter(|url| !url.is_empty()),
            keys_kept: !issuer.keys.is_empty(),
            key_in_audience: issuer.key_in_audience,
            rules: issuer.rules.iter().map(rule).collect(),
            client_id: Some(issuer.client_id.clone()).filter(|id| !id.is_empty()),
            scopes: issuer.scopes.split_whitespace().map(str::to_owned).collect(),
            certificates: issuer.certificates.iter().map(|der| subject_of(der)).collect(),
            has_client_secret: !issuer.client_secret.is_empty(),
            allows_choice: issuer.allows_choice,
        }
    }
}
