//! The rules of a cluster with signed writes.

use prost::Message as _;
use quorate_core::block::BlockKey;
use quorate_core::entry::OpKind;
use quorate_core::mark::Stamp;
use quorate_core::position::{Micros, NodeId};
use quorate_core::system::access::{
    ACCESS_KEY, ANONYMOUS, AccessRecord, CLUSTER, Grant, OPERATOR, PrincipalRecord, RevocationRecord, Role,
    credential_id, principal_key, revocation_key,
};
use quorate_core::system::hardening::HardeningRecord;
use quorate_core::system::login::{
    IssuerRecord, LoginRecord, LoginRule, LoginStatement, TokenId, issuer_key,
};

use super::log::{
    ERASER, ERASURE, Form, HOUR, Log, NOTARY, RECOVERY, Record, STRANGER, Write, finds, hardening,
    hardening_record, principal, public_key, restore,
};
use crate::authority::logins::{CACHED_PAGES, PAGE_LOGINS, Page};

const WRITER: u8 = 14;
const LEGACY: u8 = 15;
const JOB: u8 = 16;

const PUT: Write = Write {
    time: 45 * HOUR,
    kind: OpKind::Put,
    author: "security",
    signer: Some(NOTARY),
    form: Form::Batch,
    stamp: Some(Stamp::Ordinary),
    ..ERASURE
};
const UNSIGNED: Write = Write { author: "legacy", signer: None, is_flagged: true, ..PUT };
const BY_JOB: Write = Write { author: "ci", signer: Some(JOB), ..PUT };
const APPROVER: Option<Stamp> = Some(Stamp::Approver);

fn issuer() -> IssuerRecord {
    let rule = |principal: &str| LoginRule { principal: principal.to_owned(), claims: Vec::new() };
    let rules = vec![rule("ci"), rule("qa"), rule("security")];
    IssuerRecord { cluster_id: vec![1; 16].into(), name: "sso".to_owned(), rules, ..IssuerRecord::default() }
}

fn role(name: &str, role: Role) -> Record {
    let record = PrincipalRecord { name: name.to_owned(), grants: vec![Grant::new(role, "*")] };
    (principal_key(name), record.encode_to_vec())
}

fn access_control(closed: bool) -> Vec<Record> {
    vec![(ACCESS_KEY.to_vec(), AccessRecord { closed }.encode_to_vec())]
}

fn declaring(keys: &[u8], issuers: &[&str]) -> Vec<Record> {
    let id = |seed: &u8| credential_id(&public_key(*seed)).as_bytes().to_vec().into();
    vec![hardening_record(&HardeningRecord {
        signed_writes: true,
        unsigned_keys: keys.iter().map(id).collect(),
        unsigned_issuers: issuers.iter().map(|name| (*name).to_owned()).collect(),
        ..hardening(1, 2)
    })]
}

/// The attested login of a key as `ci` and `qa`, for the hour from `from` on.
fn login(seed: u8, from: u64) -> Vec<Record> {
    let key = TokenId::of_certificate(&[seed], Micros::new(from + HOUR)).key();
    let mut record = LoginRecord {
        cluster_id: vec![1; 16].into(),
        public_key: public_key(seed).into(),
        principal: "ci".to_owned(),
        other_principals: vec!["qa".to_owned()],
        expires_at: from + HOUR,
        issuer: "sso".to_owned(),
        ..LoginRecord::default()
    };
    let statement = LoginStatement::new(&key, &record, &issuer());
    record.attestations = vec![statement.attest(NodeId::new(1), &BlockKey::from_seed(&[1; 32]))];
    vec![(key, record.encode_to_vec())]
}

impl Log {
    /// Cluster 1 with access control, and with its principals since hour 30.
    fn before_the_step(audited: u8) -> Self {
        let mut log = Self::hardened(audited);
        let records = [
            access_control(true),
            principal("security", Role::Notary, NOTARY, false),
            principal("web", Role::Writer, WRITER, false),
            principal("legacy", Role::Notary, LEGACY, false),
            vec![
                role("ci", Role::Notary),
                role("qa", Role::Writer),
                (issuer_key("sso"), issuer().encode_to_vec()),
            ],
        ];
        log.commit(records.concat(), Some(1)).unwrap();
        log
    }

    /// The same with signed writes since hour 40, and with the key of `legacy` declared unsigned.
    fn signed(audited: u8) -> Self {
        let mut log = Self::before_the_step(audited);
        log.commit(declaring(&[LEGACY], &[]), Some(1)).unwrap();
        log
    }

    fn commit_at(&mut self, time: u64, records: Vec<Record>, signer: Option<u8>) {
        self.time = time;
        self.commit(records, signer).unwrap();
    }
}

