//! Who may write what, as `_system` says it.
//!
//! Contract: [`Access`] is a function of the documents, and judges by them and by the time of the block alone. `credential` says by
//! which key a request's author is known, and [`crate::signed_writes`] checks that this key made the request. In an open cluster
//! everybody may write. What clients read is judged by each node's interface, with the same tables.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use prost::Message;
use quorate_core::{
    authorship::SignatureError,
    entry::MAX_NOT_AFTER,
    hash::Hash,
    name::{ClusterId, ClusterOrigin, LedgerName},
    position::Micros,
    seal::{self, SealError},
    system::{
        access::{
            ACCESS_KEY, AccessRecord, CLUSTER, CREDENTIAL_PREFIX, CredentialRecord, Grant, LEDGER_PREFIX,
            OPERATOR, PRINCIPAL_PREFIX, PrincipalRecord, REVOCATION_PREFIX, RevocationRecord, Right, Role,
        },
        hardening::{HardeningError, HardeningRecord},
        login::{
            ISSUER_PREFIX, IssuerRecord, LOGIN_PREFIX, LoginRecord, MAX_TOKEN_LIFE, PROVIDERS_KEY,
            ProvidersRecord, TokenId,
        },
    },
};

use crate::{
    block::{Request, Write},
    logins::Logins,
    signatures,
};

/// The documents about access. Cheap to clone.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Access {
    closed: bool,
    /// In a restored cluster, it is that of the previous cluster until the first transaction.
    hardening: Option<Arc<HardeningRecord>>,
    principals: Arc<BTreeMap<String, PrincipalRecord>>,
    credentials: Arc<BTreeMap<Hash, CredentialRecord>>,
    /// The principals that write only with a signature, by `credentials`.
    signers: Arc<BTreeSet<String>>,
    /// The credentials of the clusters whose history this one continues. Blocks are never judged by them.
    inherited: Arc<BTreeMap<Hash, CredentialRecord>>,
    /// Revoked keys that need not have a credential.
    revocations: Arc<BTreeSet<Hash>>,
    /// The enabled ones, by name.
    issuers: Arc<BTreeMap<String, IssuerRecord>>,
    /// Those that have rules, but were disabled by a restore.
    disabled_issuers: Arc<BTreeMap<String, IssuerRecord>>,
    /// Those that had not expired when `_system` last grew.
    logins: Logins,
    /// Those that had expired for less than [`MAX_NOT_AFTER`] then. A leader could still replay their requests.
    expired_logins: Logins,
}

/// The documents that [`Access`] is made of.
#[derive(Debug, Default)]
pub struct AccessDocuments {
    pub mode: Option<AccessRecord>,
    pub hardening: Option<HardeningRecord>,
    pub principals: Vec<PrincipalRecord>,
    pub credentials: Vec<CredentialRecord>,
    pub revocations: Vec<RevocationRecord>,
    pub issuers: Vec<IssuerRecord>,
    /// At least those of tokens that had not expired [`MAX_NOT_AFTER`] before `time`.
    pub logins: Vec<(TokenId, LoginRecord)>,
    /// When `_system` last grew.
    pub time: Micros,
}

/// Why a credential is worth nothing.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum BadCredential {
    #[error("this cluster does not know the key")]
    Unknown,
    #[error("the key was revoked")]
    Revoked,
    #[error("the key has expired")]
    Expired,
}

