//! Which tokens are good, for which key, and for whom.

use base64::{Engine as _, prelude::BASE64_URL_SAFE_NO_PAD};
use serde_json::{Value, json};

use super::*;
use crate::{hash::Hash, name::ClusterId, position::Micros, system::access::credential_id};

const NOW_S: u64 = 1_790_000_000;
const CLUSTER: ClusterId = ClusterId::new([7; 16]);

fn now() -> Micros {
    Micros::from_secs(NOW_S).unwrap()
}

fn key() -> Hash {
    credential_id(b"the job's key")
}

fn token(claims: &Value) -> String {
    let encode = |part: &Value| BASE64_URL_SAFE_NO_PAD.encode(part.to_string());
    format!("{}.{}.c2lnbmF0dXJl", encode(&json!({"alg": "ES256"})), encode(claims))
}

fn claims(changes: Value) -> Value {
    let mut claims = json!({
        "iss": "https://ci.example", "aud": "ledger.example/test", "exp": NOW_S + 300, "iat": NOW_S - 5,
        "repository": "team/app", "ref": "refs/heads/main", "protected": true,
    });
    claims.as_object_mut().unwrap().extend(changes.as_object().unwrap().clone());
    claims
}

fn rule(principal: &str, claims: &[(&str, &str)]) -> LoginRule {
    let claim = |(name, value): &(&str, &str)| ClaimPattern { name: (*name).into(), value: (*value).into() };
    LoginRule { principal: principal.into(), claims: claims.iter().map(claim).collect() }
}

fn issuer() -> IssuerRecord {
    IssuerRecord {
        cluster_id: CLUSTER.as_bytes().to_vec().into(),
        name: "ci".into(),
        url: "https://ci.example".into(),
        audience: "ledger.example/test".into(),
        rules: vec![
            rule("ci:release", &[("repository", "team/app"), ("ref", "refs/tags/v*"), ("protected", "true")]),
            rule("ci:app", &[("repository", "team/app")]),
        ],
        ..IssuerRecord::default()
    }
}

fn judged(issuer: &IssuerRecord, changes: Value) -> Result<String, TokenError> {
    let text = token(&claims(changes));
    issuer.judge(&Token::read(&text)?, &key(), now()).map(str::to_owned)
}

#[test]
fn the_first_rule_that_fits_decides() {
    assert_eq!(judged(&issuer(), json!({})).unwrap(), "ci:app");
    assert_eq!(judged(&issuer(), json!({"ref": "refs/tags/v1.2"})).unwrap(), "ci:release");
    assert_eq!(judged(&issuer(), json!({"ref": "refs/tags/v1.2", "protected": false})).unwrap(), "ci:app");
    for other in [
        json!({"repository": "team/app2"}),
        json!({"repository": [["team/app"]]}),
        json!({"repository": null}),
    ] {
        assert!(matches!(judged(&issuer(), other), Err(TokenError::NoRule { .. })));
    }
    let without_rules = IssuerRecord { rules: vec![], ..issuer() };
    assert!(matches!(judged(&without_rules, json!({})), Err(TokenError::NoRule { .. })));
}

#[test]
fn a_token_is_good_for_its_audience_and_in_its_time() {
    let others = ["ledger.example/other", "ledger.example/test#", ""].map(|aud| json!({"aud": aud}));
    for wrong in others.into_iter().chain([json!({"aud": null}), json!({"aud": {"a": 1}})]) {
        assert!(matches!(judged(&issuer(), wrong.clone()), Err(TokenError::Audience { .. })), "{wrong}");
    }
    assert!(judged(&issuer(), json!({"aud": ["other", "ledger.example/test"]})).is_ok());
    assert_eq!(judged(&issuer(), json!({"exp": NOW_S})), Err(TokenError::Expired { ago_s: 0 }));
    for name in ["nbf", "iat"] {
        for time in [json!(NOW_S + 300), json!(1_790_000_000.25), json!("1790000000"), json!(null)] {
            assert!(judged(&issuer(), json!({name: time})).is_ok(), "{name}: {time}");
        }
        assert_eq!(judged(&issuer(), json!({name: NOW_S + 301})), Err(TokenError::Early { in_s: 301 }));
        assert!(matches!(judged(&issuer(), json!({name: "now"})), Err(TokenError::Form(_))));
    }
    for text in ["", "a.b", "a.b.c.d", "a.!.c", "a.e30.c", &token(&claims(json!({"exp": "soon"})))] {
        assert!(matches!(Token::read(text), Err(TokenError::Form(_))), "{text}");
    }
}

