//! What administrators declare and sign, and what a login reads.

use std::{convert::Infallible, path::Path};

use ed25519_dalek::{Signer as _, SigningKey};
use prost::Message as _;
use quorate_admin::apply::Declaration;
use quorate_core::{
    authorship::AuthorKey,
    name::LedgerName,
    position::{LogIndex, Micros},
    system::{
        access::{CLUSTER, Grant, PrincipalRecord, Role, principal_key},
        hardening::{
            ADMIN_SIGNATURE_KEY, AdminKey, AdminSignature, HARDENING_KEY, HardeningRecord, RecordWrite,
            SystemRecords, SystemTransaction, records_subject,
        },
    },
};
use quorate_fixtures::ledger::{
    nodes::founders,
    replica::{CLUSTER_ID, START, origin},
    requests::put,
};
use quorate_ledger::block::{Request, Write};
use quorate_proto::{convert::access_records, v1};

use crate::{history::documents, sigstore::ROOT, target::Target};

const OPERATOR: [u8; 32] = [1; 32];

pub(crate) fn targets() -> [Target; 4] {
    [declarations(), access_changes(), hardened_transactions(), logins()]
}

/// An error names a line of the file. A declaration is the same when it is exported and read again.
fn declarations() -> Target {
    let access = r#"cluster = "a.example"
        ledgers = [{ name = "builds", retrust = "explicit" }]
        trails = [{ name = "audit" }]
        [[principals]]
        name = "ci"
        roles = [{ role = "writer", ledger = "team-*", prefix = "a/" }, { role = "eraser", ledger = "a", prefix_hex = "00" }]
        [[issuers]]
        name = "sso"
        url = "https://sso.example"
        audience = "quorate"
        keys_url = "https://sso.example/keys"
        client_id = "quorate"
        scopes = ["openid", "email"]
        rules = [{ principal = "ci", claims = ["sub=a"] }]"#;
    let signer = format!(
        "[[signers]]\nname = 'a'\nlog = 'b'\nidentity = '*@example.org'\nissuer = 'https://sso.example'\ntrusted_root = '''{ROOT}'''"
    );
    Target::new("apply-file", [access.to_owned(), signer], |input| {
        let text = String::from_utf8_lossy(input);
        // The fuzzer must not choose files to read. Parsing first resolves the escapes in keys.
        if text.parse::<toml::Table>().is_ok_and(|table| format!("{table:?}").contains("_file\"")) {
            return false;
        }
        let parse = |text: &str| Declaration::parse(text, Path::new(""));
        match parse(&text) {
            Ok(mut declaration) => {
                // An export omits empty values, and no cluster has an empty name.
                declaration.cluster.take_if(|name| name.is_empty());
                assert_eq!(parse(&declaration.to_toml()), Ok(declaration));
            }
            Err(error) => {
                assert!((1..=text.split('\n').count()).contains(&error.line), "{error}");
                return false;
            }
        }
        true
    })
}

fn public_key(seed: &[u8; 32]) -> Vec<u8> {
    AuthorKey::from_seed(seed).public_key()
}

fn next_writes(records: &SystemRecords, writes: &[Write]) -> Vec<RecordWrite> {
    let next = |write: &Write| Some(records.next_write(&write.key, write.put.as_ref()?.value.to_vec()));
    writes.iter().filter_map(next).collect()
}

fn hardened_cluster() -> SystemRecords {
    let hardening = HardeningRecord {
        cluster_id: CLUSTER_ID.as_bytes().to_vec().into(),
        keys: vec![AdminKey::operator(public_key(&OPERATOR))],
        recovery_key: public_key(&[2; 32]).into(),
        ..HardeningRecord::default()
    };
    let mut writes = founders(&[1, 2, 3]);
    writes.push(put(HARDENING_KEY, &hardening.encode_to_vec()));
    let mut records = SystemRecords::new(origin());
    for write in next_writes(&records, &writes) {
        records.put(write).unwrap();
    }
    records
}