#[test]
fn a_write_needs_a_valid_signature_by_a_key_of_its_author() {
    let mut log = Log::signed(1);
    log.commit_at(47 * HOUR, principal("web", Role::Writer, WRITER, true), Some(1));
    for form in [Form::Batch, Form::Single] {
        let put = Write { form, ..PUT };
        let by_writer = Write { author: "web", signer: Some(WRITER), ..put };
        let erasure = Write { kind: OpKind::Erase, author: "dpo", signer: Some(ERASER), ..put };
        for honest in [
            put,
            by_writer,
            erasure,
            Write { kind: OpKind::Delete, key: "_seal/a", stamp: APPROVER, ..put },
            Write { author: OPERATOR, signer: Some(1), stamp: APPROVER, ..put },
            Write { author: OPERATOR, signer: Some(RECOVERY), ledger: "signed", ..put },
            Write { author: OPERATOR, signer: Some(1), ledger: "_audit", ..erasure },
        ] {
            assert!(log.check(honest).unwrap());
        }
        finds(
            log.check(Write { signer: Some(STRANGER), ..put }),
            "neither a valid key nor a login of security",
        );
        finds(log.check(Write { signer: Some(WRITER), ..put }), "attributed to");
        finds(log.check(Write { signer: Some(1), ..put }), "attributed to");
        finds(log.check(Write { author: OPERATOR, ..put }), "attributed to");
        finds(log.check(Write { time: 50 * HOUR, ..put }), "has expired");
        finds(log.check(Write { time: 48 * HOUR, ..by_writer }), "neither a valid key");
        finds(log.check(Write { signed_ledger: Some("other"), ..put }), "another");
        finds(log.check(Write { ledger: "other", ..put }), "no role");
        finds(log.check(Write { kind: OpKind::Erase, ..put }), "not an administrator key");
    }
    finds(log.check(Write { signed_key: Some("b"), ..PUT }), "other writes");
    finds(log.check(Write { form: Form::Forged, ..PUT }), "does not verify");
    finds(log.check(Write { signer: None, ..PUT }), "security had no credential that was declared unsigned");
    finds(log.check(Write { author: OPERATOR, ..UNSIGNED }), "declared unsigned");
    assert!(
        !log.check(Write { ledger: "_audit", author: CLUSTER, signer: None, stamp: None, ..PUT }).unwrap()
    );
}

#[test]
fn the_rules_begin_with_the_step_and_a_batch_means_nothing_before_it() {
    let log = Log::signed(1);
    let early = Write { time: 35 * HOUR, stamp: None, ..PUT };
    for write in [
        early,
        Write { form: Form::Forged, ..early },
        Write { signer: None, more_meta: b"\x38\x01", ..early },
    ] {
        assert!(!log.check(write).unwrap());
        assert!(!log.check(Write { time: 40 * HOUR + 1, ..write }).unwrap());
        assert!(log.check(Write { time: 41 * HOUR, ..write }).is_err());
    }
    finds(log.check(Write { kind: OpKind::Delete, key: "_seal/a", ..early }), "without a signature");
    assert!(log.check(Write { time: 40 * HOUR - 1, kind: OpKind::Delete, key: "_seal/a", ..PUT }).unwrap());
}

#[test]
fn only_declared_credentials_and_anonymous_write_unsigned() {
    let mut log = Log::signed(1);
    let anonymous = Write { author: ANONYMOUS, is_flagged: false, ..UNSIGNED };
    let by_issuer = Write { author: "ci", ..UNSIGNED };
    assert!(!log.check(UNSIGNED).unwrap());
    finds(log.check(Write { is_flagged: false, ..UNSIGNED }), "does not say so");
    finds(log.check(Write { time: 50 * HOUR, ..UNSIGNED }), "declared unsigned");
    finds(log.check(Write { key: "_privileged/a", ..UNSIGNED }), "without a signature");
    finds(log.check(by_issuer), "declared unsigned");
    finds(log.check(anonymous), "no role");

    log.commit_at(
        46 * HOUR,
        [declaring(&[], &["sso"]), vec![role(ANONYMOUS, Role::Notary)]].concat(),
        Some(1),
    );
    for write in [UNSIGNED, by_issuer, anonymous] {
        assert!(!log.check(Write { time: 46 * HOUR - 1, ..write }).unwrap());
        assert!(!log.check(Write { time: 46 * HOUR + 1, ..write }).unwrap());
    }
    finds(log.check(Write { time: 47 * HOUR, ..UNSIGNED }), "declared unsigned");
    for write in [by_issuer, anonymous].map(|write| Write { time: 47 * HOUR, ..write }) {
        assert!(!log.check(write).unwrap());
        finds(log.check(Write { ledger: "signed", ..write }), "only signed writes");
        finds(log.check(Write { stamp: APPROVER, ..write }), "confers no trust");
    }
}

#[test]
fn a_stamp_claims_no_more_than_the_author_proved() {
    let mut log = Log::signed(1);
    let by_writer = Write { author: "web", signer: Some(WRITER), stamp: APPROVER, ..PUT };
    finds(log.check(by_writer), "web could not approve");
    finds(log.check(Write { stamp: APPROVER, ..UNSIGNED }), "confers no trust");
    finds(
        log.check(Write { stamp: APPROVER, signer: Some(LEGACY), form: Form::Single, ..UNSIGNED }),
        "confers no trust",
    );
    for write in [PUT, UNSIGNED] {
        finds(log.check(Write { stamp: None, ..write }), "no stamp");
    }

    log.commit_at(43 * HOUR, access_control(false), Some(1));
    for write in [by_writer, UNSIGNED, Write { author: ANONYMOUS, is_flagged: false, ..UNSIGNED }] {
        log.check(Write { stamp: APPROVER, ledger: "other", ..write }).unwrap();
    }
}