#[test]
fn an_audience_can_name_the_one_key_that_a_token_is_good_for() {
    let strict = IssuerRecord { key_in_audience: true, ..issuer() };
    let mine = json!({"aud": audience_for("ledger.example/test", &key())});
    let another = json!({"aud": audience_for("ledger.example/test", &credential_id(b"another key"))});
    for issuer in [issuer(), strict.clone()] {
        assert!(judged(&issuer, mine.clone()).is_ok());
        assert!(matches!(judged(&issuer, another.clone()), Err(TokenError::Audience { .. })));
    }
    assert!(matches!(judged(&strict, json!({})), Err(TokenError::Audience { .. })));
    let is_for_key = |changes| Token::read(&token(&claims(changes))).unwrap().is_for_key(&key());
    assert!(is_for_key(mine.clone()) && !is_for_key(another) && !is_for_key(json!({"aud": []})));
    // Somebody else could use it by its second audience.
    assert!(!is_for_key(json!({"aud": [mine["aud"], "ledger.example/test"]})));
}

#[test]
fn a_token_has_one_name_however_its_signature_is_written() {
    let text = token(&claims(json!({})));
    let id = Token::read(&text).unwrap().id();
    assert_eq!(Token::read(&text.replace("c2lnbmF0dXJl", "b3RoZXI")).unwrap().id(), id);
    assert_ne!(Token::read(&token(&claims(json!({"jti": "2"})))).unwrap().id(), id);
    assert_eq!(TokenId::of_key(&id.key()), Some(id));
    assert!(id.key().starts_with(b"logins/1790000300/") && id.key() > TokenId::first_key(id.expires_at()));
    assert!(id.key() < TokenId::first_key(Micros::from_secs(NOW_S + 301).unwrap()));
    let key = String::from_utf8(id.key()).unwrap();
    for wrong in [key.replace("/1", "/01"), key.replace("/1", "/+"), key.to_uppercase(), key.clone() + "0"] {
        assert_eq!(TokenId::of_key(wrong.as_bytes()), None, "{wrong}");
    }
}

#[test]
fn what_an_issuer_may_not_be_is_refused() {
    assert_eq!(issuer().validate(&CLUSTER), Ok(()));
    assert!(issuer().validate(&ClusterId::new([8; 16])).unwrap_err().to_string().contains("cluster_id"));
    let with = |rules: Vec<LoginRule>| IssuerRecord { rules, ..issuer() };
    for (wrong, word) in [
        (IssuerRecord { name: "a b".into(), ..issuer() }, "name"),
        (IssuerRecord { url: "http://ci.example".into(), ..issuer() }, "url"),
        (IssuerRecord { keys_url: "file:///etc/passwd".into(), ..issuer() }, "keys_url"),
        (IssuerRecord { audience: String::new(), ..issuer() }, "audience"),
        (IssuerRecord { audience: "a#b".into(), ..issuer() }, "audience"),
        (with(vec![rule("ci:app", &[])]), "claims"),
        (with(vec![rule("ci:app", &[("sub", "*")])]), "sub=*"),
        (with(vec![rule("ci:app", &[("sub", "a*b")])]), "sub=a*b"),
        (with(vec![rule("anonymous", &[("sub", "a")])]), "anonymous"),
        (with(vec![rule("operator", &[("sub", "a")])]), "operator"),
    ] {
        let problem = wrong.validate(&CLUSTER).unwrap_err().to_string();
        assert!(problem.contains(word), "{problem}");
    }
}

#[test]
fn keys_come_over_tls_or_from_this_machine() {
    for good in [
        "https://ci.example",
        "https://ci.example:8443/a?b",
        "http://127.0.0.1:4444/",
        "http://[::1]:1",
        "http://localhost",
    ] {
        assert_eq!(validate_url(good), Ok(()));
    }
    for bad in [
        "",
        "https://",
        "http://ci.example",
        "ftp://ci.example",
        "http://127.0.0.1@ci.example",
        "http://localhost.ci.example",
        "https://a@ci.example",
        "https://ci.example/a b",
    ] {
        assert!(validate_url(bad).is_err(), "{bad}");
    }
}

