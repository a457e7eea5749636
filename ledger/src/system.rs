//! The ledger `_system`: what the cluster has agreed on about itself, as documents under fixed keys.
//!
//! Contract: each document is a Protocol Buffers message in its one encoding (the fields that this version knows, in order,
//! nothing else). One that does not decode, or contradicts the cluster, is [`Rejection::Malformed`], and nothing is written.
//! Documents are never deleted, never expire and are never erased.
//!
//! | key | document | effect |
//! |---|---|---|
//! | `cosigners` | [`CosignerSet`] | the cosigners of the blocks that follow; at most one set in a block |
//! | `nodes/<id>` | [`NodeRecord`] | who was ever a node of the cluster, and its present state |
//! | `invitations/<id>` | [`InvitationRecord`] | the id is taken; who has the secret may register under it |
//! | `settings` | [`SettingsRecord`] | the settings by which the blocks that follow are judged |
//! | `ledgers/<name>` | [`LedgerRecord`] | the ledger is born in this block; written once, and again only after a restore |
//! | `frozen/<name>` | [`FreezeRecord`] | whether the ledger takes transactions, from the next block on |
//! | `dropped/<name>` | [`DropRecord`] | nodes keep only the last checkpoint of the frozen ledger; written once and never again |
//! | `expired/<name>` | [`ExpiryRecord`] | none; backups delete their copies of the dropped ledger |
//! | `access` | [`AccessRecord`] | whether the cluster asks who is calling, from the next block on |
//! | `principals/<name>` | [`PrincipalRecord`] | what a principal may do |
//! | `credentials/<id>` | [`CredentialRecord`] | by which key a principal is known |
//! | `revocations/<id>` | [`RevocationRecord`] | the key is no longer accepted, whoever presents it |
//! | `issuers/<name>` | [`IssuerRecord`] | whose tokens and certificates are accepted |
//! | `providers` | [`ProvidersRecord`] | none; clients read it to find out where people log in |
//! | `logins/<token>` | [`LoginRecord`] | the one key that a token is good for, and whose it is |
//! | `hardening` | [`HardeningRecord`] | administrative changes need the signature of one of these keys |
//! | `admin-signature` | [`AdminSignature`] | authorises the other writes of its transaction |
//! | `features` | [`FeaturesRecord`] | which [features](crate::features) blocks may hold from now on |
//! | `lineage/<n>` | [`Lineage`] | where the history comes from; written by the first transaction of a cluster that continues another |
//! | `acceptance` | [`RestoreRecord`] | none; that transaction writes it too, and gates read whether an administrator has accepted the restore |
//!
//! The first three are judged together ([`crate::registry`]), at the end of each request.
//!
//! **What a newer version wrote.** A document with an unknown key or an unknown field is not malformed: a newer
//! version may have committed it, and its effect is unknown here. So it stops the node
//! ([`ApplyError::Newer`](crate::error::ApplyError::Newer)), also when it is found in a state that is opened
//! ([`check_known`]). So does a record of features that this version does not know. A correct proposer of this version writes
//! no such document.
//!
//! **A new kind of document** needs its key and message, an arm in `change_of` and in [`check_known`], perhaps a
//! [`SystemChange`] that `apply.rs` makes, and a line in the tables here and in `docs/reference/formats.md`. What follows from it
//! in the state of the cluster is read back at start in `node/store/src/state/system_records.rs`. It is a
//! [feature](crate::features), so that no node is stopped by it.
//!
//! Who may write here is judged before, by [`crate::access`] and [`crate::hardening`].

use std::{collections::BTreeMap, fmt::Display, sync::Arc};

use prost::{Message, bytes::Bytes};
use quorate_core::{
    hash::Hash,
    name::{ClusterId, LedgerName},
    position::{Epoch, LogIndex, Micros},
    system::{
        dropped::{DROPPED_PREFIX, DropRecord, DroppedLedger, EXPIRED_PREFIX, ExpiryRecord},
        hardening::{ADMIN_SIGNATURE_KEY, AdminSignature, HARDENING_KEY, HardeningRecord},
        login::LoginError,
        restore::{RESTORE_KEY, RestoreRecord},
    },
    trail,
};