/// Why somebody may not do what a request asks for.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Denial {
    #[error("{principal} is not known here: {why}")]
    Credential { principal: String, why: BadCredential },
    #[error("the key belongs to {owner}, not to {principal}")]
    OtherOwner { principal: String, owner: String },
    /// The principal has no grant that covers it.
    #[error("{principal} may not {what}")]
    NotGranted { principal: String, what: String },
    /// The principal may write, but lacks the right to replace, approve or lift that this write needs.
    #[error("{principal} may not make this write: {why}")]
    Seal { principal: String, why: SealError },
    #[error(
        "{principal} has a signing key, and writes only what is signed with one: use that key, or revoke it (`quorate access \
         list` shows it)"
    )]
    Unsigned { principal: String },
    #[error("the request is not signed with a key that may sign for {principal}")]
    NotSigningKey { principal: String },
    #[error(transparent)]
    Signature(#[from] SignatureError),
    #[error(transparent)]
    Hardening(#[from] HardeningError),
}

impl Access {
    /// The state that documents describe. The credentials, issuers and logins of another cluster, whose history this one continues,
    /// are not accepted: the backup may predate their revocation.
    #[must_use]
    pub fn from_documents(cluster: &ClusterId, documents: AccessDocuments) -> Self {
        let AccessDocuments { mode, hardening, principals, credentials, revocations, issuers, logins, time } =
            documents;
        let is_own = |id: &[u8]| id == cluster.as_bytes();
        let credentials = credentials.into_iter().map(|record| (record.id(), record));
        let (credentials, inherited) = credentials.partition(|(_, record)| is_own(&record.cluster_id));
        let mut access = Self {
            closed: mode.unwrap_or_default().closed,
            hardening: hardening.map(Arc::new),
            principals: Arc::new(
                principals.into_iter().map(|record| (record.name.clone(), record)).collect(),
            ),
            credentials: Arc::new(credentials),
            inherited: Arc::new(inherited),
            ..Self::default()
        };
        for id in revocations.iter().filter_map(|record| Hash::try_from(&*record.key_id).ok()) {
            access.revoke(id);
        }
        for issuer in issuers {
            access.put_issuer(IssuerRecord {
                disabled: issuer.disabled || !is_own(&issuer.cluster_id),
                ..issuer
            });
        }
        for (token, record) in logins.into_iter().filter(|(_, record)| is_own(&record.cluster_id)) {
            access.put_login(token, record);
        }
        access.forget_logins(time);
        access.find_signers();
        access
    }

    /// Whether the cluster asks who is calling.
    #[must_use]
    pub const fn is_closed(&self) -> bool {
        self.closed
    }

    /// The administrator keys, if the cluster is hardened.
    #[must_use]
    pub fn hardening(&self) -> Option<&HardeningRecord> {
        self.hardening.as_deref()
    }

    /// Whether every write must be [signed by its author](crate::signed_writes).
    #[must_use]
    pub fn has_signed_writes(&self) -> bool {
        self.hardening().is_some_and(|hardening| hardening.signed_writes)
    }

    #[must_use]
    pub fn principals(&self) -> &BTreeMap<String, PrincipalRecord> {
        &self.principals
    }

    #[must_use]
    pub fn credentials(&self) -> &BTreeMap<Hash, CredentialRecord> {
        &self.credentials
    }

    /// The credentials of the clusters whose history this one continues.
    #[must_use]
    pub fn inherited_credentials(&self) -> &BTreeMap<Hash, CredentialRecord> {
        &self.inherited
    }

    /// The keys that were revoked by their ID.
    #[must_use]
    pub fn revocations(&self) -> &BTreeSet<Hash> {
        &self.revocations
    }

    /// Whether a key was ever revoked, in this cluster or before a restore.
    #[must_use]
    pub fn is_revoked(&self, key: &Hash) -> bool {
        let record = self.credentials.get(key).or_else(|| self.inherited.get(key));
        record.is_some_and(|record| record.revoked) || self.revocations.contains(key)
    }

    /// Whether a principal writes only with its signing keys.
    pub(crate) fn must_use_signing_key(&self, principal: &str) -> bool {
        self.signers.contains(principal)
    }

    /// Whether a principal had to sign before a restore, and has had no key since. It must not write unsigned in the meantime.
    #[must_use]
    pub fn awaits_signing_key(&self, principal: &str) -> bool {
        self.inherited.values().any(|key| key.demands_signatures() && key.principal == principal)
            && !self.credentials.values().any(|key| key.principal == principal && !key.revoked)
    }

    /// The issuers that a restore has disabled.
    #[must_use]
    pub fn disabled_issuers(&self) -> &BTreeMap<String, IssuerRecord> {
        &self.disabled_issuers
    }

    /// Whose tokens and certificates are accepted.
    #[must_use]
    pub fn issuers(&self) -> &BTreeMap<String, IssuerRecord> {
        &self.issuers
    }

    /// Who is logged in by a token.
    pub fn logins(&self) -> impl Iterator<Item = &LoginRecord> {
        self.logins.keys().filter_map(|key| self.login(key))
    }

    /// The login by token of a key that is not registered. A renewal replaces the earlier login, which may have had other principals.
    #[must_use]
    pub fn login(&self, key: &Hash) -> Option<&LoginRecord> {
        self.logins_of(key).filter(|login| !login.by_certificate).max_by_key(|login| precedence(login))
    }

    /// The login by which replicas know a key: that of a token, or else that of a certificate.
    #[must_use]
    pub fn author_login(&self, key: &Hash) -> Option<&LoginRecord> {
        self.logins_of(key).max_by_key(|login| (!login.by_certificate, precedence(login)))
    }

    /// All logins of a key that is not registered, including those that a renewal has replaced.
    fn logins_of(&self, key: &Hash) -> impl Iterator<Item = &LoginRecord> + use<'_> {
        let is_registered = self.credentials.contains_key(key);
        self.logins.of(key).filter(move |_| !is_registered)
    }

    /// The principals as which a key may have signed a request that is still valid.
    pub(crate) fn recent_principals(&self, key: &Hash) -> impl Iterator<Item = &String> + use<'_> {
        let is_registered = self.credentials.contains_key(key);
        let logins = self.logins.of(key).chain(self.expired_logins.of(key));
        logins.filter(move |_| !is_registered).flat_map(LoginRecord::principals)
    }

    /// Whether everybody may announce a key: there are tokens that do not name theirs.
    #[must_use]
    pub fn takes_announcements(&self) -> bool {
        self.issuers.values().any(|issuer| !issuer.key_in_audience && !issuer.is_ca())
    }

    pub(crate) fn set_closed(&mut self, closed: bool) {
        self.closed = closed;
    }

    pub(crate) fn harden(&mut self, record: HardeningRecord) {
        self.hardening = Some(Arc::new(record));
    }

    pub(crate) fn put_principal(&mut self, record: PrincipalRecord) {
        Arc::make_mut(&mut self.principals).insert(record.name.clone(), record);
    }

    pub(crate) fn put_credential(&mut self, record: CredentialRecord) {
        let signs = record.signs;
        if self.inherited.contains_key(&record.id()) {
            Arc::make_mut(&mut self.inherited).remove(&record.id());
        }
        let before = Arc::make_mut(&mut self.credentials).insert(record.id(), record);
        if signs || before.is_some_and(|before| before.signs) {
            self.find_signers();
        }
    }

    pub(crate) fn revoke(&mut self, key: Hash) {
        Arc::make_mut(&mut self.revocations).insert(key);
    }

    fn find_signers(&mut self) {
        let keys = self.credentials.values().filter(|record| record.demands_signatures());
        self.signers = Arc::new(keys.map(|record| record.principal.clone()).collect());
    }

    pub(crate) fn put_issuer(&mut self, record: IssuerRecord) {
        let (enabled, disabled) =
            (Arc::make_mut(&mut self.issuers), Arc::make_mut(&mut self.disabled_issuers));
        enabled.remove(&record.name);
        disabled.remove(&record.name);
        if !record.rules.is_empty() {
            if record.disabled { disabled } else { enabled }.insert(record.name.clone(), record);
        }
    }

    /// Notes the newest document about a token.
    pub(crate) fn put_login(&mut self, token: TokenId, record: LoginRecord) {
        if record.is_announcement() {
            return;
        }
        self.logins.remove(|known, _| *known == token);
        self.expired_logins.remove(|known, _| *known == token);
        self.logins.insert(token, record);
    }

    /// Forgets logins that have expired.
    pub(crate) fn forget_logins(&mut self, now: Micros) {
        for (token, login) in self.logins.remove(|_, login| login.expires_at <= now.get()) {
            self.expired_logins.insert(token, login);
        }
        let oldest = now.get().saturating_sub(MAX_NOT_AFTER.get());
        self.expired_logins.remove(|_, login| login.expires_at <= oldest);
    }

    /// Whose credential this is at `now`.
    ///
    /// # Errors
    /// [`BadCredential`].
    pub fn owner(&self, credential: &Hash, now: Micros) -> Result<&str, BadCredential> {
        self.owner_by(credential, self.login(credential), now)
    }

    fn owner_by<'a>(
        &'a self,
        credential: &Hash,
        login: Option<&'a LoginRecord>,
        now: Micros,
    ) -> Result<&'a str, BadCredential> {
        let (principal, expires_at) = match (self.credentials.get(credential), login) {
            _ if self.revocations.contains(credential) => return Err(BadCredential::Revoked),
            (Some(record), _) if record.revoked => return Err(BadCredential::Revoked),
            (Some(record), _) => (&record.principal, record.expires_at),
            (None, Some(login)) => (&login.principal, login.expires_at),
            (None, None) => return Err(BadCredential::Unknown),
        };
        match expires_at != 0 && expires_at <= now.get() {
            true => Err(BadCredential::Expired),
            false => Ok(principal),
        }
    }

    /// Whose credential this is, also if it was revoked or has expired.
    #[must_use]
    pub fn registered_to(&self, credential: &Hash) -> Option<&str> {
        let login = || Some(&self.login(credential)?.principal);
        self.credentials.get(credential).map(|record| &record.principal).or_else(login).map(String::as_str)
    }

    /// Whether a principal has a right on a ledger, on some of its keys at least.
    #[must_use]
    pub fn may(&self, principal: &str, right: Right, ledger: &LedgerName) -> bool {
        is_cluster(principal) || self.grants(principal).iter().any(|grant| grant.allows(right, ledger))
    }

    /// Whether a principal has the right to replace the value of a key.
    pub(crate) fn may_replace(&self, principal: &str, ledger: &LedgerName, key: &[u8]) -> bool {
        is_cluster(principal) || seal::may_replace(self.grants(principal), ledger, key)
    }

    /// What a principal is granted.
    #[must_use]
    pub fn grants(&self, principal: &str) -> &[Grant] {
        self.principals.get(principal).map_or(&[], |record| &record.grants)
    }

    /// Judges a request by its author, its credential and what it writes. `knows_seals` is false while a replica of an earlier release
    /// may apply the block, because for that replica a key prefix does not cover the seals of its keys.
    pub(crate) fn judge(
        &self,
        request: &Request,
        ledger: &LedgerName,
        time: Micros,
        knows_seals: bool,
    ) -> Result<(), Denial> {
        let author = request.author.as_str();
        self.check_credential(request, time)?;
        if is_cluster(author) {
            return Ok(());
        }
        if *ledger == LedgerName::system() {
            return self.judge_documents(request);
        }
        if !self.closed {
            return Ok(());
        }
        let grants = self.grants(author);
        let may = |right, key: &[u8]| {
            let covers = |prefix: &[u8]| match right {
                Right::Write if knows_seals => seal::prefix_covers(prefix, key),
                _ => key.starts_with(prefix),
            };
            grants.iter().any(|grant| grant.allows(right, ledger) && covers(&grant.key_prefix))
        };
        let denied = |what: String| Err(Denial::NotGranted { principal: author.to_owned(), what });
        for write in &request.writes {
            let (right, verb) =
                if write.erase.is_some() { (Right::Erase, "erase") } else { (Right::Write, "write") };
            if !may(right, &write.key) {
                return denied(format!("{verb} {} in ledger {ledger}", shown(&write.key)));
            }
        }
        // An outcome would tell whether such a key exists.
        let asked = request.preconditions.iter().map(|precondition| &precondition.key);
        match asked
            .into_iter()
            .find(|key| !may(Right::Write, key) && !may(Right::Erase, key) && !may(Right::Read, key))
        {
            Some(key) => denied(format!("ask about {} in ledger {ledger}", shown(key))),
            None => Ok(()),
        }
    }

    /// Judges the signature of a request that has passed [`Access::judge`], or that it has none.
    pub(crate) fn judge_signature(
        &self,
        request: &Request,
        cluster: &ClusterOrigin,
        ledger: &LedgerName,
    ) -> Result<(), Denial> {
        if self.signers.is_empty() && self.hardening.is_none() {
            return Ok(());
        }
        let principal = || request.author.clone();
        // Readers take the author from the meta.
        let meta = signatures::SigningKeyMeta::of(request)?;
        if meta.author != request.author {
            return Err(SignatureError::Malformed("author").into());
        }
        let Some(signed) = &meta.signature else {
            // The nodes put the documents of `_system` together, so nobody else can have signed them.
            let may = ledger.is_system() || !self.signers.contains(&request.author);
            return may.then_some(()).ok_or_else(|| Denial::Unsigned { principal: principal() });
        };
        let key = signatures::verify(request, cluster.ledger(ledger), signed)?.key_id();
        // The request's credential is the author's, and valid.
        let is_own =
            *request.credential == *key.as_bytes() && self.credentials.get(&key).is_some_and(|key| key.signs);
        is_own.then_some(()).ok_or_else(|| Denial::NotSigningKey { principal: principal() })
    }

    fn check_credential(&self, request: &Request, time: Micros) -> Result<(), Denial> {
        if request.credential.is_empty() {
            return Ok(());
        }
        let principal = || request.author.clone();
        let key = Hash::try_from(&*request.credential).map_err(|_| BadCredential::Unknown);
        let login = key.ok().and_then(|key| self.author_login(&key));
        match key.and_then(|key| self.owner_by(&key, login, time)) {
            Ok(owner) if owner == request.author => Ok(()),
            Ok(_) if login.is_some_and(|login| login.other_principals.contains(&request.author)) => Ok(()),
            Ok(owner) => Err(Denial::OtherOwner { principal: principal(), owner: owner.to_owned() }),
            Err(why) => Err(Denial::Credential { principal: principal(), why }),
        }
    }

    /// Judges documents of the cluster that somebody else than its nodes writes.
    fn judge_documents(&self, request: &Request) -> Result<(), Denial> {
        for write in &request.writes {
            if self.takes_announcements() && is_announcement(write) {
                continue;
            }
            let name = write.key.strip_prefix(LEDGER_PREFIX).and_then(|name| str::from_utf8(name).ok());
            let may = match name.and_then(|name| LedgerName::new(name).ok()) {
                Some(ledger) => !self.closed || self.may_create(&request.author, &ledger),
                None => self.may(&request.author, Right::Administer, &LedgerName::system()),
            };
            if !may {
                let what = format!("write {} in {}", shown(&write.key), LedgerName::SYSTEM);
                return Err(Denial::NotGranted { principal: request.author.clone(), what });
            }
        }
        Ok(())
    }

    /// Whether a principal may create a ledger, which requires the right to replace any of its keys. A builder may not, because a
    /// name can never be used again.
    #[must_use]
    pub fn may_create(&self, principal: &str, ledger: &LedgerName) -> bool {
        let whole = |grant: &Grant| grant.key_prefix.is_empty() && grant.allows(Right::Replace, ledger);
        is_cluster(principal) || self.grants(principal).iter().any(whole)
    }
}

