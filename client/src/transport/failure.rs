//! What a failed attempt means for the next one: follow the leader, try again, or give up.

use std::error::Error as _;
use std::sync::Arc;
use std::{io, iter};

use quorate_core::position::{LogIndex, NodeId, Revision, TreeSize};
use quorate_proto::convert::detail;
use quorate_proto::v1::ErrorDetail;
use rustls::CertificateError;
use tonic::{Code, ConnectError, Status, TimeoutExpired};

use crate::error::{ConnectionFault, Error, FailedPrecondition, Outcome, Rejection};

// Reasons that replicas name in the details of a status.
const NOT_LEADER: &str = "not_leader";
const NOT_CERTIFIED: &str = "not_certified";
const FROZEN: &str = "ledger_frozen";
/// A message would be larger than a limit allows, so no other attempt gets further.
const TOO_LARGE: [&str; 3] = ["answer_too_large", "request_too_large", MESSAGE_TOO_LARGE];
/// The same, found by tonic on either side: it names no reason, and does not say whether the request or its answer.
const MESSAGE_TOO_LARGE: &str = "message_too_large";
const MESSAGE_TOO_LARGE_TEXT: &str = "message length too large";

/// Why an attempt failed. Callers never see this: they get the [`Error`] that it leads to.
#[derive(Debug, Clone)]
pub(crate) enum Failure {
    /// Another node leads; which one, if the replica knows.
    NotLeader { leader: Option<NodeId>, message: String },
    /// No answer from here. Another replica may serve the call, or this one later.
    TryAgain { message: String, no_effect: bool, fault: Option<ConnectionFault> },
    /// The replica is overloaded and did nothing.
    Busy { message: String },
    /// Too few replicas cosigned in time. Worth reporting, whatever other attempts fail with: it names who is missing.
    /// `next` is the next size that is certified, if the replica names one.
    Uncertified { message: String, no_effect: bool, next: Option<TreeSize> },
    /// This replica cannot serve the call. The call fails once every replica has failed like this.
    Broken(Error),
    /// No other attempt will change this.
    Final(Error),
}

impl Failure {
    /// There was no answer, for a cause other than the connection.
    pub(crate) const fn try_again(message: String, no_effect: bool) -> Self {
        Self::TryAgain { message, no_effect, fault: None }
    }

    /// The error if there is no other attempt. `unanswered` is the outcome of a request that may have been executed:
    /// [`Outcome::Unknown`], but for a read, which changes nothing.
    pub(crate) fn into_error(self, attempts: u32, unanswered: Outcome) -> Error {
        let (last, no_effect, fault) = match self {
            Self::Final(error) | Self::Broken(error) => return error,
            Self::NotLeader { message, .. } | Self::Busy { message } => (message, true, None),
            Self::TryAgain { message, no_effect, fault } => (message, no_effect, fault),
            Self::Uncertified { message, no_effect, .. } => (message, no_effect, None),
        };
        let outcome = if no_effect { Outcome::NotDone } else { unanswered };
        Error::Unavailable { outcome, attempts, last, fault }
    }
}

/// Reads the status that a replica answered with.
pub(super) fn failure(endpoint: &Arc<str>, status: &Status) -> Failure {
    let mut detail = detail(status).unwrap_or_default();
    if detail.reason.is_empty() && status.message().contains(MESSAGE_TOO_LARGE_TEXT) {
        MESSAGE_TOO_LARGE.clone_into(&mut detail.reason);
    }
    let message = || format!("{endpoint}: {}", status.message());
    let try_again =
        |no_effect| Failure::TryAgain { message: message(), no_effect, fault: connection_fault(status) };
    match status.code() {
        Code::FailedPrecondition if detail.reason == NOT_LEADER => Failure::NotLeader {
            leader: Some(detail.leader).filter(|id| *id != 0).map(NodeId::new),
            message: message(),
        },
        _ if TOO_LARGE.contains(&detail.reason.as_str()) => {
            Failure::Final(Error::Rejected(Box::new(rejection(status.message().to_owned(), detail))))
        }
        // Its queue is full: it did not accept the request.
        Code::ResourceExhausted if detail.no_effect => Failure::Busy { message: message() },
        _ if detail.reason == NOT_CERTIFIED => {
            let next = detail.index.and_then(|index| LogIndex::new(index).size_through());
            Failure::Uncertified { message: message(), no_effect: detail.no_effect, next }
        }
        // Without a connection, no request was sent.
        Code::Unavailable => try_again(detail.no_effect || was_never_sent(status)),
        // Without the replica's word that it did nothing, somebody on the way ran out of something, perhaps of room for the
        // answer.
        Code::ResourceExhausted
        | Code::DeadlineExceeded
        | Code::Cancelled
        | Code::Aborted
        | Code::Unknown => try_again(detail.no_effect),
        // Not an answer, but tonic's name for most ends of a connection, even the orderly one of a replica that stops.
        Code::Internal if status.source().is_some() => try_again(false),
        Code::Internal | Code::DataLoss => Failure::Broken(refusal(endpoint, status, detail)),
        _ => Failure::Final(refusal(endpoint, status, detail)),
    }
}

