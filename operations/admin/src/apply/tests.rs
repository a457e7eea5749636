//! Tests of the file and of the pure parts of a plan. `tests/tests/apply.rs` applies files to real clusters.

use std::fs;
use std::path::Path;

use proptest::prelude::*;
use proptest::sample::select;
use quorate_client::{Access, Credential, Grant, Issuer, LoginRule};
use quorate_core::name::LedgerName;
use quorate_core::system::access::{self, Right, Role};
use quorate_sigstore::{RootId, Signers, TrustedRoot};
use rcgen::{BasicConstraints, CertificateParams, IsCa, KeyPair};

use super::access::AccessPlan;
use super::roles::{self, Trails};
use super::{Action, ApplyError, Change, Declaration, Undeclared, history, issuers, signers};
use crate::access::credential;

const ROOT: &str = include_str!("../../../../tests/fuzz/src/sigstore-trusted-root.json");
const PRINCIPALS: &str = r#"principals = [{ name = "a", roles = [] }, { name = "b", roles = [] }]"#;

fn parse(text: &str) -> Declaration {
    Declaration::parse(text, Path::new("")).unwrap_or_else(|error| panic!("{error}\n{text}"))
}

fn ca() -> String {
    let mut parameters = CertificateParams::default();
    parameters.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    parameters.self_signed(&KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap()).unwrap().pem()
}

fn lines(changes: &[Change]) -> Vec<String> {
    changes.iter().map(|change| format!("{:?} {}", change.action, change.entry.as_deref().unwrap())).collect()
}