#[test]
fn a_login_ends_with_its_token() {
    let text = token(&claims(json!({})));
    let id = Token::read(&text).unwrap().id();
    let announced = LoginRecord { public_key: b"the job's key".to_vec().into(), ..LoginRecord::default() };
    let done = LoginRecord {
        cluster_id: CLUSTER.as_bytes().to_vec().into(),
        principal: "ci:app".into(),
        expires_at: id.expires_at().get(),
        issuer: "ci".into(),
        ..announced.clone()
    };
    assert!(announced.is_announcement() && !done.is_announcement());
    assert_eq!(announced.credential(), key());
    for good in [&announced, &done] {
        assert_eq!(good.validate(&CLUSTER, &id, now()), Ok(()));
        assert!(good.validate(&CLUSTER, &id, id.expires_at()).is_err());
        assert!(good.validate(&CLUSTER, &id, Micros::from_secs(NOW_S - 86_400).unwrap()).is_err());
    }
    assert!(done.validate(&ClusterId::new([8; 16]), &id, now()).is_err());
    for wrong in [
        LoginRecord { expires_at: done.expires_at + 1, ..done.clone() },
        LoginRecord { expires_at: 0, ..done.clone() },
        LoginRecord { principal: "anonymous".into(), ..done.clone() },
        LoginRecord { principal: String::new(), ..done.clone() },
        LoginRecord { public_key: vec![0; 161].into(), ..announced },
    ] {
        assert!(wrong.validate(&CLUSTER, &id, now()).is_err(), "{wrong:?}");
    }
}

#[test]
fn an_expiry_time_may_have_a_fraction_or_be_far_away() {
    let expiry = |exp: Value| Token::read(&token(&claims(json!({"exp": exp})))).unwrap().id();
    assert_eq!(expiry(json!(1_790_000_300.9)).expires_at().as_secs(), NOW_S + 300);
    let year_9999 = expiry(json!(253_402_300_799_u64));
    assert_eq!(TokenId::of_key(&year_9999.key()), Some(year_9999));
}

#[test]
fn rules_match_lists_and_nested_claims() {
    let claims = json!({
        "groups": ["staff", "audit"],
        "realm_access": {"roles": ["release"]},
        "kubernetes.io": {"namespace": "ci", "serviceaccount": {"name": "build"}},
        "https://corp.example/teams": ["db"],
        "a.b": "flat", "a": {"b": "nested"},
    });
    for (name, value, matches) in [
        ("groups", "audit", true),
        ("groups", "aud*", true),
        ("groups", "staff,audit", false),
        ("realm_access.roles", "release", true),
        ("realm_access", "release", false),
        ("kubernetes.io.serviceaccount.name", "build", true),
        ("kubernetes.io.namespace", "other", false),
        ("https://corp.example/teams", "db", true),
        ("a.b", "flat", true),
        ("a.b", "nested", false),
    ] {
        let issuer = IssuerRecord { rules: vec![rule("p", &[(name, value)])], ..issuer() };
        assert_eq!(judged(&issuer, claims.clone()).is_ok(), matches, "{name}={value}");
    }
}

#[test]
fn only_people_get_the_principals_of_all_matching_rules() {
    let rules = [("dev", "a"), ("ops", "b"), ("dev", "c"), ("other", "d")];
    let jobs = IssuerRecord {
        rules: rules.map(|(name, group)| rule(name, &[("groups", group)])).into(),
        ..issuer()
    };
    let people = IssuerRecord { client_id: "quorate".into(), ..jobs.clone() };
    let text = token(&claims(json!({"groups": ["c", "b", "a"]})));
    let token = Token::read(&text).unwrap();
    assert_eq!(jobs.principals_of(&token, &key(), "", now()).unwrap(), ["dev"]);
    assert_eq!(people.principals_of(&token, &key(), "", now()).unwrap(), ["dev", "ops"]);
}

#[test]
fn the_origin_replaces_the_audience_only_in_a_token_that_names_its_key() {
    let origin = "ledger.example/prod/07070707";
    for key_in_audience in [false, true] {
        let accepts = |audience: Value| {
            let text = token(&claims(json!({"aud": audience})));
            let issuer = IssuerRecord { key_in_audience, ..issuer() };
            issuer.check_audience(&Token::read(&text).unwrap(), &key(), origin).is_ok()
        };
        assert!(accepts(json!(audience_for(origin, &key()))));
        assert!(!accepts(json!(origin)) && !accepts(json!(audience_for("other", &key()))));
        assert!(!accepts(json!([audience_for(origin, &key()), "other"])));
    }
}