/// An answer that no other attempt will change.
fn refusal(endpoint: &Arc<str>, status: &Status, detail: ErrorDetail) -> Error {
    let message = status.message().to_owned();
    match status.code() {
        Code::FailedPrecondition if detail.reason == FROZEN => Error::Frozen { message },
        Code::FailedPrecondition | Code::AlreadyExists => {
            Error::Rejected(Box::new(rejection(message, detail)))
        }
        Code::InvalidArgument => Error::InvalidArgument { field: detail.field, message },
        Code::NotFound => Error::NotFound { reason: or(detail.reason, "not_found"), message },
        Code::OutOfRange => Error::NotFound { reason: or(detail.reason, "out_of_range"), message },
        Code::PermissionDenied | Code::Unauthenticated => {
            // A proxy names no reason.
            Error::Denied { reason: or(detail.reason, "denied"), field: detail.field, message }
        }
        code => Error::Server { endpoint: Arc::clone(endpoint), code: format!("{code:?}"), message },
    }
}

fn rejection(message: String, detail: ErrorDetail) -> Rejection {
    let precondition = detail.precondition.map(|number| FailedPrecondition {
        number,
        revision: Some(detail.revision).filter(|revision| *revision != 0).map(Revision::new),
        index: detail.index.map(LogIndex::new),
        exists: detail.exists,
    });
    Rejection { reason: or(detail.reason, "rejected"), message, field: detail.field, precondition }
}

fn or(text: String, otherwise: &str) -> String {
    if text.is_empty() { otherwise.to_owned() } else { text }
}

/// Whether the request cannot have left this machine, for want of a connection.
pub(super) fn was_never_sent(status: &Status) -> bool {
    causes(status).any(|cause| cause.is::<ConnectError>())
}

fn causes(status: &Status) -> impl Iterator<Item = &(dyn std::error::Error + 'static)> {
    iter::successors(status.source(), |&cause| cause.source())
}

/// Only a status that was made on this machine has causes, so no replica can claim a fault.
fn connection_fault(status: &Status) -> Option<ConnectionFault> {
    let of_stream =
        causes(status).filter_map(|cause| cause.downcast_ref::<io::Error>()).find_map(stream_fault);
    // The code of a connection that ends depends on how far the request had come.
    let has_ended = matches!(status.code(), Code::Unknown | Code::Cancelled)
        && status.source().is_some()
        && !causes(status).any(|cause| cause.is::<TimeoutExpired>());
    of_stream.or(has_ended.then_some(ConnectionFault::Ended))
}

