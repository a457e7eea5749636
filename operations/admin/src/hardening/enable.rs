//! The upgrade step: hardens a running cluster unless it is hardened, and makes it require signed writes.
//!
//! An administrator confirms a review of its effects first.

use prost::Message as _;
use quorate_base::time::clock;
use quorate_client::{Client, Hash, Micros};
use quorate_core::display;
use quorate_core::hash::sha256;
use quorate_core::key::can_sign;
use quorate_core::name::LedgerName;
use quorate_core::system::access::{
    ACCESS_KEY, ANONYMOUS, AccessRecord, CredentialRecord, Right, credential_id,
};
use quorate_core::system::hardening::{
    AdminKey, HARDENING_KEY, HardeningRecord, SystemRecords, SystemView, is_administrative,
};
use quorate_core::system::login::{IssuerRecord, LoginRule};
use quorate_core::system::nodes::NodeState;

use super::error::HardenError;
use super::keys::{
    Credentials, KeyReference, extended, keys_that_cannot_sign, may_write, unlisted_keys, valid_keys,
    writing_keys,
};
use super::recovery::RecoveryFiles;
use crate::access::{ClientKey, subject_of};

/// What an administrator has decided about the step.
#[derive(Debug, Default)]
pub struct Decisions {
    /// The caller's certificate, if it uses one.
    pub certificate: Option<ClientKey>,
    /// Where the recovery key is, or is to be written. A hardened cluster does not need it.
    pub recovery: Option<RecoveryFiles>,
    /// The administrator keys besides the caller's.
    pub keys: Vec<KeyReference>,
    /// Whether the other valid keys of administrative principals are revoked.
    pub revoke_others: bool,
    /// The credentials that will write without a signature, besides the keys that cannot sign.
    pub unsigned: Credentials,
}

/// What the step would do, for an administrator to review.
#[derive(Debug)]
pub struct Plan {
    /// The proven state. Unless it is hardened, a leader may have planted any of its members, keys, roles and issuers.
    pub records: SystemRecords,
    /// The record after the step. Its recovery key is empty if the cluster has none yet.
    pub wanted: HardeningRecord,
    /// The other valid keys of administrative principals, which are revoked.
    pub revoked: Vec<AdminKey>,
    /// The recovery key that the cluster gets, or got from an earlier run. One that was created hardened keeps its own.
    pub recovery: Option<RecoveryFiles>,
}

impl Plan {
    /// Plans the step. In a cluster that is not hardened, any valid key of an administrative principal that is not named is an error
    /// unless it is to be revoked, so that each is decided on.
    pub async fn new(client: &Client, decisions: Decisions) -> Result<Self, HardenError> {
        client.public_key().ok_or(HardenError::NoKey)?;
        let records = client.system_records().await?;
        let (view, now) = (records.view(), clock::now());
        let recovery =
            decisions.recovery.clone().filter(|_| view.hardening.is_none_or(|it| it.hardened_at != 0));
        let mut wanted = view.hardening.cloned().unwrap_or_default();
        match (&recovery, view.hardening) {
            (None, None) => return Err(HardenError::NoRecoveryDirectory),
            (Some(_), None) => wanted.keys = first_keys(client, &decisions, view, now)?,
            (Some(recovery), Some(_)) => {
                check_first_record(client, &first_keys(client, &decisions, view, now)?, recovery).await?;
            }
            (None, Some(_)) => wanted.keys = extended(wanted.keys, &decisions.keys, view, now)?,
        }
        let mut revoked = unlisted_keys(view, &wanted.keys, now);
        if !decisions.revoke_others && view.hardening.is_none() && !revoked.is_empty() {
            return Err(HardenError::OtherKeys(revoked));
        }
        // A repetition must not revoke keys that were given a role after the first run.
        let is_repeated = recovery.is_some() && view.hardening.is_some();
        if !decisions.revoke_others || is_repeated {
            revoked.clear();
        }
        if !wanted.signed_writes {
            wanted.signed_writes = true;
            let ids = keys_that_cannot_sign(&records, now).into_iter().map(|key| key.id());
            wanted.unsigned_keys = ids
                .filter(|id| revoked.iter().all(|key| key.id() != *id))
                .map(|id| id.as_bytes().to_vec().into())
                .collect();
        }
        decisions.unsigned.declare(view, &mut wanted)?;
        Ok(Self { records, wanted, revoked, recovery })
    }

    /// Whether there is anything left to do.
    pub fn has_changes(&self) -> bool {
        self.records.view().hardening != Some(&self.wanted) || !self.revoked.is_empty()
    }