use self::records::{check_features, check_ledger, check_settings, decode, shown};
use crate::{
    block::{Put, Request, Write},
    features::{Features, SINGLE_SIGN_ON},
    judge::{Facts, WriteFacts, malformed},
    outcome::Rejection,
    registry::{INVITATION_PREFIX, InvitationRecord, NODE_PREFIX, NodeRecord, Registry, draft::Draft, id_of},
    renewal::is_renewal,
    view::{ClusterState, LedgerHead, Settings},
};

mod records;

pub use self::records::{MAX_VALUE_LEN, SETTINGS_KEY, SettingsRecord, Unreadable};
pub use crate::{
    features::{FEATURES_KEY, FeaturesRecord},
    registry::{COSIGNERS_KEY, Cosigner, CosignerSet},
};
pub use quorate_core::system::{
    access::{
        ACCESS_KEY, AccessRecord, CREDENTIAL_PREFIX, CredentialRecord, LEDGER_PREFIX, PRINCIPAL_PREFIX,
        PrincipalRecord, REVOCATION_PREFIX, RevocationRecord, credential_key, principal_key, revocation_key,
    },
    frozen::{FROZEN_PREFIX, FreezeRecord, FreezeState, MAX_FREEZE_REASON, frozen_key},
    ledgers::{LedgerRecord, ledger_key},
    lineage::{LINEAGE_PREFIX, Lineage, LineageLedger},
    login::{
        ISSUER_PREFIX, IssuerRecord, LOGIN_PREFIX, LoginRecord, PROVIDERS_KEY, ProvidersRecord, TokenId,
        issuer_key,
    },
};

/// What a write to `_system` changes in the cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum SystemChange {
    Birth(LedgerName),
    /// Nodes, invitations and cosigner set from the next block on.
    Registry(Registry),
    /// Settings from the next block on.
    Settings(Settings),
    /// The cluster has written which one it continues.
    Continued,
    Restore(RestoreRecord),
    /// Blocks may hold features up to this one.
    Features(u32),
    /// The ledger takes no transactions, for this reason.
    Frozen(LedgerName, String),
    Thawed(LedgerName),
    Dropped(Arc<DroppedLedger>),
    /// Whether the cluster asks who is calling.
    Closed(bool),
    Hardening(HardeningRecord),
    Principal(PrincipalRecord),
    Credential(CredentialRecord),
    Revocation(Hash),
    Issuer(IssuerRecord),
    Login(TokenId, LoginRecord),
}

/// The existing ledgers that a request freezes, thaws or drops. Those that were frozen before the block have their head.
pub(crate) type NamedLedgers = BTreeMap<LedgerName, Option<Arc<LedgerHead>>>;

/// What a request to `_system` is judged by, besides the state of its keys.
#[derive(Debug, Clone, Copy)]
pub(crate) struct SystemRules<'a> {
    /// The cluster after the block's earlier requests.
    pub(crate) cluster: &'a ClusterState,
    /// The epoch in force before the block.
    pub(crate) epoch: Epoch,
    /// The time of the block's leaves.
    pub(crate) time: Micros,
    pub(crate) ledgers: &'a NamedLedgers,
    /// For a first transaction without ledger records: how many of them earlier blocks have [renewed](crate::renewal).
    pub(crate) renewed: usize,
    /// The features that this version knows.
    pub(crate) features: Features,
}

/// Why a request to `_system` is not committed.
#[derive(Debug, derive_more::From)]
pub(crate) enum NotCommitted {
    #[from]
    Rejected(Rejection),
    /// This version does not know a document that it writes, so the node stops. The text says which, and what is new about it.
    Newer(String),
}

/// A write of the request, as far as documents need it.
struct DocumentWrite<'a> {
    position: usize,
    key: &'a [u8],
    put: Option<&'a Put>,
    /// The log index of the document that is under this key already.
    previous: Option<LogIndex>,
}