/// A login from before the cluster had signed writes must not hide an attested one, which may end sooner.
const fn precedence(login: &LoginRecord) -> (bool, u64) {
    (!login.attestations.is_empty(), login.expires_at)
}

/// Whether a name stands for the cluster itself, or for who has a certificate of its authority.
fn is_cluster(principal: &str) -> bool {
    [CLUSTER, OPERATOR].contains(&principal)
}

/// Whether a write says no more than which key a token will be good for.
fn is_announcement(write: &Write) -> bool {
    let document = write.put.as_ref().filter(|_| write.key.starts_with(LOGIN_PREFIX));
    let record = document.and_then(|put| LoginRecord::decode(put.value.clone()).ok());
    record.is_some_and(|record| record.is_announcement())
}

/// Whether a request holds anything that earlier releases do not know: the [feature](crate::features) `access`.
pub(crate) fn is_in(request: &Request) -> bool {
    let is_about_access = |key: &[u8]| {
        let prefixes = [PRINCIPAL_PREFIX, CREDENTIAL_PREFIX, ISSUER_PREFIX, LOGIN_PREFIX];
        key == ACCESS_KEY || prefixes.iter().any(|prefix| key.starts_with(prefix))
    };
    !request.credential.is_empty()
        || (request.ledger == LedgerName::SYSTEM
            && request.writes.iter().any(|write| is_about_access(&write.key)))
}