#[test]
fn rules_of_a_ca_match_the_names_in_a_certificate() {
    let ca = |name, value| IssuerRecord {
        cluster_id: issuer().cluster_id,
        name: "corp".into(),
        certificates: vec![b"der".to_vec().into()],
        rules: vec![rule("app", &[(name, value)])],
        ..IssuerRecord::default()
    };
    let names = [("uri", "spiffe://corp/ns/ci/sa/app".to_owned()), ("dns", "App.ci.corp.example".to_owned())];
    for (name, value, matches) in [
        ("uri", "spiffe://corp/ns/ci/*", true),
        ("uri", "spiffe://corp/ns/prod/*", false),
        ("cn", "spiffe://corp/ns/ci/*", false),
        ("dns", "app.ci.corp.example", true),
        ("dns", "*.ci.corp.example", true),
        ("dns", "*.corp.example", false),
    ] {
        assert_eq!(ca(name, value).validate(&CLUSTER), Ok(()));
        assert_eq!(ca(name, value).principal_of_certificate(&names).is_some(), matches, "{name}={value}");
    }
    for invalid in [ca("dns", "app.*"), ca("sub", "a"), IssuerRecord { url: issuer().url, ..ca("cn", "a") }] {
        assert!(invalid.validate(&CLUSTER).is_err(), "{invalid:?}");
    }
    let provider = IssuerRecord { rules: ca("uri", "spiffe:*").rules, ..issuer() };
    assert_eq!(provider.principal_of_certificate(&names), None);
}

#[test]
fn a_key_set_must_be_public() {
    assert_eq!(validate_key_set(r#"{"keys":[{"kty":"OKP","x":"a"}]}"#), Ok(()));
    assert_eq!(validate_key_set(r#"{"keys":[{"x":"a"},{"d":"a"}]}"#), Err(KeySetError::Private("d")));
    assert_eq!(validate_key_set(r#"{"keys":[{"kty":"oct","k":"a"}]}"#), Err(KeySetError::Private("k")));
    assert_eq!(validate_key_set(r#"{"keys":[]}"#), Err(KeySetError::Empty));
    assert_eq!(validate_key_set("-----BEGIN"), Err(KeySetError::Malformed));
}

#[test]
fn an_issuer_url_has_several_spellings() {
    for claim in ["https://sso.example", "https://sso.example/", "sso.example"] {
        assert!(is_same_issuer("https://sso.example/", claim), "{claim}");
    }
    assert!(!is_same_issuer("https://sso.example", "http://sso.example") && !is_same_issuer("", ""));
}

#[test]
fn a_client_secret_needs_a_client_and_is_published() {
    let jobs = IssuerRecord { client_secret: "s3cret".into(), ..issuer() };
    assert_eq!(jobs.validate(&CLUSTER), Err(IssuerError::OptionsWithoutClient));
    let people = IssuerRecord { client_id: "quorate".into(), ..jobs };
    assert_eq!(people.validate(&CLUSTER), Ok(()));
    assert_eq!(ProvidersRecord::of([&people]).providers[0].client_secret, "s3cret");
    let json_file = IssuerRecord { client_secret: r#"{ "installed": {} }"#.into(), ..people };
    assert_eq!(json_file.validate(&CLUSTER), Err(IssuerError::ClientSecret));
}

#[test]
fn a_person_is_told_which_claim_is_missing() {
    let jobs = IssuerRecord { rules: vec![rule("dev", &[("groups", "a")])], ..issuer() };
    let people = IssuerRecord { client_id: "quorate".into(), ..jobs.clone() };
    let explain = |issuer: &IssuerRecord, changes| {
        issuer.explain_missing_claims(&Token::read(&token(&claims(changes))).unwrap())
    };
    assert_eq!(explain(&people, json!({})).unwrap(), "the ID token has no claim groups");
    assert!(
        explain(&people, json!({"_claim_names": {"groups": "src1"}})).unwrap().contains("too many groups")
    );
    assert_eq!(explain(&people, json!({"groups": ["b"]})), None);
    assert_eq!(explain(&jobs, json!({})), None);
}