impl<'a> DocumentWrite<'a> {
    fn of((position, (write, facts)): (usize, (&'a Write, &WriteFacts))) -> Self {
        let previous = facts.newest.map(|newest| newest.index);
        Self { position, key: &write.key, put: write.put.as_ref(), previous }
    }

    fn exists(&self) -> bool {
        self.previous.is_some()
    }

    /// The rejection for what is wrong with a field of it.
    fn wrong(&self, field: &str, problem: impl Display) -> NotCommitted {
        malformed(format!("writes[{}].{field}", self.position), problem.to_string()).into()
    }

    /// The rejection for an invalid document.
    fn invalid(&self, problem: impl Display) -> NotCommitted {
        self.wrong("put.value", problem)
    }

    /// The name after `prefix` in its key.
    fn name(&self, prefix: &[u8]) -> Result<LedgerName, NotCommitted> {
        let name = self.key.strip_prefix(prefix).and_then(|name| str::from_utf8(name).ok());
        let name = name.ok_or_else(|| self.wrong("key", "the name of a ledger is not UTF-8"))?;
        LedgerName::new(name).map_err(|error| self.wrong("key", error))
    }

    /// The cluster that it is for.
    fn cluster<'r>(&self, rules: &SystemRules<'r>) -> Result<&'r ClusterId, NotCommitted> {
        rules.cluster.id.as_ref().ok_or_else(|| self.wrong("key", "the cluster has no id"))
    }

    /// The document that it puts.
    fn document<M: Message + Default>(&self) -> Result<M, NotCommitted> {
        let bytes = self.put.map(|put| put.value.clone()).unwrap_or_default();
        decode(self.key, &bytes).map_err(|error| self.unreadable(error))
    }

    fn unreadable(&self, error: Unreadable) -> NotCommitted {
        match error {
            Unreadable::Malformed(problem) => self.wrong("put.value", problem),
            Unreadable::Newer(document) => NotCommitted::Newer(document),
        }
    }
}

/// What a request to `_system` changes in the cluster.
pub(crate) fn judge(
    request: &Request,
    facts: &Facts,
    rules: &SystemRules<'_>,
) -> Result<Vec<SystemChange>, NotCommitted> {
    // The writes of a request do not see each other, so another one could thaw the ledger that is dropped.
    let records = request.writes.iter().filter(|write| write.key != ADMIN_SIGNATURE_KEY).count();
    if records > 1 && request.writes.iter().any(|write| write.key.starts_with(DROPPED_PREFIX)) {
        return Err(malformed("writes".to_owned(), "a drop is a transaction of its own".to_owned()).into());
    }
    let mut draft = Draft::new(rules.cluster, rules.epoch, rules.time);
    let writes = request.writes.iter().zip(&facts.writes).enumerate().map(DocumentWrite::of);
    let mut changes = Vec::new();
    match &rules.cluster.continues {
        Some(lineage) if is_renewal(rules.cluster, request) => check_renewal(writes, rules.cluster, lineage)?,
        Some(lineage) => changes = continuation(&writes.collect::<Vec<_>>(), rules, lineage, &mut draft)?,
        None => {
            for write in writes {
                changes.extend(change_of(&write, rules, &mut draft)?);
            }
        }
    }
    let registry = draft.finish().map_err(|(position, problem)| {
        malformed(format!("writes[{position}].put.value"), problem.to_string())
    })?;
    changes.extend(registry.map(SystemChange::Registry));
    Ok(changes)
}

