//! Who may make which call: `access.txt` says it, and every call is made as everybody.

use std::{collections::BTreeMap, net::SocketAddr, sync::Arc, time::Duration};

use futures::{StreamExt, stream};
use prost::Message;
use quorate_core::system::access::{ANONYMOUS, Grant, Role};
use quorate_proto::{
    codec::SizedCodec,
    convert::detail,
    v1::{self, ledger_client::LedgerClient},
};
use rustls::{
    pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject as _},
    sign::{CertifiedKey, SingleCertAndKey},
};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
};
use tonic::{Code, Status, transport::Channel};

use super::{
    closed::{Closed, granting},
    world::{SECOND, World, proven, put},
};
use crate::{
    api::auth::needs::{TABLE, is_for_everybody},
    consensus::ReadError,
    http,
    tls::{
        self, Authority, Security, listen,
        tests::{authority, client_config, now},
    },
};

const PATIENCE: Duration = Duration::from_secs(10);

/// The file's columns, and its rows by what they are about.
fn expected() -> (Vec<&'static str>, BTreeMap<&'static str, Vec<&'static str>>) {
    let lines = include_str!("access.txt").lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
    let mut rows = lines.map(|line| line.split_whitespace().collect::<Vec<_>>());
    let columns = rows.next().unwrap().split_off(1);
    (columns, rows.map(|mut row| (row.remove(0), row)).collect())
}

/// Every call of the package `quorate.v1`: its name, its path, and whether its request names a ledger.
fn calls() -> Vec<(String, String, bool)> {
    let files = prost_types::FileDescriptorSet::decode(quorate_proto::DESCRIPTORS).unwrap().file;
    let files: Vec<_> = files.into_iter().filter(|file| file.package() == "quorate.v1").collect();
    let names_ledger = |message: &str| {
        let types = files.iter().flat_map(|file| &file.message_type);
        let own = types.into_iter().find(|one| format!(".quorate.v1.{}", one.name()) == message).unwrap();
        let ledger = own.field.iter().find(|field| field.name() == "ledger");
        ledger.is_some_and(|field| {
            assert_eq!(field.number(), 1, "{message}");
            true
        })
    };
    let services = files.iter().flat_map(|file| &file.service);
    let calls = services.flat_map(|service| {
        service.method.iter().map(|call| {
            let path = format!("/quorate.v1.{}/{}", service.name(), call.name());
            (call.name().to_owned(), path, names_ledger(call.input_type()))
        })
    });
    calls.collect()
}

#[test]
fn every_call_and_every_path_is_in_the_table_and_in_the_file() {
    let (columns, rows) = expected();
    assert!(rows.values().all(|row| row.len() == columns.len()), "a row of another length");
    let in_table: Vec<&str> = TABLE.iter().map(|(name, _)| *name).collect();
    for (name, ..) in calls() {
        assert!(in_table.contains(&name.as_str()), "api/auth/needs.rs does not say who may call {name}");
    }
    assert!(calls().len() > 20);
    for name in &in_table {
        assert!(rows.contains_key(name), "{name} is missing in access.txt");
    }
    assert_eq!(
        rows.len(),
        in_table.len(),
        "a row of access.txt is about nothing, or a name is twice in the table"
    );
}

/// What all requests begin with that name a ledger.
#[derive(Clone, PartialEq, Message)]
struct Named {
    #[prost(string, tag = "1")]
    ledger: String,
}

/// Makes a call; the error is any refusal.
async fn call(channel: &Channel, path: &str, ledger: &str) -> Result<(), Status> {
    let mut grpc = tonic::client::Grpc::new(channel.clone());
    grpc.ready().await.unwrap();
    let messages = stream::iter([Named { ledger: ledger.to_owned() }]);
    let codec = SizedCodec::<Named, ()>::default();
    let answer = grpc.streaming(tonic::Request::new(messages), path.parse().unwrap(), codec).await?;
    answer.into_inner().message().await.map(drop)
}

fn reason(refusal: &Status) -> String {
    detail(refusal).unwrap_or_else(|| panic!("without a reason: {refusal:?}")).reason
}

/// Whether an answer is no refusal for want of permission: the requests are mostly invalid.
fn was_permitted(answer: Result<(), Status>) -> bool {
    !answer.is_err_and(|refusal| {
        matches!(refusal.code(), Code::PermissionDenied | Code::Unauthenticated)
            && ["unauthenticated", "not_permitted", "operator_only"].contains(&reason(&refusal).as_str())
    })
}

