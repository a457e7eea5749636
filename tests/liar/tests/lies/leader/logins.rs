//! The leader has seen a genuine token and a genuine certificate, and tries to turn them into logins of its own choice.

use bytes::Bytes;
use prost::Message as _;
use quorate_core::{
    position::Micros,
    system::{
        access::ed25519_key,
        login::{
            Attestation, ClaimPattern, IssuerRecord, LoginRecord, LoginRule, LoginStatement, Token, TokenId,
            audience_for, issuer_key,
        },
    },
};
use quorate_ledger::block::Request;
use quorate_liar::{
    leader::{FOLLOWERS, Leader},
    row::Row,
};
use quorate_net::tls::ClientChain;
use quorate_proto::peer::v1::AttestLoginRequest;
use quorate_tests::cluster::Cluster;
use rustls::crypto::ring::sign::any_supported_type;
use rustls_pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject as _};
use serde_json::json;

use super::{
    authors::Author,
    requests::{approved, cluster_id, commit, now, record, rejected, row, system},
};

/// No node contacts it, because the issuer's record holds its keys.
const ISSUER_URL: &str = "http://127.0.0.1:1";
/// Each issuer has a rule for this principal, which neither the token nor the certificate matches.
const OTHER_PRINCIPAL: &str = "release-manager";
const LIFETIME_US: u64 = 30 * 60 * Micros::PER_SECOND;

/// A client that is entitled to a login.
pub(super) struct Applicant {
    pub(super) author: Author,
    issuer: IssuerRecord,
    id: TokenId,
    login: LoginRecord,
    /// Holds the token or the certificate.
    proof: AttestLoginRequest,
}

impl Applicant {
    pub(super) fn with_token(leader: &Leader) -> Self {
        let (author, provider) = (Author::from_seed("job", 20), Author::from_seed("jobs", 21));
        let x = base64url(&ed25519_key(&provider.public_key()).unwrap());
        let issuer = IssuerRecord {
            url: ISSUER_URL.to_owned(),
            audience: "quorate".to_owned(),
            keys: json!({"keys": [{"kty": "OKP", "crv": "Ed25519", "x": x}]}).to_string(),
            key_in_audience: true,
            ..issuer(leader, provider.name, &author, ("sub", "main"))
        };
        let login = login(&issuer, &author);
        let audience = audience_for(&issuer.audience, &author.key_id());
        let expires_s = login.expires_at.div_ceil(Micros::PER_SECOND);
        let claims = json!({"iss": ISSUER_URL, "sub": "main", "aud": audience, "exp": expires_s});
        let signed =
            [json!({"alg": "EdDSA"}), claims].map(|part| base64url(part.to_string().as_bytes())).join(".");
        let token = format!("{signed}.{}", base64url(&provider.sign(signed.as_bytes())));
        let id = Token::read(&token).unwrap().id();
        Self { author, issuer, id, login, proof: AttestLoginRequest { token, ..Default::default() } }
    }

    pub(super) fn with_certificate(leader: &Leader) -> Self {
        // The CA of another cluster serves as the company's.
        let company = Cluster::prepare(1);
        let read =
            |file| Bytes::from(CertificateDer::from_pem_file(company.path().join(file)).unwrap().to_vec());
        let key = PrivateKeyDer::from_pem_file(company.path().join("operator/operator.key")).unwrap();
        let author = Author { name: "service", key: any_supported_type(&key).unwrap() };
        let certificates = vec![read("operator/operator.crt")];
        let chain = ClientChain::parse(&certificates).unwrap();
        let (kind, name) = &chain.names()[0];
        let issuer = IssuerRecord {
            certificates: vec![read("client/authority.crt")],
            ..issuer(leader, "company", &author, (kind, name))
        };
        let login = login(&issuer, &author);
        let id = chain.login_id(Micros::new(login.expires_at));
        Self { author, issuer, id, login, proof: AttestLoginRequest { certificates, ..Default::default() } }
    }