fn change_of(
    write: &DocumentWrite<'_>,
    rules: &SystemRules<'_>,
    draft: &mut Draft,
) -> Result<Option<SystemChange>, NotCommitted> {
    let Some(put) = write.put else {
        return Err(write.wrong("key", "documents of _system are neither deleted nor erased"));
    };
    if put.expires_at != 0 {
        return Err(write.wrong("put.expires_at", "documents of _system do not expire"));
    }
    let Some(origin) = &rules.cluster.origin else {
        return Err(write.wrong("key", "the cluster has no origin"));
    };
    let id = |prefix| id_of(prefix, write.key).map_err(|problem| write.wrong("key", problem));
    match write.key {
        COSIGNERS_KEY => {
            draft.set(write.document()?, write.position).map_err(|error| write.invalid(error)).map(|()| None)
        }
        SETTINGS_KEY => {
            let settings = check_settings(&write.document()?).map_err(|error| write.invalid(error))?;
            Ok(Some(SystemChange::Settings(settings)))
        }
        HARDENING_KEY => hardening(write, rules).map(Some),
        ADMIN_SIGNATURE_KEY => write.document::<AdminSignature>().map(|_| None),
        FEATURES_KEY => features(write, rules).map(Some),
        RESTORE_KEY => acceptance(write, rules).map(Some),
        key if key.starts_with(NODE_PREFIX) => {
            let id = id(NODE_PREFIX)?;
            draft
                .node(id, write.document()?, write.position)
                .map_err(|error| write.invalid(error))
                .map(|()| None)
        }
        key if key.starts_with(INVITATION_PREFIX) => draft
            .invite(id(INVITATION_PREFIX)?, write.document()?)
            .map_err(|error| write.invalid(error))
            .map(|()| None),
        key if key.starts_with(LEDGER_PREFIX) => {
            let name = write.name(LEDGER_PREFIX)?;
            if write.exists() || name == LedgerName::system() {
                let problem = format!("ledger {name} exists already; a name is never used twice");
                return Err(write.wrong("key", problem));
            }
            check_ledger(&write.document()?, &name, origin).map_err(|error| write.invalid(error))?;
            Ok(Some(SystemChange::Birth(name)))
        }
        key if key.starts_with(FROZEN_PREFIX) => freeze(write, rules).map(Some),
        key if key.starts_with(DROPPED_PREFIX) => drop_ledger(write, rules).map(Some),
        key if key.starts_with(EXPIRED_PREFIX) => expiry(write, rules).map(|()| None),
        ACCESS_KEY => Ok(Some(SystemChange::Closed(write.document::<AccessRecord>()?.closed))),
        key if key.starts_with(PRINCIPAL_PREFIX) => principal(write).map(Some),
        key if key.starts_with(CREDENTIAL_PREFIX) => credential(write, rules).map(Some),
        key if key.starts_with(REVOCATION_PREFIX) => revocation(write).map(Some),
        key if key.starts_with(ISSUER_PREFIX) => issuer(write, rules).map(Some),
        PROVIDERS_KEY => write.document::<ProvidersRecord>().map(|_| None),
        key if key.starts_with(LOGIN_PREFIX) => login(write, rules).map(Some),
        key if key.starts_with(LINEAGE_PREFIX) => {
            let problem = "only the first transaction of a cluster that continues another writes it";
            Err(write.wrong("key", problem))
        }
        unknown => Err(NotCommitted::Newer(shown(unknown))),
    }
}

fn hardening(write: &DocumentWrite<'_>, rules: &SystemRules<'_>) -> Result<SystemChange, NotCommitted> {
    let record: HardeningRecord = write.document()?;
    record.validate(write.cluster(rules)?).map_err(|error| write.invalid(error))?;
    Ok(SystemChange::Hardening(record))
}

fn principal(write: &DocumentWrite<'_>) -> Result<SystemChange, NotCommitted> {
    let record: PrincipalRecord = write.document()?;
    record.validate().map_err(|error| write.invalid(error))?;
    if write.key != principal_key(&record.name) {
        return Err(write.invalid(format!("name is {:?}, which is not in the key", record.name)));
    }
    Ok(SystemChange::Principal(record))
}

fn credential(write: &DocumentWrite<'_>, rules: &SystemRules<'_>) -> Result<SystemChange, NotCommitted> {
    let record: CredentialRecord = write.document()?;
    record.validate(write.cluster(rules)?).map_err(|error| write.invalid(error))?;
    if write.key != credential_key(&record.id()) {
        return Err(write.invalid(format!("the key names another public key than this one, {}", record.id())));
    }
    Ok(SystemChange::Credential(record))
}

fn revocation(write: &DocumentWrite<'_>) -> Result<SystemChange, NotCommitted> {
    let record: RevocationRecord = write.document()?;
    let id = Hash::try_from(&*record.key_id).ok().filter(|id| write.key == revocation_key(id));
    id.map(SystemChange::Revocation).ok_or_else(|| write.invalid("key_id is not the ID in the key"))
}

fn issuer(write: &DocumentWrite<'_>, rules: &SystemRules<'_>) -> Result<SystemChange, NotCommitted> {
    let record: IssuerRecord = write.document()?;
    record.validate(write.cluster(rules)?).map_err(|problem| write.invalid(problem))?;
    if write.key != issuer_key(&record.name) {
        return Err(write.invalid(format!("name is {:?}, which is not in the key", record.name)));
    }
    let is_same = |other: &&IssuerRecord| other.url == record.url && other.name != record.name;
    match rules.cluster.access.issuers().values().find(is_same) {
        Some(other) if record.is_enabled() && !record.is_ca() && !record.shares_url => {
            Err(write.invalid(format!("url: it is that of the issuer {} already", other.name)))
        }
        _ => Ok(SystemChange::Issuer(record)),
    }
}