/// Serves the HTTP port, and gives its address.
async fn http_port(closed: &Closed) -> SocketAddr {
    let listener = listen("http", "127.0.0.1:0", Security::Plaintext, tls::Limits::default()).await.unwrap();
    let (address, api) = (listener.local_addr(), Arc::new(closed.world.api.clone()));
    let ports = http::serve(listener.incoming(), api, http::Deadlines::default(), std::future::pending());
    tokio::spawn(ports);
    address
}

/// Whether a path is not refused with 403.
async fn may_get(address: SocketAddr, path: &str) -> bool {
    let path = path.replace("<ledger>", "default").replace("<L>", "0").replace("<N>", "000.p/1");
    let mut stream = TcpStream::connect(address).await.unwrap();
    let request = format!("GET {path} HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n");
    stream.write_all(request.as_bytes()).await.unwrap();
    let mut answer = Vec::new();
    stream.read_to_end(&mut answer).await.unwrap();
    let answer = String::from_utf8_lossy(&answer);
    assert!(answer.starts_with("HTTP/1.1 200") || answer.starts_with("HTTP/1.1 403"), "{path}: {answer}");
    answer.starts_with("HTTP/1.1 200")
}

#[tokio::test]
async fn everybody_may_make_the_calls_that_the_file_says_and_no_others() {
    let closed = Closed::new().await;
    let http = http_port(&closed).await;
    let mut wrong = Vec::new();
    for (column, who) in expected().0.into_iter().enumerate() {
        let own = match (who, Role::named(who)) {
            ("certificate", _) => Some(closed.operator()),
            ("node", _) => Some(closed.node()),
            ("nobody", _) => None,
            ("public", _) => {
                closed.grant(ANONYMOUS, [Grant::new(Role::Verifier, "default")]).await;
                None
            }
            (_, Some(role)) => {
                let ledger = if role.is_of_cluster() { "" } else { "default" };
                Some(closed.principal(&format!("a-{who}"), [Grant::new(role, ledger)]).await.issued)
            }
            (other, None) => panic!("there is no role {other}"),
        };
        let channel = closed.channel(own.as_ref());
        let mut check = |what: &str, is_permitted: bool| {
            let said = expected().1[what][column] == "yes";
            if said != is_permitted {
                wrong.push(format!("{what} as {who}: {is_permitted}"));
            }
        };
        for (name, path, names_ledger) in calls() {
            let ledger = if names_ledger { "default" } else { "" };
            check(&name, was_permitted(call(&channel, &path, ledger).await));
        }
        for (path, _) in TABLE.iter().filter(|(name, _)| name.starts_with('/')) {
            // The command line serves that port, and client/web/tests calls it.
            let is_console = path.starts_with("/console/");
            check(path, if is_console { is_for_everybody(path) } else { may_get(http, path).await });
        }
    }
    assert_eq!(wrong, Vec::<String>::new(), "access.txt says otherwise");
}

fn get(ledger: &str, key: &str) -> v1::GetRequest {
    v1::GetRequest { ledger: ledger.to_owned(), key: key.to_owned().into(), options: proven(None) }
}

#[tokio::test]
async fn a_role_holds_on_its_ledgers_and_keys_alone() {
    let world = World::new().await;
    world.create("other").await.unwrap();
    let closed = Closed::from(world).await;
    let reader = closed.principal("reader", [Grant::new(Role::Reader, "default")]).await;
    let mut reader = closed.client(&reader);
    assert!(reader.get(get("default", "a")).await.is_ok());
    assert_eq!(reason(&reader.get(get("other", "a")).await.unwrap_err()), "not_permitted");
    let ledgers = reader.list_ledgers(v1::ListLedgersRequest {}).await.unwrap().into_inner().ledgers;
    assert!(ledgers.iter().all(|ledger| ledger.name != "other"), "{ledgers:?}");
    let status = reader.status(v1::StatusRequest {}).await.unwrap().into_inner();
    assert!(status.ledgers.iter().all(|ledger| ledger.name != "other"), "{:?}", status.ledgers);

    let below = Grant { key_prefix: "in/".into(), ..Grant::new(Role::Writer, "default") };
    let mut writer = closed.client(&closed.principal("writer", [below]).await);
    let request = |key: &str| closed.world.request(vec![put("in/a", "1"), put(key, "1")]);
    assert!(writer.commit(request("in/b")).await.is_ok());
    assert_eq!(reason(&writer.commit(request("out/b")).await.unwrap_err()), "not_permitted");
    // Whether a condition holds would tell whether somebody else's key exists.
    let condition = v1::Precondition {
        key: "out/b".into(),
        condition: Some(v1::precondition::Condition::MustNotExist(true)),
    };
    let asking = v1::CommitRequest { preconditions: vec![condition], ..request("in/c") };
    assert_eq!(reason(&writer.commit(asking).await.unwrap_err()), "not_permitted");
    let elsewhere = v1::CommitRequest { ledger: "other".to_owned(), ..request("in/d") };
    assert_eq!(reason(&writer.commit(elsewhere).await.unwrap_err()), "not_permitted");
}