/// The fault behind an error of a byte stream or of its TLS handshake.
pub(super) fn stream_fault(error: &io::Error) -> Option<ConnectionFault> {
    if matches!(error.kind(), io::ErrorKind::ConnectionReset | io::ErrorKind::BrokenPipe) {
        return Some(ConnectionFault::Ended);
    }
    match error.get_ref()?.downcast_ref::<rustls::Error>()? {
        rustls::Error::AlertReceived(_) => Some(ConnectionFault::Ended),
        rustls::Error::InvalidCertificate(problem) => match problem {
            CertificateError::UnknownIssuer | CertificateError::BadSignature => {
                Some(ConnectionFault::OtherAuthority)
            }
            CertificateError::NotValidYet | CertificateError::NotValidYetContext { .. } => {
                Some(ConnectionFault::CertificateNotValidYet)
            }
            CertificateError::Expired | CertificateError::ExpiredContext { .. } => {
                Some(ConnectionFault::CertificateExpired)
            }
            _ => None,
        },
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use quorate_proto::convert;
    use quorate_proto::v1::{StatusRequest, ledger_client::LedgerClient};
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::{TcpListener, TcpStream};
    use tonic::transport::Channel;

    use super::*;

    fn read(code: Code, reason: &str, no_effect: bool) -> Failure {
        let detail = ErrorDetail { reason: reason.to_owned(), no_effect, ..ErrorDetail::default() };
        failure(&"https://a:1".into(), &convert::status(code, "why", &detail))
    }

    #[test]
    fn a_refusal_names_the_leader() {
        let detail = ErrorDetail { reason: NOT_LEADER.to_owned(), leader: 3, ..ErrorDetail::default() };
        let status = convert::status(Code::FailedPrecondition, "ask node 3", &detail);
        let failure = failure(&"https://a:1".into(), &status);
        assert!(matches!(failure, Failure::NotLeader { leader: Some(id), .. } if id == NodeId::new(3)));
    }

    #[test]
    fn only_a_replica_that_says_so_did_nothing() {
        assert!(matches!(read(Code::ResourceExhausted, "queue_full", true), Failure::Busy { .. }));
        let of_a_proxy = failure(&"https://a:1".into(), &Status::resource_exhausted("too many requests"));
        assert!(matches!(of_a_proxy, Failure::TryAgain { no_effect: false, .. }), "{of_a_proxy:?}");
    }

    /// Answers the first call as a server does that has just begun to stop.
    async fn go_away(listener: TcpListener) -> TcpStream {
        const HEADERS: u8 = 1;
        const SETTINGS: [u8; 9] = [0, 0, 0, 4, 0, 0, 0, 0, 0];
        const GOAWAY: [u8; 17] = [0, 0, 8, 7, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0];
        let (mut socket, mut frame) = (listener.accept().await.unwrap().0, [0; 9]);
        socket.read_exact(&mut [0; b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".len()]).await.unwrap();
        while frame[3] != HEADERS {
            socket.read_exact(&mut frame).await.unwrap();
            socket.read_exact(&mut vec![0; u16::from_be_bytes([frame[1], frame[2]]).into()]).await.unwrap();
        }
        socket.write_all(&[&SETTINGS[..], &GOAWAY].concat()).await.unwrap();
        socket
    }

    #[tokio::test]
    async fn a_replica_that_stops_is_not_broken() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = format!("http://{}", listener.local_addr().unwrap());
        let mut client = LedgerClient::new(Channel::from_shared(address).unwrap().connect_lazy());
        let (ended, _open) = tokio::join!(client.status(StatusRequest::default()), go_away(listener));
        let ended = ended.unwrap_err();
        assert_eq!(ended.code(), Code::Internal);
        let ended = failure(&"https://a:1".into(), &ended);
        assert!(matches!(ended, Failure::TryAgain { no_effect: false, .. }), "{ended:?}");
        assert!(matches!(read(Code::Internal, "store_fault", false), Failure::Broken(_)));
    }

    #[test]
    fn a_connection_fault_comes_from_the_type_of_the_cause_and_not_from_its_words() {
        let fault =
            |status: Status| match failure(&"https://a:1".into(), &status).into_error(1, Outcome::NotDone) {
                Error::Unavailable { fault, .. } => fault,
                error => panic!("{error}"),
            };
        let connecting =
            |error: io::Error| fault(Status::from_error(Box::new(ConnectError(Box::new(error)))));
        for (problem, expected) in [
            (CertificateError::UnknownIssuer, ConnectionFault::OtherAuthority),
            (CertificateError::NotValidYet, ConnectionFault::CertificateNotValidYet),
            (CertificateError::Expired, ConnectionFault::CertificateExpired),
        ] {
            let refused =
                io::Error::new(io::ErrorKind::InvalidData, rustls::Error::InvalidCertificate(problem));
            assert_eq!(connecting(refused), Some(expected));
        }
        assert_eq!(connecting(io::ErrorKind::ConnectionRefused.into()), None);
        assert_eq!(fault(Status::from_error("the connection is gone".into())), Some(ConnectionFault::Ended));
        assert_eq!(fault(Status::unknown("transport error: certificate expired")), None);
    }

    #[test]
    fn who_is_denied_learns_the_reason_in_a_word() {
        for (code, reason, told) in [
            (Code::Unauthenticated, "unauthenticated", "unauthenticated"),
            (Code::PermissionDenied, "not_permitted", "not_permitted"),
            (Code::PermissionDenied, "", "denied"),
        ] {
            let Failure::Final(error) = read(code, reason, true) else { panic!("{reason} is not final") };
            assert_eq!(
                (error.denial(), error.to_string()),
                (Some(told), format!("not allowed: {told}: why"))
            );
        }
    }

    #[test]
    fn what_is_too_large_is_not_asked_for_again() {
        let local = "Error, decoded message length too large: found 9 bytes, the limit is: 8 bytes";
        for (failure, reason) in [
            (read(Code::ResourceExhausted, "answer_too_large", true), "answer_too_large"),
            (read(Code::InvalidArgument, "request_too_large", true), "request_too_large"),
            (failure(&"https://a:1".into(), &Status::out_of_range(local)), "message_too_large"),
        ] {
            let Failure::Final(Error::Rejected(why)) = failure else { panic!("{reason}: {failure:?}") };
            assert_eq!(why.reason, reason);
        }
    }
}