#[test]
fn an_error_names_its_line_and_the_nearest_word() {
    let principal = |role: &str| format!("[[principals]]\nname = \"ci\"\nroles = [\n  {role},\n]");
    let issuer = |rest: &str| format!("{PRINCIPALS}\n[[issuers]]\nname = \"sso\"\n{rest}");
    let rules = r#"rules = [{ principal = "a", claims = ["sub=x"] }]"#;
    let with_url = |rest: &str| issuer(&format!("url = \"https://sso.example\"\n{rest}"));
    for (text, line, words) in [
        ("# nothing\ncluster = \"a.example\"".to_owned(), 1, "declares nothing"),
        ("\n[[ledger]]\nname = \"a\"".to_owned(), 2, r#"unknown key "ledger"; did you mean "ledgers"?"#),
        ("[ledgers]\nname = \"a\"".to_owned(), 1, "[[NAME]]"),
        ("[[ledgers]]\nname = \"a\"\ncolour = 1".to_owned(), 3, "expected one of: name, retrust"),
        ("[[ledgers]]\nname = \"a\"\nretrust = \"explict\"".to_owned(), 3, r#"did you mean "explicit"?"#),
        ("[[ledgers]]\nname = \"a\"\n[[ledgers]]\nname = \"a\"".to_owned(), 4, "a is declared twice"),
        ("[[ledgers]]\nname = \"_system\"".to_owned(), 2, "the cluster's own"),
        ("[[ledgers]]\nname = builds".to_owned(), 2, "quoted"),
        ("\n[[trails]]\nname = \"a.trail\"".to_owned(), 3, "a.trail"),
        ("\n[[principals]]\nname = \"ci\"".to_owned(), 2, r#"the key "roles" is missing"#),
        ("[[principals]]\nname = \"a@b.example\"\nroles = []".to_owned(), 2, "letters, digits"),
        (principal(r#"{ role = "Bulder", ledger = "a" }"#), 4, r#"did you mean "builder"?"#),
        (principal(r#"{ role = "reader", legder = "a" }"#), 4, r#"did you mean "ledger"?"#),
        (principal(r#"{ role = "reader" }"#), 4, "needs a ledger"),
        (principal(r#"{ role = "administrator", ledger = "a" }"#), 4, "takes no ledger"),
        (principal(r#"{ role = "reader", ledger = "a", prefix = "p" }"#), 4, "only writers and erasers"),
        (principal(r#""reader""#), 4, "expected a table such as"),
        (issuer(rules), 3, "needs url"),
        (issuer(&format!("url = \"http://sso.example\"\n{rules}")), 4, "expected https://"),
        (with_url(&format!("client-id = \"q\"\n{rules}")), 5, r#"did you mean "client_id"?"#),
        (with_url(&format!("audience = \"\"\n{rules}")), 5, "is empty"),
        (with_url(&format!("keys_file = \"absent.json\"\n{rules}")), 5, "absent.json"),
        (with_url("rules = []"), 3, "needs a rule"),
        (with_url(r#"rules = [{ principal = "aa", claims = ["sub=x"] }]"#), 5, r#"did you mean "a"?"#),
        (with_url(r#"rules = [{ principal = "a", claims = ["sub"] }]"#), 5, "CLAIM=VALUE"),
        (with_url(r#"rules = [{ principal = "a", claims = [] }]"#), 5, "1 to 256 claims"),
        (with_url(r#"rules = [{ principal = "a", claims = ["sub=*"] }]"#), 5, "sub=*"),
        ("[[signers]]\nname = \"a\"\nidentity = \"a@b.example\"".to_owned(), 2, "a signer needs"),
    ] {
        let error = Declaration::parse(&text, Path::new("")).unwrap_err();
        assert!(error.line == line && error.problem.contains(words), "{text}\n{error}");
    }
}

#[test]
fn an_error_does_not_repeat_a_secret() {
    let private_key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap().serialize_pem();
    let secret = private_key.lines().nth(1).unwrap();
    for text in [
        format!("[[signers]]\nname = \"a\"\nkey = \"\"\"{private_key}\"\"\""),
        format!("[[signers]]\nname = \"a\"\nsecret = \"{secret}\""),
        format!("[[principals]]\nname = \"a\"\nroles = \"{secret}\""),
        format!(
            "[[issuers]]\nname = \"a\"\nrules = []\nkeys = '{{\"keys\": [{{\"kty\": \"oct\", \"k\": \"{secret}\"}}]}}'"
        ),
    ] {
        let error = Declaration::parse(&text, Path::new("")).unwrap_err();
        assert!(!error.problem.contains(secret), "{error}");
    }
}

#[test]
fn a_printed_declaration_reads_back_without_its_files() {
    let directory = tempfile::tempdir().unwrap();
    let keys = r#"{"keys": [{"kty": "OKP", "crv": "Ed25519", "kid": "a\"\\", "x": "11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo"}]}"#;
    let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap().public_key_pem();
    for (name, text) in
        [("ca", ca() + &ca()), ("root", ROOT.to_owned()), ("keys", keys.to_owned()), ("-", key)]
    {
        fs::write(directory.path().join(name), format!("\u{feff}{}", text.replace('\n', "\r\n"))).unwrap();
    }
    let text = r#"
        cluster = "ledger.example/prod"
        ledgers = [{ name = "a.b", retrust = "explicit" }, { name = "c" }]
        trails = [{ name = "audit" }]
        principals = [
          { name = "ci:app", roles = [{ role = "writer", ledger = "*", prefix = "é\"'" }, { role = "operator" }] },
          { name = "raw", roles = [{ role = "writer", ledger = "c", prefix_hex = "ff0a" }] },
        ]
        signers = [
          { name = "a", key_file = "-" },
          { name = "a", key_file = "-", trusted_root_file = "root", log = "other" },
          { name = "b", identity = "*@x.example", issuer = "https://i.example", ca_file = "ca", source_ref = "refs/tags/*" },
          { name = "c", identity = "c@x.example", issuer = "https://i.example", trusted_root_file = "root", source_repository = "r" },
        ]
        [[issuers]]
        name = "sso"
        url = "https://sso.example"
        client_id = "quorate"
        allow_choice = true
        scopes = ["openid", "groups"]
        keys_file = "keys"
        rules = [{ principal = "raw", claims = ["groups=a=\"b\"", "hd=c*"] }, { principal = "ci:app", claims = ["sub=x"] }]
        [[issuers]]
        name = "jobs"
        url = "https://ci.example"
        audience = "q"
        keys_url = "https://ci.example/keys"
        key_in_audience = true
        rules = [{ principal = "ci:app", claims = ["sub=x"] }]
        [[issuers]]
        name = "corp"
        ca_file = "ca"
        rules = [{ principal = "raw", claims = ["dns=*.corp.example"] }]
    "#;
    let mut declaration = Declaration::parse(text, directory.path()).unwrap();
    assert_eq!(parse(&declaration.to_toml()), declaration);

    declaration.issuers.get_mut("sso").unwrap().keys =
        keys.replace("\"x\"", "\"d\": \"private-part\", \"x\"");
    assert!(!declaration.to_toml().contains("private-part"));
}

fn grant() -> impl Strategy<Value = Grant> {
    let ledgers = ["*", "a*", "a", "ab", "b", "a.trail", "a.trail.*", "_audit"];
    (select(&Role::ALL[..]), select(ledgers.to_vec()), select(vec!["", "p", "pq"])).prop_map(
        |((role, name), ledger, prefix)| {
            let takes_prefix = matches!(role, Role::Writer | Role::Eraser);
            Grant {
                role: name.to_owned(),
                ledger: if role.is_of_cluster() { "" } else { ledger }.to_owned(),
                key_prefix: if takes_prefix { prefix } else { "" }.into(),
            }
        },
    )
}

/// What a node lets a principal with this grant do, on a sample of ledgers and keys.
fn permissions(grant: &Grant) -> Vec<(Right, &'static str, &'static str)> {
    let record = access::Grant::new(Role::named(&grant.role).unwrap(), grant.ledger.clone());
    let mut allowed = Vec::new();
    for ledger in ["a", "ab", "ac", "b", "c", "a.trail", "a.trail.000002", "_audit"] {
        for right in
            roles::RIGHTS.into_iter().filter(|it| record.allows(*it, &LedgerName::new(ledger).unwrap()))
        {
            let keys =
                ["k", "p", "pq"].into_iter().filter(|key| key.as_bytes().starts_with(&grant.key_prefix));
            allowed.extend(keys.map(|key| (right, ledger, key)));
        }
    }
    allowed
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: proptest::test_runner::RngSeed::Fixed(1), cases: 1_000, ..ProptestConfig::default() })]

    #[test]
    fn roles_converge_and_only_wider_ones_are_removed_without_pruning(
        declared in prop::collection::vec(grant(), 0..4),
        current in prop::collection::vec(grant(), 0..5),
        prune: bool,
        trail in select(vec![None, Some(false), Some(true)]),
    ) {
        let declared_trails: Vec<_> = trail.map(|is_rotated| ("a".to_owned(), is_rotated)).into_iter().collect();
        let trails = Trails { all: declared_trails.iter().map(|it| it.0.clone()).collect(), declared: declared_trails };
        let roles = roles::reconcile("p", &declared, &current, &trails, prune, &mut Vec::new());
        let mut again = Vec::new();
        prop_assert_eq!(&roles::reconcile("p", &declared, &roles, &trails, prune, &mut again), &roles);
        prop_assert!(again.iter().all(|change| change.action == Action::Keep && !prune), "{again:?}");
        prop_assert!(declared.iter().all(|grant| roles.contains(grant)));
        if trail.is_none() {
            for grant in current.iter().filter(|grant| !declared.contains(grant)) {
                let allowed = permissions(grant);
                let is_wider = declared.iter().any(|narrow| permissions(narrow).iter().all(|it| allowed.contains(it)));
                prop_assert_eq!(roles.contains(grant), !prune && !is_wider, "{:?}", grant);
            }
        }
    }
}

/// An issuer with rules such as `a:sub=x,ref=main`.
fn issuer(rules: &[&str]) -> Issuer {
    let rule = |rule: &&str| {
        let (principal, claims) = rule.split_once(':').unwrap();
        format!("{{ principal = {principal:?}, claims = {:?} }}", claims.split(',').collect::<Vec<_>>())
    };
    let rules = rules.iter().map(rule).collect::<Vec<_>>().join(", ");
    let text = format!(
        "{PRINCIPALS}\n[[issuers]]\nname = 'i'\nurl = 'https://i.example'\naudience = 'q'\nrules = [{rules}]"
    );
    parse(&text).issuers.remove("i").unwrap()
}

#[test]
fn an_undeclared_rule_keeps_its_place_among_the_declared_ones() {
    let rules_after = |declared: &[&str], current: &[&str]| -> Vec<LoginRule> {
        issuers::reconcile(Some(&issuer(declared)), Some(&issuer(current)), "", false, &mut Vec::new()).rules
    };
    let current = ["a:sub=x,event=pull", "b:sub=x"];
    assert_eq!(rules_after(&["b:sub=x,ref=main"], &current), issuer(&[current[0], "b:sub=x,ref=main"]).rules);
    assert_eq!(rules_after(&["a:sub=x,event=p*"], &current), issuer(&["a:sub=x,event=p*", current[1]]).rules);
}

#[test]
fn the_order_of_rules_is_a_change_but_the_order_of_claims_is_not() {
    let current = issuer(&["a:sub=x,ref=main", "b:sub=x"]);
    let changes = |declared: &[&str]| {
        let mut changes = Vec::new();
        issuers::reconcile(Some(&issuer(declared)), Some(&current), "", true, &mut changes);
        lines(&changes)
    };
    assert_eq!(changes(&["a:ref=main,sub=x", "b:sub=x"]), [""; 0]);
    assert_eq!(changes(&["b:sub=x", "a:sub=x,ref=main"]), ["Add the declared order of the rules"]);
}

#[test]
fn a_client_secret_is_not_printed_and_stays_with_its_client() {
    let directory = tempfile::tempdir().unwrap();
    fs::write(directory.path().join("secret"), "made-up\r\n").unwrap();
    let text = format!(
        "{PRINCIPALS}\n[[issuers]]\nname = 'i'\nurl = 'https://i.example'\nclient_id = 'q'\n\
         public_client_secret_file = 'secret'\nrules = [{{ principal = 'a', claims = ['hd=x'] }}]"
    );
    let declaration = Declaration::parse(&text, directory.path()).unwrap();
    let printed = declaration.to_toml();
    assert!(!printed.contains("made-up"), "{printed}");
    let secret_after = |text: &str| {
        let current = declaration.issuers.get("i");
        issuers::reconcile(parse(text).issuers.get("i"), current, "", true, &mut Vec::new()).client_secret
    };
    assert_eq!(secret_after(&printed), "made-up");
    assert_eq!(secret_after(&printed.replace("i.example", "other.example")), "");
}

#[test]
fn a_caller_with_a_login_or_a_certificate_from_a_ca_cannot_lock_itself_out() {
    let file = |ca: &str, claim: &str, audience: &str| {
        parse(&format!(
            r#"principals = [{{ name = "root", roles = [{{ role = "administrator" }}] }}]
            [[issuers]]
            name = "corp"
            ca = """{ca}"""
            rules = [{{ principal = "root", claims = ["{claim}"] }}]
            [[issuers]]
            name = "sso"
            url = "https://sso.example"
            audience = "{audience}"
            rules = [{{ principal = "root", claims = ["sub=x"] }}]"#
        ))
    };
    let plan = |file: &Declaration, now: &Access| {
        AccessPlan::new(file, now, &Trails::default(), "", Undeclared::Prune).unwrap()
    };
    let own_ca = ca();
    let first = plan(&file(&own_ca, "cn=x", "q"), &Access::default()).write;
    let login = Credential { issuer: "sso".into(), ..credential("root", b"login".to_vec()) };
    let now = Access {
        principals: first.principals,
        issuers: first.issuers,
        credentials: vec![login],
        ..Access::default()
    };
    let with_first_rule = |name: &str| {
        let mut file = file(&own_ca, "cn=x", "q");
        file.issuers.get_mut(name).unwrap().rules.insert(0, issuer(&["a:o=staff"]).rules.remove(0));
        file
    };
    for (file, locked_out) in [
        (file(&(ca() + &own_ca), "cn=x", "q"), ""),
        (file(&ca(), "cn=x", "q"), "certificate"),
        (file(&own_ca, "cn=y", "q"), "certificate"),
        (file(&own_ca, "cn=x", "other"), "login"),
        (with_first_rule("corp"), "certificate"),
        (with_first_rule("sso"), "login"),
    ] {
        for caller in ["certificate", "login"] {
            let refused = plan(&file, &now).refuse_lockout(&now, Some(caller.as_bytes()));
            assert_eq!(
                matches!(refused, Err(ApplyError::Lockout(_))),
                caller == locked_out,
                "{caller}: {file:?}"
            );
        }
    }
}

/// Applies one signer without pruning, and returns the result and each change with whether it undoes a revocation.
fn apply_signer(revisions: &mut Vec<Signers>, keys: &str) -> Vec<(Action, bool)> {
    let declared = parse(&format!("[[signers]]\nname = 's'\nissuer = 'https://i.example'\n{keys}")).signers;
    let from = revisions.last().cloned().unwrap_or_default();
    let mut changes = Vec::new();
    let to = signers::reconcile("sigstore", &declared["sigstore"], &from, false, &mut changes).unwrap();
    history::mark_signers("sigstore", &from, &to, revisions, &mut changes);
    revisions.push(to);
    changes.iter().map(|change| (change.action, change.restores_revoked)).collect()
}

#[test]
fn a_signers_narrowed_rule_or_replaced_ca_does_not_come_back_unnoticed() {
    const REPLACED: [(Action, bool); 2] = [(Action::Remove, false), (Action::Add, false)];
    let stolen = ca();
    let next = ca();
    let rule = |identity: &str, ca: &str| format!("identity = '{identity}'\nca = '''{ca}'''");
    let revisions = &mut Vec::new();
    assert_eq!(apply_signer(revisions, &rule("*@x.example", &stolen)), [(Action::Add, false)]);
    assert_eq!(apply_signer(revisions, &rule("*@x.example", &stolen)), []);
    assert_eq!(apply_signer(revisions, &rule("*@x.example", &next)), REPLACED);
    let with_both = apply_signer(&mut revisions.clone(), &rule("*@x.example", &(ca() + &stolen)));
    assert_eq!(with_both, [(Action::Remove, false), (Action::Add, true)]);
    assert_eq!(apply_signer(revisions, &rule("a@x.example", &next)), REPLACED);
    assert_eq!(
        apply_signer(revisions, &rule("*.example", &next)),
        [(Action::Keep, false), (Action::Add, true)]
    );
}

#[test]
fn a_trusted_root_that_was_updated_by_command_does_not_come_back_unnoticed() {
    let rule = format!("identity = 'a@x.example'\ntrusted_root = '''{ROOT}'''");
    let revisions = &mut Vec::new();
    apply_signer(revisions, &rule);
    let mut updated = revisions[0].clone();
    let root = TrustedRoot::parse_all(ROOT.replace("://", "://next.").as_bytes()).unwrap();
    updated.update_root(RootId(1), &root).unwrap();
    revisions.push(updated);
    assert_eq!(apply_signer(revisions, &rule), [(Action::Remove, false), (Action::Add, true)]);
}

#[test]
fn a_removed_signer_does_not_come_back_unnoticed_because_another_covers_it() {
    let ca = ca();
    let signer = |name: &str, identity: &str| {
        format!(
            "[[signers]]\nname = '{name}'\nissuer = 'https://i.example'\nidentity = '{identity}'\nca = '''{ca}'''\n"
        )
    };
    let declared = parse(&(signer("org", "*@x.example") + &signer("release", "release@x.example"))).signers;
    let reconcile = |from: &Signers, changes: &mut Vec<Change>| {
        signers::reconcile("sigstore", &declared["sigstore"], from, false, changes).unwrap()
    };
    let both = reconcile(&Signers::default(), &mut Vec::new());
    let mut from = both.clone();
    from.remove("release").unwrap();
    let mut changes = Vec::new();
    let to = reconcile(&from, &mut changes);
    history::mark_signers("sigstore", &from, &to, &[both], &mut changes);
    assert!(changes.len() == 1 && changes[0].restores_revoked, "{changes:?}");
}