#[tokio::test]
async fn writers_read_their_own_transactions_and_nobody_those_of_the_time_before_the_keys() {
    let world = World::new().await;
    let unsigned = world.write(vec![put("old", "secret")]).await;
    let closed = Closed::from(world).await;
    let [one, two] = ["one", "two"].map(|name| async {
        closed.client(&closed.principal(name, [Grant::new(Role::Writer, "default")]).await)
    });
    let (mut one, mut two) = (one.await, two.await);
    let answer = one.commit(closed.world.request(vec![put("a", "1")])).await.unwrap().into_inner();
    let asked = |index| v1::GetTransactionRequest {
        ledger: "default".to_owned(),
        which: Some(v1::get_transaction_request::Which::Index(index)),
        contents: true,
        ..v1::GetTransactionRequest::default()
    };
    let own = answer.transaction.unwrap().index;
    assert!(one.get_transaction(asked(own)).await.is_ok());
    closed.grant(ANONYMOUS, [Grant::new(Role::Verifier, "default")]).await;
    let mut nobody = LedgerClient::new(closed.channel(None));
    let mut node = LedgerClient::new(closed.channel(Some(&closed.node())));
    for (client, index) in
        [(&mut two, own), (&mut one, unsigned), (&mut nobody, unsigned), (&mut node, unsigned)]
    {
        assert_eq!(reason(&client.get_transaction(asked(index)).await.unwrap_err()), "not_permitted");
    }
}

#[tokio::test]
async fn a_key_that_expired_or_was_revoked_or_is_of_elsewhere_opens_nothing() {
    let closed = Closed::new().await;
    let grants = [Grant::new(Role::Reader, "default")];
    let own = closed.principal("reader", grants).await;
    let mut reader = closed.client(&own);
    let end = closed.world.clock.now().get() + 10 * SECOND;
    closed.register("reader", &own, |record| record.expires_at = end).await;
    assert!(reader.get(get("default", "a")).await.is_ok());
    closed.world.pass(11);
    let refused = reader.get(get("default", "a")).await.unwrap_err();
    assert_eq!((reason(&refused).as_str(), refused.message().contains("expired")), ("unauthenticated", true));
    closed.register("reader", &own, |record| record.revoked = true).await;
    let refused = reader.get(get("default", "a")).await.unwrap_err();
    assert_eq!((reason(&refused).as_str(), refused.message().contains("revoked")), ("unauthenticated", true));

    // A key that nobody registered, and an operator of another cluster of the same authority.
    let unknown = Authority::self_signed_client().unwrap().issued;
    let other_cluster = quorate_core::name::ClusterId::new([9; 16]);
    let neighbour = closed.authority.issue_operator(other_cluster, now()).unwrap();
    for own in [unknown, neighbour] {
        let refused = call(&closed.channel(Some(&own)), "/quorate.v1.Ledger/Get", "default").await;
        assert_eq!(reason(&refused.unwrap_err()), "unauthenticated");
    }
}

#[tokio::test]
async fn a_forged_or_malformed_certificate_ends_the_connection() {
    let closed = Closed::new().await;
    let forged = authority().issue_operator(super::world::CLUSTER, now()).unwrap();
    let mut malformed = (*client_config(&closed.authority, None)).clone();
    let key = PrivateKeyDer::from_pem_slice(forged.key.as_bytes()).unwrap();
    let key = rustls::crypto::ring::sign::any_supported_type(&key).unwrap();
    let certificate = CertifiedKey::new(vec![CertificateDer::from(&b"no certificate"[..])], key);
    malformed.client_auth_cert_resolver = Arc::new(SingleCertAndKey::from(certificate));
    for channel in [closed.channel(Some(&forged)), closed.channel_by(Arc::new(malformed))] {
        let mut client = LedgerClient::new(channel);
        let refused = client.status(v1::StatusRequest {}).await.unwrap_err();
        assert!(detail(&refused).is_none(), "the node answered: {refused:?}");
    }
}

#[tokio::test]
async fn a_revocation_ends_streams() {
    let closed = Closed::new().await;
    let own = closed.principal("notary", [Grant::new(Role::Notary, "default")]).await;
    let mut client = closed.client(&own);
    let asked = v1::SubscribeRequest { ledger: "default".to_owned(), ..v1::SubscribeRequest::default() };
    let mut feed = client.subscribe(asked).await.unwrap().into_inner();
    let mut commits = client.commit_stream(stream::pending()).await.unwrap().into_inner();
    assert!(feed.message().await.is_ok() && commits.message().await.is_ok());
    closed.register("notary", &own, |record| record.revoked = true).await;
    let ends = async {
        let refused = loop {
            if let Err(refused) = feed.message().await {
                break refused;
            }
        };
        [refused, commits.message().await.unwrap_err()]
    };
    for refused in tokio::time::timeout(PATIENCE, ends).await.unwrap() {
        assert_eq!(reason(&refused), "unauthenticated");
    }
}