fn login(write: &DocumentWrite<'_>, rules: &SystemRules<'_>) -> Result<SystemChange, NotCommitted> {
    let token = TokenId::of_key(write.key).ok_or_else(|| write.wrong("key", "it names no token"))?;
    let record: LoginRecord = write.document()?;
    // Older releases reject the announcement of a long-lived token, and every replica must reach the same outcome.
    let may_be_long_lived = record.is_announcement() && rules.cluster.features >= SINGLE_SIGN_ON;
    match record.validate(write.cluster(rules)?, &token, rules.time) {
        Err(LoginError::TokenLifetime) if may_be_long_lived && token.expires_at() > rules.time => {}
        validated => validated.map_err(|problem| write.invalid(problem))?,
    }
    // Nothing has verified the attestations yet, and they must not count once the cluster has signed writes.
    if record.needs_signed_writes() && !rules.cluster.access.has_signed_writes() {
        return Err(write.invalid("only a cluster with signed writes has attested logins"));
    }
    if write.exists() && record.is_announcement() {
        return Err(write.wrong("key", "this token was announced already: the first key counts"));
    }
    Ok(SystemChange::Login(token, record))
}

fn features(write: &DocumentWrite<'_>, rules: &SystemRules<'_>) -> Result<SystemChange, NotCommitted> {
    let record: FeaturesRecord = write.document()?;
    check_features(&record, rules.features).map_err(|error| write.unreadable(error))?;
    let before = rules.cluster.features;
    if record.newest < before {
        let problem = format!("newest is {}, and blocks may hold features up to {before}", record.newest);
        return Err(write.invalid(problem));
    }
    Ok(SystemChange::Features(record.newest))
}

/// The ledger that a key freezes, thaws or drops, if it is such a key with a valid name.
pub(crate) fn ledger_named_by(key: &[u8]) -> Option<LedgerName> {
    let name = key.strip_prefix(FROZEN_PREFIX).or_else(|| key.strip_prefix(DROPPED_PREFIX))?;
    LedgerName::new(str::from_utf8(name).ok()?).ok()
}

fn freeze(write: &DocumentWrite<'_>, rules: &SystemRules<'_>) -> Result<SystemChange, NotCommitted> {
    let name = write.name(FROZEN_PREFIX)?;
    let record: FreezeRecord = write.document()?;
    if name.is_system() {
        let problem = format!("ledger {name} is the cluster's own, and cannot be frozen");
        return Err(write.wrong("key", problem));
    }
    if !rules.ledgers.contains_key(&name) {
        return Err(write.wrong("key", format!("ledger {name} does not exist")));
    }
    if let Some(dropped) = rules.cluster.dropped.get(&name) {
        return Err(Rejection::Dropped(Arc::clone(dropped)).into());
    }
    let value = |problem: String| Err(write.invalid(problem));
    if record.ledger != name.as_str() {
        return value(format!("ledger is {:?}, and the key says {name}", record.ledger));
    }
    if record.reason.len() > MAX_FREEZE_REASON {
        return value(format!("reason: at most {MAX_FREEZE_REASON} bytes, not {}", record.reason.len()));
    }
    // Readers and proofs of a trail rely on the end of a rotated ledger. Without signed writes, some nodes may not know this rule.
    let successor =
        rules.cluster.frozen.get(&name).and_then(|reason| trail::successor(name.as_str(), reason));
    if let Some(successor) = successor
        && rules.cluster.access.has_signed_writes()
        && record != FreezeRecord::new(&name, FreezeState::Frozen, trail::rotation_reason(successor))
    {
        return Err(write.wrong("key", format!("ledger {name} was rotated to {successor}, which is final")));
    }
    match FreezeState::try_from(record.state) {
        Ok(FreezeState::Frozen) => Ok(SystemChange::Frozen(name, record.reason)),
        Ok(FreezeState::Thawed) => Ok(SystemChange::Thawed(name)),
        _ => value(format!("state must be 1 (frozen) or 2 (thawed), not {}", record.state)),
    }
}