/// Auditors and clients can read every record that a `ChangeAccess` request becomes.
fn access_changes() -> Target {
    let grant = v1::Grant { role: "writer".into(), ledger: "a".into(), key_prefix: "k".into() };
    let claim = v1::ClaimPattern { name: "sub".into(), value: "a".into() };
    let seed = v1::ChangeAccessRequest {
        closed: Some(true),
        principals: vec![v1::Principal { name: "ci".into(), grants: vec![grant], revision: None }],
        credentials: vec![v1::Credential {
            principal: "ci".into(),
            public_key: public_key(&[3; 32]).into(),
            ..Default::default()
        }],
        issuers: vec![v1::Issuer {
            name: "sso".into(),
            url: "https://sso.example".into(),
            rules: vec![v1::LoginRule { principal: "ci".into(), claims: vec![claim] }],
            ..Default::default()
        }],
        revoked_keys: vec![vec![7; 32].into()],
    };
    let before = hardened_cluster();
    Target::new("access-change", [seed.encode_to_vec()], move |input| {
        let Ok(request) = v1::ChangeAccessRequest::decode(input) else { return false };
        let Ok(planned) = access_records(request, &CLUSTER_ID, before.view()) else { return false };
        let mut after = before.clone();
        for record in planned {
            after.put(before.next_write(&record.key, record.value)).unwrap();
        }
        assert_eq!(after.view().hardening.unwrap().recovery_key, public_key(&[2; 32]));
        true
    })
}

/// In a hardened cluster, no transaction changes principals, keys, issuers or nodes in a way that the administrator did not sign.
fn hardened_transactions() -> Target {
    let before = hardened_cluster();
    let principal = PrincipalRecord { name: "ci".to_owned(), grants: vec![Grant::new(Role::Writer, "a")] };
    let change = put(&principal_key("ci"), &principal.encode_to_vec());
    let signed = next_writes(&before, std::slice::from_ref(&change));
    let sign = |message: &[u8]| {
        Ok::<_, Infallible>(SigningKey::from_bytes(&OPERATOR).sign(message).to_bytes().to_vec())
    };
    let system = origin().ledger(&LedgerName::system());
    let time = Micros::new(START);
    let signature =
        AdminSignature::sign(&system, time, &records_subject(1, &signed), &public_key(&OPERATOR), sign);
    let signature = put(ADMIN_SIGNATURE_KEY, &signature.unwrap().encode_to_vec());
    let seed = documents("change", [change, signature]).encode_to_vec();

    let target = move |input: &[u8]| {
        let Ok(request) = Request::decode(input) else { return false };
        let writes = next_writes(&before, &request.writes);
        let transaction =
            SystemTransaction { index: LogIndex::new(9), time, author: CLUSTER, writes: &writes };
        let Ok(is_signed) = before.view().authorise(&transaction) else { return false };
        let mut after = before.clone();
        for write in writes {
            after.put(write).unwrap();
        }
        let (old, new) = (before.view(), after.view());
        assert!(new.principals.values().eq(is_signed.then_some(&principal)));
        assert_eq!((new.hardening, new.nodes, new.invitations), (old.hardening, old.nodes, old.invitations));
        assert!(new.credentials.is_empty() && new.issuers.is_empty());
        is_signed
    };
    Target::new("hardened-transaction", [seed], target)
}

fn logins() -> Target {
    let seeds = [
        r#"{"issuer":"https://a.example","token_endpoint":"https://a.example/oauth/token","scopes_supported":["email"]}"#,
        r#"{"issuer":"a","token_endpoint":"a","device_authorization_endpoint":"http://localhost:1/a?b"}"#,
        r#"{"device_code":"a","user_code":"b","verification_url":"https://a.example","expires_in":"600","interval":5}"#,
        r#"{"access_token":"a","token_type":"b","id_token":"c","refresh_token":"d","scope":["e"]}"#,
        r#"{"error":"access_denied","error_description":"a"}"#,
        r#"{"source":{"provider":{"token_endpoint":"https://a.example","client_id":"a","refresh_token":"b","scopes":["c"]}},
            "token":"a","renew_at":1,"expires_at":2,"problem":null,"cluster":"a","directory":"/"}"#,
    ];
    Target::new("login", seeds, quorate_context::login::fuzz::accepts)
}