/// Whether a request needs the [feature](crate::features) `single sign-on`.
pub(crate) fn needs_single_sign_on(request: &Request) -> bool {
    // Clients make a request valid for a minute by default, so this is about the time at which it was sent.
    let sent_at = request.not_after.saturating_sub(60 * Micros::PER_SECOND);
    let is_new = |write: &Write| {
        let value = write.put.as_ref().map(|put| put.value.clone()).unwrap_or_default();
        if let Some(token) = TokenId::of_key(&write.key) {
            return token.expires_at().get().saturating_sub(sent_at) > MAX_TOKEN_LIFE
                || LoginRecord::decode(value).is_ok_and(|login| !login.other_principals.is_empty());
        }
        if write.key.starts_with(ISSUER_PREFIX) {
            return IssuerRecord::decode(value).is_ok_and(|issuer| issuer.is_extended());
        }
        write.key == PROVIDERS_KEY || write.key.starts_with(REVOCATION_PREFIX)
    };
    request.ledger == LedgerName::SYSTEM && request.writes.iter().any(is_new)
}

/// Whether a request grants the role `builder`, which earlier releases reject.
pub(crate) fn grants_builder(request: &Request) -> bool {
    let grants = |write: &Write| {
        let document = write.put.as_ref().filter(|_| write.key.starts_with(PRINCIPAL_PREFIX));
        let record = document.and_then(|put| PrincipalRecord::decode(put.value.clone()).ok());
        record.is_some_and(|record| record.grants.iter().any(|grant| grant.role() == Role::Builder))
    };
    request.ledger == LedgerName::SYSTEM && request.writes.iter().any(grants)
}

/// Whether a request writes an issuer or a provider with a field that the first release with single sign-on does not know.
pub(crate) fn has_client_options(request: &Request) -> bool {
    let has_options = |write: &Write| {
        let value = write.put.as_ref().map(|put| put.value.clone()).unwrap_or_default();
        if write.key == PROVIDERS_KEY {
            let providers = ProvidersRecord::decode(value).unwrap_or_default().providers;
            return providers.iter().any(|provider| !provider.client_secret.is_empty());
        }
        write.key.starts_with(ISSUER_PREFIX)
            && IssuerRecord::decode(value).is_ok_and(|issuer| issuer.has_client_options())
    };
    request.ledger == LedgerName::SYSTEM && request.writes.iter().any(has_options)
}

fn shown(key: &[u8]) -> String {
    format!("key \"{}\"", key.escape_ascii())
}
