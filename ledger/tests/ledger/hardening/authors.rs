//! A cluster with signed writes and access control, and the authors who write to it.

use prost::{Message, bytes::Bytes};
use quorate_core::{
    authorship::{BatchSignature, SignedMeta, request_digest, writes_subject},
    batch::{self, BatchTree},
    block::BlockKey,
    mark::{Mark, Stamp},
    name::LedgerName,
    position::NodeId,
    system::{
        access::{ACCESS_KEY, AccessRecord, Grant, Role},
        hardening::{HARDENING_KEY, HardeningError, HardeningRecord},
        login::{
            Attestation, ClaimPattern, IssuerRecord, LoginRecord, LoginRule, LoginStatement, issuer_key,
        },
    },
};
use quorate_ledger::{
    access::Denial,
    block::{Request, Write},
    outcome::{Rejection, RequestOutcome},
    signatures,
    signed_writes::{author_meta, batch_signature},
};

use super::{
    cluster::*,
    writes::{append_meta, origin_of},
};
use crate::{
    logins::token,
    support::{replica::START, requests::put},
};

pub(super) const FALSE_STAMP: &str = "as the stamp of this request would allow";

pub(super) const NOTARY: Key = Key(10, "notary");
pub(super) const BUILDER: Key = Key(11, "builder");
pub(super) const WRITER: Key = Key(12, "writer");
/// A notary that is declared unsigned.
pub(super) const LEGACY: Key = Key(13, "legacy");
/// A notary that logs in with a token of the issuer `ci`.
pub(super) const JOB: Key = Key(14, "job");
/// A notary with a certificate of the issuer `ca`.
pub(super) const SERVICE: Key = Key(15, "service");
/// A person who logs in through the issuer `sso`, as a writer and as a notary.
pub(super) const STAFF: Key = Key(16, "staff");
pub(super) const RELEASE: Key = Key(16, "release");
/// A key that the leader has generated.
pub(super) const LEADER: Key = Key(17, "quorate");

pub(super) fn issuer(name: &str, principals: &[&str]) -> IssuerRecord {
    let claims = vec![ClaimPattern { name: "email".to_owned(), value: "a@example.com".to_owned() }];
    let rule = |principal: &&str| LoginRule { principal: (*principal).to_owned(), claims: claims.clone() };
    let issuer = IssuerRecord {
        cluster_id: cluster_id(),
        name: name.to_owned(),
        rules: principals.iter().map(rule).collect(),
        ..IssuerRecord::default()
    };
    match name {
        "ca" => IssuerRecord { certificates: vec![Bytes::from_static(b"root")], ..issuer },
        _ => IssuerRecord {
            url: format!("https://{name}.example"),
            audience: "here".to_owned(),
            client_id: if name == "sso" { "cli" } else { "" }.to_owned(),
            ..issuer
        },
    }
}

pub(super) fn put_issuer(issuer: &IssuerRecord) -> Write {
    record(&issuer_key(&issuer.name), issuer)
}

/// A login without attestations.
pub(super) fn login(key: Key, issuer: &str) -> LoginRecord {
    LoginRecord {
        cluster_id: cluster_id(),
        public_key: key.public(),
        principal: key.1.to_owned(),
        expires_at: START + 30 * MINUTE,
        issuer: issuer.to_owned(),
        by_certificate: issuer == "ca",
        ..LoginRecord::default()
    }
}

pub(super) fn login_of_person() -> LoginRecord {
    LoginRecord { other_principals: vec![RELEASE.1.to_owned()], ..login(STAFF, "sso") }
}

/// The key of the login record of the token with this name.
pub(super) fn token_key(name: &str) -> Vec<u8> {
    token(name, 3_600).key()
}

/// Signs with the block key that the fixtures register for a node.
pub(super) fn attest(statement: &LoginStatement, node: u8) -> Attestation {
    statement.attest(NodeId::new(node.into()), &BlockKey::from_seed(&[100 + node; 32]))
}

pub(super) fn event() -> Write {
    put(b"event", b"v")
}

pub(super) fn marked(mark: Mark) -> Write {
    let mut write = put(b"artifact", b"trusted");
    write.put.as_mut().unwrap().attributes = mark.bytes().to_vec().into();
    write
}

pub(super) fn stamped(request: Request, stamp: Stamp) -> Request {
    Request { meta_salt: stamp.apply([1; 16]).to_vec().into(), ..request }
}

/// Signs requests as one batch.
pub(super) fn sign_batch<const N: usize>(key: Key, requests: [Request; N]) -> [Request; N] {
    let nonce = |position: usize| [position as u8; 16];
    let leaves = requests.iter().enumerate().map(|(position, request)| {
        let signed = signatures::statement(request, origin_of(request)).unwrap();
        let digest = request_digest(&signed.preconditions, &request.idempotency_key);
        let subject = writes_subject(&digest, signed.not_after, &signed.writes);
        batch::leaf(&nonce(position), &signed.origin, &subject)
    });
    let tree = BatchTree::new(leaves.collect());
    let signature = Bytes::copy_from_slice(&key.author_key().sign_batch(&tree));
    std::array::from_fn(|position| {
        let sent = BatchSignature {
            public_key: key.public(),
            signature: signature.clone(),
            nonce: nonce(position).to_vec().into(),
            path: tree.path(position).into(),
            ..BatchSignature::default()
        };
        attach(requests[position].clone(), sent)
    })
}