    /// Writes the recovery key unless it exists, takes the step, and proves that the cluster has exactly the planned record.
    pub async fn enable(&self, client: &Client) -> Result<(), HardenError> {
        if !self.has_changes() {
            return Ok(());
        }
        let mut wanted = self.wanted.clone();
        let new_recovery = self.recovery.as_ref().filter(|_| self.records.view().hardening.is_none());
        if let Some(recovery) = new_recovery {
            wanted.recovery_key = recovery.load_or_create()?.into();
        }
        let revoked: Vec<Hash> = self.revoked.iter().map(AdminKey::id).collect();
        client.harden(&self.records, &wanted, &revoked).await?;
        if let Some(recovery) = new_recovery {
            check_first_record(client, &wanted.keys, recovery).await?;
        }
        let found = client.hardening().await?.ok_or(HardenError::NotHardened)?;
        let HardeningRecord { cluster_id, hardened_at, last_unsigned_node, .. } = found.clone();
        let is_as_planned =
            found == HardeningRecord { cluster_id, hardened_at, last_unsigned_node, ..wanted };
        is_as_planned.then_some(()).ok_or(HardenError::Contended)
    }
}

/// The caller's key and the named keys.
fn first_keys(
    client: &Client,
    decisions: &Decisions,
    view: SystemView<'_>,
    now: Micros,
) -> Result<Vec<AdminKey>, HardenError> {
    let own_id = credential_id(&client.public_key().ok_or(HardenError::NoKey)?);
    let own = match decisions.certificate.clone().filter(|certificate| certificate.id() == own_id) {
        Some(certificate) => KeyReference::Certificate(certificate),
        None if view.credentials.contains_key(&own_id) => KeyReference::Id(own_id.to_string()),
        None => return Err(HardenError::NoKey),
    };
    extended(Vec::new(), &[&[own], &*decisions.keys].concat(), view, now)
}

/// Checks that a running cluster was hardened with exactly these keys. The current record does not show that: a leader could harden
/// the cluster with its own key, use that key, and then write the expected list as a later revision.
async fn check_first_record(
    client: &Client,
    keys: &[AdminKey],
    recovery: &RecoveryFiles,
) -> Result<(), HardenError> {
    let history = Box::pin(client.ledger(LedgerName::SYSTEM).history(HARDENING_KEY).all()).await?;
    let first = history.into_iter().find(|entry| entry.revision.get() == 1);
    let first = first.and_then(|entry| HardeningRecord::decode(entry.value?.value).ok());
    let recovery_key = recovery.public_key()?;
    let is_same = first.is_some_and(|first| {
        recovery_key.is_some_and(|key| first.recovery_key == key)
            && first.keys.len() == keys.len()
            && first.keys.iter().all(|key| keys.contains(key))
    });
    is_same.then_some(()).ok_or(HardenError::HardenedDifferently)
}

/// Describes the plan for a person, with every entry escaped for a terminal.
pub fn review(plan: &Plan, now: Micros) -> String {
    let authority = match plan.records.view().hardening {
        None => what_stays(plan, now),
        Some(current) => [
            format!(
                "signed writes cannot be undone. The cluster is already hardened, with the recovery key {}. If no administrator \
                 did that, a node is compromised.\n",
                current.recovery_key_id()
            ),
            admin_keys(plan),
        ]
        .concat(),
    };
    format!("{authority}{}", effects_on_writers(plan, now))
}

fn admin_keys(plan: &Plan) -> String {
    let entry = |key: &AdminKey| format!("{}  {}", key.id(), key.principal);
    section("Administrator keys", plan.wanted.keys.iter().map(entry))
        + &section("Keys to revoke", plan.revoked.iter().map(entry))
}

fn is_closed(plan: &Plan) -> bool {
    plan.records.record::<AccessRecord>(ACCESS_KEY).is_ok_and(|access| access.closed)
}