#[tokio::test]
async fn each_request_on_a_commit_stream_is_judged() {
    let closed = Closed::new().await;
    let below = Grant { key_prefix: "in/".into(), ..Grant::new(Role::Writer, "default") };
    let mut writer = closed.client(&closed.principal("writer", [below]).await);
    let commits = ["in/a", "out", "in/b"].into_iter().zip(0..).map(|(key, number)| {
        let request = Some(closed.world.request(vec![put(key, "1")]));
        v1::StreamedCommit { number, request, timeout_ms: 0 }
    });
    let message = v1::CommitStreamRequest { commits: commits.collect() };
    let answers = writer.commit_stream(stream::iter([message])).await.unwrap().into_inner();
    let answers: Vec<_> = answers.map(|message| message.unwrap().answers).collect().await;
    let refused = answers.into_iter().flatten().filter_map(|answer| match answer.outcome.unwrap() {
        v1::streamed_answer::Outcome::Refusal(refusal) => {
            Some((answer.number, refusal.detail.unwrap().reason))
        }
        v1::streamed_answer::Outcome::Response(_) => None,
    });
    assert_eq!(refused.collect::<Vec<_>>(), [(1, "not_permitted".to_owned())]);
}

#[tokio::test]
async fn a_node_that_hears_no_leader_for_a_minute_serves_only_what_is_public() {
    let closed = Closed::new().await;
    let own = closed.principal("auditor", [Grant::new(Role::Auditor, "default")]).await;
    closed.grant(ANONYMOUS, [Grant::new(Role::Verifier, "default")]).await;
    let channel = closed.channel(Some(&own.issued));
    let [list, checkpoint] =
        ["ListTransactions", "GetCheckpoint"].map(|name| format!("/quorate.v1.Ledger/{name}"));
    for silence in [59, 61] {
        *closed.world.fake.silence.lock().unwrap() = Duration::from_secs(silence);
        let refused = call(&channel, &list, "default").await.err().map(|refusal| reason(&refusal));
        // Clients take that as a reason to ask another node, and not as a denial.
        assert_eq!(refused.as_deref(), (silence > 60).then_some("no_leader"), "after {silence} s");
        assert!(was_permitted(call(&channel, &checkpoint, "default").await), "after {silence} s");
    }
}

#[tokio::test]
async fn a_node_that_starts_without_a_leader_accepts_no_key_until_it_has_caught_up() {
    let closed = Closed::new().await;
    let own = closed.principal("auditor", [Grant::new(Role::Auditor, "default")]).await;
    let channel = closed.channel(Some(&own.issued));
    let refusal = async || {
        call(&channel, "/quorate.v1.Ledger/ListTransactions", "default")
            .await
            .err()
            .map(|refusal| reason(&refusal))
    };
    *closed.world.fake.read_error.lock().unwrap() = Some(ReadError::Stopped);
    assert_eq!(refusal().await.as_deref(), Some("no_leader"));
    // The role was revoked while the node was down.
    closed.world.fake.missed.lock().unwrap().push(granting(&closed.world, "auditor", []));
    *closed.world.fake.read_error.lock().unwrap() = None;
    assert_eq!(refusal().await.as_deref(), Some("not_permitted"));
}

#[tokio::test]
async fn the_public_reads_the_record_of_a_public_ledger_and_no_other_document() {
    let closed = Closed::new().await;
    let mut client = LedgerClient::new(closed.channel(None));
    let mut may_get = async |key: &'static str, at| {
        let options = Some(v1::ReadOptions { at, ..v1::ReadOptions::default() });
        let request = v1::GetRequest { ledger: "_system".into(), key: key.into(), options };
        was_permitted(client.get(request).await.map(drop))
    };
    assert!(!may_get("ledgers/default", None).await);
    closed.grant(ANONYMOUS, [Grant::new(Role::Verifier, "de*")]).await;
    assert!(may_get("ledgers/default", None).await);
    // A proof of absence would name the neighbouring keys.
    for (key, at) in [
        ("ledgers/default", Some(0)),
        ("ledgers/def", None),
        ("providers", None),
        ("principals/anonymous", None),
    ] {
        assert!(!may_get(key, at).await, "{key}");
    }
}
