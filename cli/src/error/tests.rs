//! The exit codes, reasons and advice of errors.

use quorate_client::{
    ConfigError, ConnectionFault, Distrust, FailedPrecondition, LogIndex, Outcome, Rejection, TrustError,
};

use super::*;

#[test]
fn a_field_is_named_once() {
    let error = |message: &str| {
        CliError::from(ClientError::InvalidArgument { field: "key".into(), message: message.into() })
    };
    assert_eq!(error("key: it is empty").full_message(), "key: it is empty");
    assert_eq!(error("it is empty").full_message(), "key: it is empty");
}

#[test]
fn causes_are_told_once_and_in_order() {
    let receipt = CliError::Receipt { path: "r".into(), source: ReceiptError::NotRevealed };
    assert_eq!(receipt.full_message(), format!("receipt r: {}", ReceiptError::NotRevealed));
}

#[test]
fn what_was_done_is_told_with_the_code_of_its_cause() {
    let source = Box::new(CliError::usage("a", "b"));
    let error = CliError::Partly { done: "3 of 5 are recorded".into(), source, next: "again".into() };
    assert_eq!(error.full_message(), "a; 3 of 5 are recorded");
    assert_eq!(error.exit(), (Exit::Usage, Some("again".to_owned())));
}

fn client_advice(error: &ClientError) -> (Exit, String) {
    let (exit, next) = CliError::from(error.clone()).exit();
    (exit, next.unwrap_or_default())
}

fn unavailable(outcome: Outcome) -> ClientError {
    ClientError::unavailable(outcome, 3, "refused".into())
}

fn rejected(reason: &str, precondition: Option<FailedPrecondition>) -> ClientError {
    let reason = reason.to_owned();
    ClientError::Rejected(Box::new(Rejection {
        reason,
        message: String::new(),
        field: String::new(),
        precondition,
    }))
}

fn not_found(reason: &str) -> ClientError {
    ClientError::NotFound { reason: reason.to_owned(), message: String::new() }
}

fn untrusted(what: Distrust) -> ClientError {
    ClientError::Untrusted { endpoint: "https://a:1".into(), what: Box::new(what), evidence: None }
}

#[test]
fn every_error_of_the_client_has_its_code() {
    let failed = FailedPrecondition { number: 0, revision: None, index: None, exists: false };
    let server = ClientError::Server {
        endpoint: "https://a:1".into(),
        code: "Internal".into(),
        message: String::new(),
    };
    let not_agreed = ClientError::NotAgreed {
        size: quorate_client::TreeSize::new(5),
        agreeing: 1,
        needed: 2,
        behind: 1,
        silent: 1,
    };
    let table = [
        (unavailable(Outcome::Unknown), 3),
        (unavailable(Outcome::NotDone), 3),
        (rejected("precondition_failed", Some(failed)), 1),
        (rejected("delete_of_absent", None), 4),
        (rejected("erase_of_unknown", None), 4),
        (rejected("ledger_exists", None), 1),
        (rejected("freeze_changed", None), 1),
        (ClientError::Frozen { message: String::new() }, 5),
        (rejected("too_late", None), 1),
        (ClientError::IdempotencyKeyReused { index: LogIndex::new(1) }, 1),
        (ClientError::InvalidArgument { field: "key".into(), message: "empty".into() }, 2),
        (not_found("unknown_ledger"), 4),
        (not_found("index_beyond_end"), 4),
        (not_found("unknown_request"), 4),
        (ClientError::denied("denied", ""), 1),
        (server, 1),
        (untrusted(Distrust::Missing { part: "the checkpoint" }), 10),
        (not_agreed, 3),
        (TrustError::Contended { origin: "o".into(), attempts: 9 }.into(), 1),
        (ConfigError::Missing { setting: "policy", help: "give one" }.into(), 2),
    ];
    for (error, code) in table {
        assert_eq!(client_advice(&error).0.code(), code, "{error}");
    }
}

#[test]
fn programs_can_tell_errors_apart_that_have_one_code() {
    let denied = |reason| ClientError::denied(reason, "why");
    for (error, reason) in [
        (rejected("precondition_failed", None), "precondition_failed"),
        (rejected("ledger_exists", None), "ledger_exists"),
        (not_found("unknown_ledger"), "unknown_ledger"),
        (not_found(""), "not_found"),
        (unavailable(Outcome::Unknown), "outcome_unknown"),
        (unavailable(Outcome::NotDone), "unavailable"),
        (ClientError::Frozen { message: String::new() }, "ledger_frozen"),
        (untrusted(Distrust::Missing { part: "the checkpoint" }), "unverified"),
        (ConfigError::Missing { setting: "policy", help: "give one" }.into(), "usage"),
        (denied("operator_only"), "operator_only"),
        (denied("not_permitted"), "not_permitted"),
        (denied("denied"), "denied"),
    ] {
        let partly = |source| CliError::Partly { done: "a".into(), next: "b".into(), source };
        assert_eq!(CliError::from(error.clone()).reason(), reason, "{error}");
        assert_eq!(partly(Box::new(error.into())).reason(), reason);
    }
    assert_eq!(CliError::io("open", "f")(io::ErrorKind::NotFound.into()).reason(), "file");
    assert_eq!(CliError::usage("a", "b").reason(), "usage");
    assert_eq!(CliError::other("a").reason(), "failed");
}

#[test]
fn a_backup_that_is_not_there_is_a_missing_file() {
    let error = CliError::from(quorate_archive::Archive::open("/nonexistent".as_ref()).unwrap_err());
    assert_eq!((error.exit().0.code(), error.reason()), (1, "file"));
}

#[test]
fn who_lacks_a_certificate_is_told_where_it_is() {
    for (reason, help) in [
        ("operator_only", "operator/operator.crt"),
        ("unauthenticated", "quorate login"),
        ("not_permitted", "quorate access grant"),
    ] {
        assert!(client_advice(&ClientError::denied(reason, "why")).1.contains(help), "{reason}");
    }
}

#[test]
fn no_role_is_suggested_for_a_key_that_may_not_sign() {
    let reason = "not_permitted".to_owned();
    let error = ClientError::Denied { reason, field: "signature".into(), message: String::new() };
    assert_eq!(client_advice(&error), (Exit::Error, String::new()));
}

#[test]
fn a_certificate_out_of_its_time_leads_to_the_clock() {
    for fault in [ConnectionFault::CertificateNotValidYet, ConnectionFault::CertificateExpired] {
        let error = ClientError::Unavailable {
            outcome: Outcome::NotDone,
            attempts: 1,
            last: String::new(),
            fault: Some(fault),
        };
        assert!(client_advice(&error).1.contains("the clock of this machine"));
    }
}

#[test]
fn an_unknown_outcome_says_how_to_ask_again_safely() {
    assert!(client_advice(&unavailable(Outcome::Unknown)).1.contains("--idempotency-key"));
}

#[test]
fn nobody_is_told_to_repeat_what_was_not_believed() {
    let error = untrusted(Distrust::NotAsked { what: "another key" });
    assert!(client_advice(&error).1.starts_with("do not repeat it"));
}
