//! An ssh-agent with one key, which is in a token.
//!
//! One thread talks to the token. After a failure it opens the token anew, so one that was away works again by itself. A PIN
//! that is refused stops the agent: more tries would lock the token.

use std::os::unix::fs::FileTypeExt as _;
use std::path::{Path, PathBuf};
use std::pin::pin;
use std::{fs, io};

use quorate_net::agent::PublicKey;
use quorate_net::agent::protocol::{self, Answer, Request};
use rustix::{fs::Mode, process::umask};
use tokio::net::{UnixListener, UnixStream};
use tokio::sync::{mpsc, oneshot};
use tokio::task::{JoinError, JoinSet};

use crate::token::{Token, TokenConfig, TokenError, TokenKey};

/// Connections at a time; further ones wait. A node needs one.
const CONNECTIONS: usize = 64;

/// A request, and where its answer goes.
type Question = (Vec<u8>, oneshot::Sender<Answer>);

/// A change in the state of the agent.
#[derive(Debug)]
pub enum Event<'a> {
    /// The socket accepts connections.
    Listening(PublicKey),
    /// The token has begun to fail, or fails for a new reason.
    TokenFailed(&'a TokenError),
    /// The token works again.
    TokenRecovered,
}

/// Why the agent stopped.
#[derive(Debug, thiserror::Error)]
pub enum ServeError {
    #[error("cannot listen on {}: {source}", socket.display())]
    Listen { socket: PathBuf, source: io::Error },
    #[error(transparent)]
    Token(#[from] TokenError),
    #[error(transparent)]
    Panicked(#[from] JoinError),
}

/// Signs with `key` for every client of `socket` until `stop` completes. `token` says how to open the key again after a failure.
///
/// The socket has mode 0660. The umask of the whole process is changed while it is created.
pub async fn serve(
    socket: &Path,
    key: TokenKey,
    token: TokenConfig,
    stop: impl Future,
    report: impl Fn(Event<'_>) + Send + 'static,
) -> Result<(), ServeError> {
    let failed = |source| ServeError::Listen { socket: socket.to_owned(), source };
    let listener = bind(socket).await.map_err(failed)?;
    report(Event::Listening(key.public));
    let (ask, questions) = mpsc::channel(1);
    let mut answering = tokio::task::spawn_blocking(move || answer_all(key, &token, questions, report));
    let mut connections = JoinSet::new();
    let mut stop = pin!(stop);
    loop {
        tokio::select! {
            accepted = listener.accept(), if connections.len() < CONNECTIONS => {
                connections.spawn(converse(accepted.map_err(failed)?.0, ask.clone()));
            }
            Some(_) = connections.join_next() => {}
            ended = &mut answering => break ended??,
            _ = &mut stop => break,
        }
    }
    // One that stays is replaced at the next start.
    fs::remove_file(socket).ok();
    Ok(())
}

/// Makes a socket that others could at no time use. Replaces nothing but a socket on which nobody listens.
async fn bind(socket: &Path) -> io::Result<UnixListener> {
    if let Ok(there) = fs::symlink_metadata(socket) {
        let is_left_over = there.file_type().is_socket()
            && UnixStream::connect(socket)
                .await
                .is_err_and(|error| error.kind() == io::ErrorKind::ConnectionRefused);
        if !is_left_over {
            return Err(io::Error::other("a file is there, or another signer; choose another --socket"));
        }
        fs::remove_file(socket)?;
    }
    let before = umask(Mode::from_raw_mode(0o117));
    let listener = UnixListener::bind(socket);
    umask(before);
    listener
}

/// Serves a connection until anything is wrong with it.
async fn converse(mut stream: UnixStream, ask: mpsc::Sender<Question>) -> Option<()> {
    loop {
        let (answered, answer) = oneshot::channel();
        ask.send((protocol::receive(&mut stream).await.ok()?, answered)).await.ok()?;
        protocol::send(&mut stream, &answer.await.ok()?.encode()).await.ok()?;
    }
}

fn answer_all(
    key: TokenKey,
    token: &TokenConfig,
    mut questions: mpsc::Receiver<Question>,
    report: impl Fn(Event<'_>),
) -> Result<(), TokenError> {
    let (mut open, mut problem) = (Some(key), None);
    while let Some((message, answered)) = questions.blocking_recv() {
        let key = open.take().map_or_else(|| Token::open(token)?.key(), Ok);
        let answer = match key.and_then(|key| Ok((answer(&key, &message)?, key))) {
            Ok((answer, key)) => {
                if problem.take().is_some() {
                    report(Event::TokenRecovered);
                }
                open = Some(key);
                answer
            }
            Err(error @ TokenError::Pin(_)) => return Err(error),
            Err(error) => {
                let words = error.to_string();
                if problem.as_ref() != Some(&words) {
                    report(Event::TokenFailed(&error));
                    problem = Some(words);
                }
                Answer::Failure
            }
        };
        // Who asked may be gone.
        answered.send(answer).ok();
    }
    Ok(())
}

fn answer(key: &TokenKey, message: &[u8]) -> Result<Answer, TokenError> {
    match Request::decode(message) {
        Some(Request::List) => key.check().map(|()| Answer::Keys(vec![key.public.0])),
        Some(Request::Sign { key: wanted, data }) if wanted == key.public.0 => {
            key.sign(data).map(Answer::Signature)
        }
        _ => Ok(Answer::Failure),
    }
}