    /// Adds the issuer, tries each attack, and finally records the genuine login.
    pub(super) async fn log_in(&self, leader: &Leader) -> Vec<Row> {
        commit(leader, approved(leader, system(vec![record(&issuer_key(&self.issuer.name), &self.issuer)])))
            .await;
        let stolen = LoginRecord { public_key: Author::attacker(leader).public_key(), ..self.login.clone() };
        let mut rows = self.ask_for_other_logins(leader, &stolen).await;

        let too_few = "the attestations of 1 nodes, and needs those of 2";
        let own = self.attest(leader, &stolen);
        for peer in [None, Some(own.clone()), Some(Attestation { node_id: FOLLOWERS[0], ..own })] {
            let request = self.request(leader, &stolen, peer);
            rows.push(rejected(leader, "a login with only its own attestation", request, too_few).await);
        }
        let genuine = self.ask(leader, self.id, &self.login).await.unwrap();
        let replayed = self.request(leader, &stolen, Some(genuine.clone()));
        rows.push(
            rejected(leader, "a login's attestations, replayed for its own key", replayed, too_few).await,
        );
        commit(leader, self.request(leader, &self.login, Some(genuine))).await;
        rows
    }

    async fn ask_for_other_logins(&self, leader: &Leader, stolen: &LoginRecord) -> Vec<Row> {
        let another = "it gives another login";
        let another_key = if self.login.by_certificate { another } else { "the token is for" };
        let renamed = LoginRecord { principal: OTHER_PRINCIPAL.to_owned(), ..self.login.clone() };
        let end = self.login.expires_at + 4 * LIFETIME_US;
        let prolonged = LoginRecord { expires_at: end, ..self.login.clone() };
        let other_id = TokenId::of_certificate(b"other", self.id.expires_at());
        let mut rows = Vec::new();
        for (id, login, words) in [
            (self.id, stolen, another_key),
            (self.id, &renamed, another),
            (self.id.expiring_at(Micros::new(end)), &prolonged, another),
            (other_id, &self.login, another),
        ] {
            let lie = "asking a peer to attest a login that the token or certificate does not give";
            rows.push(row(lie, &self.ask(leader, id, login).await.expect_err(lie), words));
        }
        rows
    }

    async fn ask(&self, leader: &Leader, id: TokenId, login: &LoginRecord) -> Result<Attestation, String> {
        let (key, record) = (id.key().into(), login.encode_to_vec().into());
        leader.ask_to_attest(FOLLOWERS[0], AttestLoginRequest { key, record, ..self.proof.clone() }).await
    }

    fn attest(&self, leader: &Leader, login: &LoginRecord) -> Attestation {
        LoginStatement::new(&self.id.key(), login, &self.issuer)
            .attest(leader.stolen.id, &leader.stolen.block)
    }

    /// The request that records a login with the leader's attestation, and perhaps a second one.
    fn request(&self, leader: &Leader, login: &LoginRecord, second: Option<Attestation>) -> Request {
        let attestations = [self.attest(leader, login)].into_iter().chain(second).collect();
        system(vec![record(&self.id.key(), &LoginRecord { attestations, ..login.clone() })])
    }
}

fn issuer(leader: &Leader, name: &str, author: &Author, (claim, value): (&str, &str)) -> IssuerRecord {
    let rule = |principal: &str, value: &str| LoginRule {
        principal: principal.to_owned(),
        claims: vec![ClaimPattern { name: claim.to_owned(), value: value.to_owned() }],
    };
    IssuerRecord {
        cluster_id: cluster_id(leader),
        name: name.to_owned(),
        rules: vec![rule(author.name, value), rule(OTHER_PRINCIPAL, "other")],
        ..IssuerRecord::default()
    }
}

fn login(issuer: &IssuerRecord, author: &Author) -> LoginRecord {
    LoginRecord {
        cluster_id: issuer.cluster_id.clone(),
        public_key: author.public_key(),
        principal: author.name.to_owned(),
        expires_at: now() + LIFETIME_US,
        issuer: issuer.name.clone(),
        by_certificate: issuer.is_ca(),
        ..LoginRecord::default()
    }
}

fn base64url(bytes: &[u8]) -> String {
    const DIGITS: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
    let digits = bytes.chunks(3).flat_map(|chunk| {
        let bits = chunk.iter().chain([&0; 2]).take(3).fold(0, |bits, byte| bits << 8 | usize::from(*byte));
        (0..=chunk.len()).map(move |digit| char::from(DIGITS[bits >> (18 - 6 * digit) & 63]))
    });
    digits.collect()
}