pub(super) fn sign(key: Key, request: Request) -> Request {
    let [signed] = sign_batch(key, [request]);
    signed
}

/// Adds a signature to an unsigned request, with the digests of that request.
pub(super) fn attach(request: Request, signature: BatchSignature) -> Request {
    let batch = batch_signature(&request, &origin_of(&request), signature);
    append_meta(request, &SignedMeta { batch, ..SignedMeta::default() })
}

pub(super) fn signature_of(request: &Request) -> BatchSignature {
    SignedMeta::read(&request.meta).unwrap().batch.unwrap()
}

pub(super) fn unsigned_write(key: Key) -> HardeningError {
    HardeningError::UnsignedWrite { author: key.1.to_owned() }
}

pub(super) fn not_its_key(key: Key) -> Denial {
    Denial::NotSigningKey { principal: key.1.to_owned() }
}

pub(super) fn denied(denial: impl Into<Denial>) -> RequestOutcome {
    RequestOutcome::Rejected(Rejection::Denied(denial.into()))
}

impl Cluster {
    /// A cluster that is hardened, but has yet to take the upgrade step.
    pub(super) fn before_signed_writes() -> Self {
        let mut cluster = Self::hardened();
        let notaries = [NOTARY.1, LEGACY.1, JOB.1, SERVICE.1, RELEASE.1, BUILD.1, "anonymous"];
        let roles = [(BUILDER.1, Role::Builder), (WRITER.1, Role::Writer), (STAFF.1, Role::Writer)];
        let roles = notaries.map(|name| (name, Role::Notary)).into_iter().chain(roles);
        let mut writes: Vec<_> = roles.map(|(name, role)| principal(name, Grant::new(role, "*"))).collect();
        writes.extend([NOTARY, BUILDER, WRITER, LEGACY].map(|key| credential(&key.credential())));
        writes.extend([
            put_issuer(&issuer("ci", &[JOB.1])),
            put_issuer(&issuer("ca", &[SERVICE.1])),
            put_issuer(&issuer("sso", &[STAFF.1, RELEASE.1])),
            record(ACCESS_KEY, &AccessRecord { closed: true }),
        ]);
        cluster.administer(OPERATOR, writes);
        cluster
    }

    /// The write of the upgrade step.
    pub(super) fn upgrade_step(&self) -> Vec<Write> {
        let next =
            HardeningRecord { signed_writes: true, unsigned_keys: vec![LEGACY.id()], ..self.hardening() };
        vec![record(HARDENING_KEY, &next)]
    }

    /// Nobody has logged in yet.
    pub(super) fn with_signed_writes() -> Self {
        let mut cluster = Self::before_signed_writes();
        cluster.administer(OPERATOR, cluster.upgrade_step());
        cluster
    }

    pub(super) fn with_logins() -> Self {
        let mut cluster = Self::with_signed_writes();
        for login in [login(JOB, "ci"), login(SERVICE, "ca"), login_of_person()] {
            cluster.accepts(cluster.attested(&login.principal, &login));
        }
        cluster
    }

    pub(super) fn statement(&self, token: &str, login: &LoginRecord) -> LoginStatement {
        let issuer = &self.replica.store.cluster.access.issuers()[&login.issuer];
        LoginStatement::new(&token_key(token), login, issuer)
    }

    pub(super) fn login_request(&self, token: &str, login: &LoginRecord, by: &[Attestation]) -> Request {
        let login = LoginRecord { attestations: by.to_vec(), ..login.clone() };
        self.system_request(vec![record(&token_key(token), &login)])
    }

    /// The request that records a login with the attestations of a majority.
    pub(super) fn attested(&self, token: &str, login: &LoginRecord) -> Request {
        let statement = self.statement(token, login);
        self.login_request(token, login, &[1, 2].map(|node| attest(&statement, node)))
    }

    /// Replaces the metadata with the part that describes the author, which drops any signature.
    pub(super) fn described(&self, request: Request) -> Request {
        let ledger = LedgerName::new(&request.ledger).unwrap();
        Request { meta: author_meta(&self.replica.store.cluster.access, &request, &ledger).into(), ..request }
    }

    /// An unsigned request to `events` in a name alone.
    pub(super) fn in_name_of(&self, author: &str, write: Write) -> Request {
        self.described(stamped(self.request("events", author, vec![write]), Stamp::Ordinary))
    }

    /// An unsigned request to `events` that names a key. The keys of operator certificates are not credentials.
    pub(super) fn claimed(&self, key: Key, write: Write) -> Request {
        let credential = if key.1 == OPERATOR.1 { Bytes::new() } else { key.id() };
        self.described(Request { credential, ..self.in_name_of(key.1, write) })
    }

    pub(super) fn signed_by(&self, key: Key, write: Write) -> Request {
        sign(key, self.claimed(key, write))
    }

    #[track_caller]
    pub(super) fn denies(&mut self, request: Request, denial: impl Into<Denial>) {
        assert_eq!(self.apply(&[request]), [denied(denial)]);
    }
}

/// Replaces the metadata with these messages.
pub(super) fn with_meta(request: &Request, author: &impl Message, rest: &impl Message) -> Request {
    append_meta(Request { meta: author.encode_to_vec().into(), ..request.clone() }, rest)
}