/// The state that hardening approves.
fn what_stays(plan: &Plan, now: Micros) -> String {
    let view = plan.records.view();
    let other_key = |key: &CredentialRecord| {
        format!("{}  {}{}", key.id(), key.principal, if key.signs { " (signing key)" } else { "" })
    };
    let other_keys = valid_keys(view, now).filter(|key| !is_administrative(view.grants(&key.principal)));
    let members = view.nodes.values().filter(|node| node.standing() != NodeState::Removed).map(|node| {
        format!("node {} at {} and {}  {}", node.node_id, node.client_address, node.peer_address, node.vkey)
    });
    let roles = view.principals.values().flat_map(|principal| {
        principal
            .grants
            .iter()
            .map(move |grant| format!("{}: {} {}", principal.name, grant.role().name(), grant.ledger))
    });
    [
        "hardening cannot be undone. A node could have added any entry below, so check each one.\n".to_owned(),
        admin_keys(plan),
        section("Members", members),
        section("Other keys that stay valid", other_keys.map(other_key)),
        section("Roles", roles),
        section("Issuers", view.issuers.values().map(issuer)),
        format!("Access control stays {}.\n", if is_closed(plan) { "enabled" } else { "disabled" }),
        "Logins and other operator certificates will be unable to make administrative changes, and open invitations become void.\n"
            .to_owned(),
    ]
    .concat()
}

fn effects_on_writers(plan: &Plan, now: Micros) -> String {
    let (view, wanted) = (plan.records.view(), &plan.wanted);
    let key = |key: &CredentialRecord| {
        let note = if key.note.is_empty() { String::new() } else { format!(" ({})", key.note) };
        let reason = if can_sign(&key.public_key) { "" } else { ": its key type cannot sign" };
        format!("{}  {}{note}{reason}", key.id(), key.principal)
    };
    let unsigned_keys = valid_keys(view, now).filter(|key| wanted.is_unsigned_key(&key.id()));
    let anonymous_approves =
        is_closed(plan) && view.grants(ANONYMOUS).iter().any(|grant| grant.role().allows(Right::Approve));
    let unsigned = unsigned_keys
        .map(key)
        .chain(
            wanted
                .unsigned_issuers
                .iter()
                .map(|name| format!("logins and certificates of the issuer {name}")),
        )
        .chain(anonymous_approves.then(|| format!("{ANONYMOUS} (clients without a credential)")));

    let stays = |key: &&CredentialRecord| plan.revoked.iter().all(|revoked| revoked.id() != key.id());
    let signing_keys = writing_keys(&plan.records, now)
        .into_iter()
        .filter(|key| !wanted.is_unsigned_key(&key.id()))
        .filter(stays);
    let signing_issuers = view.issuers.values().filter(|issuer| {
        !wanted.is_unsigned_issuer(&issuer.name)
            && issuer.rules.iter().any(|rule| may_write(&plan.records, &rule.principal))
    });
    let signing = signing_keys.map(key).chain(signing_issuers.map(|issuer| match issuer.is_ca() {
        true => format!("certificates of the issuer {}, which need Ed25519 or ECDSA P-256 keys", issuer.name),
        false => format!("logins of the issuer {}", issuer.name),
    }));
    let when = if is_closed(plan) { "" } else { " once access control is enabled" };
    [
        section(&format!("Unsigned credentials, which lose the power to trust{when}"), unsigned),
        section("Credentials that must sign every write", signing),
        "The command line and the Rust and Python libraries sign, also in release 0.3.0. Plain gRPC applications and the Go client \
         of 0.3.0 do not: upgrade them first, or name their credentials with --unsigned or --unsigned-issuer.\n\
         Operator certificates that are not administrator keys will be unable to write: name them with --key.\n\
         Current logins can still read, but must log in again to write. Every node must be upgraded first."
            .to_owned(),
    ]
    .concat()
}

/// Entries are escaped one by one, so that a planted line break cannot imitate another section.
fn section(title: &str, entries: impl Iterator<Item = String>) -> String {
    let lines: String = entries.map(|entry| format!("\n  {}", display::line(entry.trim_end()))).collect();
    format!("{title}:{}\n", if lines.is_empty() { " none" } else { &lines })
}

fn issuer(issuer: &IssuerRecord) -> String {
    let mut sources = vec![issuer.url.clone(), issuer.keys_url.clone()];
    sources.extend((!issuer.keys.is_empty()).then(|| "stored keys".to_owned()));
    sources.extend(
        issuer.certificates.iter().map(|der| format!("{} with SHA-256 {}", subject_of(der), sha256(&[der]))),
    );
    sources.retain(|source| !source.is_empty());
    let rule = |rule: &LoginRule| {
        let claims: Vec<_> =
            rule.claims.iter().map(|claim| format!("{}={}", claim.name, claim.value)).collect();
        format!("{} if {}", rule.principal, claims.join(" and "))
    };
    let rules: Vec<_> = issuer.rules.iter().map(rule).collect();
    format!("{} ({}): {}", issuer.name, sources.join(", "), rules.join("; "))
}