fn drop_ledger(write: &DocumentWrite<'_>, rules: &SystemRules<'_>) -> Result<SystemChange, NotCommitted> {
    let name = write.name(DROPPED_PREFIX)?;
    let dropped = write.document::<DropRecord>()?.validate().map_err(|error| write.invalid(error))?;
    if write.exists() {
        return Err(write.wrong("key", format!("ledger {name} was dropped already")));
    }
    // It was frozen before this block, so that the block cannot have changed it, and no earlier request has thawed it.
    let head = rules
        .ledgers
        .get(&name)
        .and_then(Option::as_ref)
        .filter(|_| rules.cluster.frozen.contains_key(&name));
    let head = head.ok_or_else(|| write.wrong("key", format!("there is no frozen ledger {name}")))?;
    if *dropped.name() != name || *dropped.frontier() != head.frontier {
        let (size, root) = (head.frontier.size(), head.frontier.root());
        return Err(write.invalid(format!("it must name ledger {name} with size {size} and root {root}")));
    }
    Ok(SystemChange::Dropped(Arc::new(dropped)))
}

/// Signed writes guarantee both that an administrator has signed the record, and that every node knows it.
fn expiry(write: &DocumentWrite<'_>, rules: &SystemRules<'_>) -> Result<(), NotCommitted> {
    let name = write.name(EXPIRED_PREFIX)?;
    if write.document::<ExpiryRecord>()?.ledger != name.as_str() {
        return Err(write.invalid(format!("it must name ledger {name}")));
    }
    if !rules.cluster.access.has_signed_writes() || !rules.cluster.dropped.contains_key(&name) {
        return Err(write.wrong("key", "only a dropped ledger of a cluster with signed writes can expire"));
    }
    Ok(())
}

/// Judges the first transaction of a cluster that continues another.
///
/// A restored or recovered cluster has an id, an origin and keys of its own, and the leaves of the previous cluster. The state
/// that its nodes start with carries the document that says so ([`ClusterState::continues`], here `lineage`). The first
/// transaction writes it, the cosigner set under the new origin, and the records of all ledgers again, unless
/// [renewals](crate::renewal) have done that. Nothing else can be written before it.
fn continuation(
    writes: &[DocumentWrite<'_>],
    rules: &SystemRules<'_>,
    lineage: &Bytes,
    draft: &mut Draft,
) -> Result<Vec<SystemChange>, NotCommitted> {
    let cluster = rules.cluster;
    let key = decode_lineage(lineage)?.key();
    if !writes.iter().any(|write| write.key == key) {
        return Err(Rejection::NotContinued.into());
    }
    let mut changes = vec![SystemChange::Continued];
    let (mut ledgers, mut cosigners) = (0_u32, false);
    for write in writes {
        match write.key {
            written if written == key => match write.put {
                Some(put) if put.value == *lineage && put.expires_at == 0 => {}
                _ => {
                    return Err(write.invalid("it must be the lineage that the state was made with"));
                }
            },
            // Earlier releases did not write this record, and their blocks may be replayed, so it is optional here.
            RESTORE_KEY => changes.push(pending_restore(write, cluster)?),
            COSIGNERS_KEY => {
                change_of(write, rules, draft)?;
                cosigners = true;
            }
            written if written.starts_with(LEDGER_PREFIX) => {
                check_continued_ledger(write, cluster)?;
                ledgers = ledgers.saturating_add(1);
            }
            _ => changes.extend(change_of(write, rules, draft)?),
        }
    }
    // All but `_system` itself. A key occurs at most once in a request.
    let expected = cluster.next_ledger.0.saturating_sub(1);
    let are_renewed = ledgers == 0 && u32::try_from(rules.renewed) == Ok(expected);
    if !cosigners || (ledgers != expected && !are_renewed) {
        let problem = format!("it writes the cosigners and the records of all {expected} ledgers");
        return Err(malformed("writes".to_owned(), problem).into());
    }
    Ok(changes)
}

fn decode_lineage(lineage: &Bytes) -> Result<Lineage, Rejection> {
    Lineage::decode(lineage.clone())
        .map_err(|error| malformed("writes".to_owned(), format!("the state's lineage: {error}")))
}

fn check_renewal<'a>(
    writes: impl Iterator<Item = DocumentWrite<'a>>,
    cluster: &ClusterState,
    lineage: &Bytes,
) -> Result<(), NotCommitted> {
    let inherited = decode_lineage(lineage)?.system_size();
    for write in writes {
        if !write.previous.is_some_and(|index| inherited.contains(index)) {
            return Err(write.wrong("key", "a renewal replaces only inherited records"));
        }
        check_continued_ledger(&write, cluster)?;
    }
    Ok(())
}

