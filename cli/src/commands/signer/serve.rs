//! An ssh-agent with one key, which is in a token.
//!
//! One thread talks to the token. After a failure it opens the token anew, so one that was away works again by itself. A PIN
//! that is refused ends the process: more tries would lock the token.

use std::os::unix::fs::FileTypeExt as _;
use std::path::Path;
use std::{fs, io};

use quorate_node::agent::protocol::{self, Answer, Request};
use rustix::{fs::Mode, process::umask};
use tokio::net::{UnixListener, UnixStream};
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinSet;

use super::token::{Token, TokenArgs, TokenError, TokenKey};
use crate::error::{CliError, Exit};
use crate::output::Output;
use crate::process::StopSignal;

/// Connections at a time; further ones wait. A node needs one.
const CONNECTIONS: usize = 64;

/// A request, and where its answer goes.
type Question = (Vec<u8>, oneshot::Sender<Answer>);

pub(super) async fn serve(socket: &Path, token: &TokenArgs, output: Output) -> Result<Exit, CliError> {
    let key = Token::open(token)?.key()?;
    let mut stop = StopSignal::listen()?;
    let failed = |error| CliError::other(format!("cannot listen on {}: {error}", socket.display()));
    let listener = bind(socket).await.map_err(failed)?;
    output.hint(&format!("signing at {} with {}", socket.display(), key.public));
    let ((ask, questions), token) = (mpsc::channel(1), token.clone());
    let mut answering = tokio::task::spawn_blocking(move || answer_all(key, &token, questions, &output));
    let mut connections = JoinSet::new();
    loop {
        tokio::select! {
            accepted = listener.accept(), if connections.len() < CONNECTIONS => {
                connections.spawn(converse(accepted.map_err(failed)?.0, ask.clone()));
            }
            Some(_) = connections.join_next() => {}
            ended = &mut answering => break ended.map_err(CliError::other)??,
            _ = stop.received() => break,
        }
    }
    // One that stays is replaced at the next start.
    fs::remove_file(socket).ok();
    Ok(Exit::Done)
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
    token: &TokenArgs,
    mut questions: mpsc::Receiver<Question>,
    output: &Output,
) -> Result<(), TokenError> {
    let (mut open, mut problem) = (Some(key), None);
    while let Some((message, answered)) = questions.blocking_recv() {
        let key = open.take().map_or_else(|| Token::open(token)?.key(), Ok);
        let answer = match key.and_then(|key| Ok((answer(&key, &message)?, key))) {
            Ok((answer, key)) => {
                if problem.take().is_some() {
                    output.hint("the token works again");
                }
                open = Some(key);
                answer
            }
            Err(error @ TokenError::Pin(_)) => return Err(error),
            Err(error) => {
                let words = error.to_string();
                if problem.as_ref() != Some(&words) {
                    output.warn(problem.insert(words));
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