#[test]
fn a_login_signs_for_its_principals_while_it_is_valid() {
    let mut log = Log::signed(1);
    log.commit_at(45 * HOUR, login(JOB, 45 * HOUR), None);
    let late = Write { time: 46 * HOUR - 1, ..BY_JOB };
    for honest in [
        late,
        Write { time: 45 * HOUR - 1, ..BY_JOB },
        Write { author: "qa", form: Form::Single, ..BY_JOB },
        Write { ledger: "signed", stamp: APPROVER, ..BY_JOB },
        Write { kind: OpKind::Delete, key: "_seal/a", ..BY_JOB },
    ] {
        assert!(log.check(honest).unwrap());
    }
    for forged in [
        Write { time: 44 * HOUR, ..BY_JOB },
        Write { time: 46 * HOUR, ..BY_JOB },
        Write { author: "security", ..BY_JOB },
        Write { signer: Some(STRANGER), ..BY_JOB },
    ] {
        finds(log.check(forged), "neither a valid key nor a login");
    }
    finds(log.check(Write { author: "qa", key: "_privileged/a", ..BY_JOB }), "no role");
    finds(log.check(Write { kind: OpKind::Erase, ..BY_JOB }), "not an administrator key");

    let id = credential_id(&public_key(JOB));
    let revocation = RevocationRecord { key_id: id.as_bytes().to_vec().into() };
    let disabled = IssuerRecord { disabled: true, ..issuer() };
    for ending in
        [(revocation_key(&id), revocation.encode_to_vec()), (issuer_key("sso"), disabled.encode_to_vec())]
    {
        let mut log = Log::signed(1);
        log.commit_at(45 * HOUR, login(JOB, 45 * HOUR), None);
        log.commit_at(45 * HOUR + 1, vec![ending], Some(1));
        assert!(log.check(Write { time: 45 * HOUR + 2, ..BY_JOB }).unwrap());
        finds(log.check(late), "neither a valid key nor a login");
    }
}

#[test]
fn a_login_counts_neither_from_before_the_step_nor_for_a_key_with_another_holder() {
    let mut log = Log::before_the_step(1);
    log.commit_at(40 * HOUR, login(JOB, 40 * HOUR), None);
    log.commit_at(40 * HOUR, declaring(&[], &[]), Some(1));
    finds(log.check(Write { time: 41 * HOUR - 1, ..BY_JOB }), "neither a valid key nor a login");
    for seed in [1, WRITER] {
        log.commit_at(45 * HOUR, login(seed, 45 * HOUR), None);
        finds(log.check(Write { signer: Some(seed), ..BY_JOB }), "attributed to");
    }
}

#[test]
fn old_logins_leave_memory_and_can_be_read_again() {
    let mut log = Log::signed(1);
    let mut system = Vec::new();
    for seed in 100..140 {
        log.time = u64::from(seed) * HOUR;
        let transaction = log.transaction(login(seed, log.time), None);
        log.history.apply(&transaction).unwrap();
        system.push(transaction);
    }
    for seed in 100..140 {
        let time = u64::from(seed) * HOUR + 1;
        let write = Write { time, signer: Some(seed), ..BY_JOB };
        assert!(seed != 100 || log.check(write).is_err());
        for extent in log.history.logins.missing(time) {
            let mut page = Page::default();
            system
                .iter()
                .filter(|it| (extent.first..=extent.last).contains(&it.index))
                .for_each(|it| page.add(it));
            log.history.logins.cache(page, time);
        }
        assert_eq!(log.history.logins.missing(time), []);
        assert!(log.check(write).unwrap());
        assert!(log.history.logins.in_memory() <= (CACHED_PAGES + 1) * PAGE_LOGINS);
    }
}

#[test]
fn a_restore_keeps_signed_writes_but_no_key_login_or_declaration() {
    let mut log = Log::signed(2);
    log.commit_at(45 * HOUR, login(JOB, 45 * HOUR), None);
    let restored = hardening_record(&HardeningRecord { signed_writes: true, ..hardening(2, 0) });
    log.commit_at(45 * HOUR, [restore(false), vec![restored]].concat(), None);
    for write in [PUT, BY_JOB, UNSIGNED] {
        log.check(write).unwrap();
    }
    log.cluster = 2;
    let enabled = IssuerRecord { cluster_id: vec![2; 16].into(), ..issuer() };
    log.commit_at(45 * HOUR, vec![(issuer_key("sso"), enabled.encode_to_vec())], Some(2));
    assert!(log.check(Write { index: 5, author: OPERATOR, signer: Some(2), ..PUT }).unwrap());
    finds(log.check(Write { index: 5, ..PUT }), "neither a valid key");
    finds(log.check(Write { index: 5, ..BY_JOB }), "neither a valid key");
    finds(log.check(Write { index: 5, ..UNSIGNED }), "declared unsigned");
}