/// The record of a ledger that the history has, under the new origin.
fn check_continued_ledger(write: &DocumentWrite<'_>, cluster: &ClusterState) -> Result<(), NotCommitted> {
    let key = || write.wrong("key", "the record of a ledger that the history has");
    let name = write.key.strip_prefix(LEDGER_PREFIX).and_then(|name| str::from_utf8(name).ok());
    let name = LedgerName::new(name.ok_or_else(key)?).map_err(|_| key())?;
    let (Some(put), Some(origin), true) = (write.put, &cluster.origin, write.exists()) else {
        return Err(key());
    };
    if put.expires_at != 0 {
        return Err(write.wrong("put.expires_at", "documents of _system do not expire"));
    }
    check_ledger(&write.document()?, &name, origin).map_err(|problem| write.invalid(problem))
}

fn pending_restore(write: &DocumentWrite<'_>, cluster: &ClusterState) -> Result<SystemChange, NotCommitted> {
    let record: RestoreRecord = write.document()?;
    let is_own = cluster.origin.as_ref().is_some_and(|origin| record.is_of(origin));
    if !is_own || record.accepted || write.put.is_none_or(|put| put.expires_at != 0) {
        return Err(write.invalid("it must name this cluster, await acceptance, and not expire"));
    }
    Ok(SystemChange::Restore(record))
}

/// Clients rely on this being the only change of the record, because they accept a proof of any age that no restore is pending.
fn acceptance(write: &DocumentWrite<'_>, rules: &SystemRules<'_>) -> Result<SystemChange, NotCommitted> {
    let record: RestoreRecord = write.document()?;
    let expected = RestoreRecord::acceptance(rules.cluster.restore.as_deref(), &record.reason)
        .map_err(|error| write.invalid(error))?;
    if record != expected {
        return Err(write.invalid("an acceptance changes only the fields accepted and reason"));
    }
    Ok(SystemChange::Restore(record))
}

/// Whether this version, which knows these features, knows a document that is stored in `_system`: its key, and all of its
/// fields.
///
/// # Errors
/// Which document, and what is new about it or wrong with it.
pub fn check_known(key: &[u8], document: &Bytes, features: Features) -> Result<(), Unreadable> {
    match key {
        COSIGNERS_KEY => decode::<CosignerSet>(key, document).map(drop),
        SETTINGS_KEY => decode::<SettingsRecord>(key, document).map(drop),
        HARDENING_KEY => decode::<HardeningRecord>(key, document).map(drop),
        ADMIN_SIGNATURE_KEY => decode::<AdminSignature>(key, document).map(drop),
        RESTORE_KEY => decode::<RestoreRecord>(key, document).map(drop),
        FEATURES_KEY => check_features(&decode(key, document)?, features),
        key if key.starts_with(NODE_PREFIX) => decode::<NodeRecord>(key, document).map(drop),
        key if key.starts_with(INVITATION_PREFIX) => decode::<InvitationRecord>(key, document).map(drop),
        key if key.starts_with(LEDGER_PREFIX) => decode::<LedgerRecord>(key, document).map(drop),
        key if key.starts_with(FROZEN_PREFIX) => decode::<FreezeRecord>(key, document).map(drop),
        key if key.starts_with(DROPPED_PREFIX) => decode::<DropRecord>(key, document).map(drop),
        key if key.starts_with(EXPIRED_PREFIX) => decode::<ExpiryRecord>(key, document).map(drop),
        ACCESS_KEY => decode::<AccessRecord>(key, document).map(drop),
        key if key.starts_with(PRINCIPAL_PREFIX) => decode::<PrincipalRecord>(key, document).map(drop),
        key if key.starts_with(CREDENTIAL_PREFIX) => decode::<CredentialRecord>(key, document).map(drop),
        key if key.starts_with(REVOCATION_PREFIX) => decode::<RevocationRecord>(key, document).map(drop),
        PROVIDERS_KEY => decode::<ProvidersRecord>(key, document).map(drop),
        key if key.starts_with(ISSUER_PREFIX) => decode::<IssuerRecord>(key, document).map(drop),
        key if key.starts_with(LOGIN_PREFIX) => decode::<LoginRecord>(key, document).map(drop),
        key if key.starts_with(LINEAGE_PREFIX) => decode::<Lineage>(key, document).map(drop),
        unknown => Err(Unreadable::Newer(shown(unknown))),
    }
}
