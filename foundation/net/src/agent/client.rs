//! Asks an agent for signatures.

use std::{
    io,
    path::{Path, PathBuf},
    time::Duration,
};

use tokio::net::UnixStream;

use super::protocol::{self, Answer, PublicKey, Request};

/// How long an answer may take.
const PATIENCE: Duration = Duration::from_secs(2);

/// A key that an agent holds. Connects when it is used, and again after a failure.
#[derive(Debug)]
pub struct AgentKey {
    socket: PathBuf,
    key: PublicKey,
    /// Only one on which every question was answered: a late answer must not be taken for that to the next question.
    idle: Option<UnixStream>,
}

/// Why there is no signature.
#[derive(Debug, thiserror::Error)]
#[error("the signer at {} {problem}", .socket.display())]
pub struct AgentError {
    socket: PathBuf,
    pub problem: AgentProblem,
}

/// What an agent did.
#[derive(Debug, thiserror::Error)]
pub enum AgentProblem {
    #[error("cannot be reached: {0}; start it, and let this user use its socket")]
    Away(io::Error),
    #[error("gave no answer within {PATIENCE:?}; look at its token, or restart it")]
    Silent,
    #[error("does not speak the ssh-agent protocol; check the path")]
    Malformed,
    #[error("does not have the key {0}; give it this key")]
    NoKey(PublicKey),
    #[error("refused; its log says why")]
    Refused,
    #[error("made a wrong signature, which was not used; its token is faulty, or holds another key")]
    WrongSignature,
}

impl AgentProblem {
    /// Its name in the metrics.
    pub const fn name(&self) -> &'static str {
        match self {
            Self::Away(_) => "away",
            Self::Silent => "timeout",
            Self::NoKey(_) | Self::Refused => "refused",
            Self::Malformed | Self::WrongSignature => "wrong",
        }
    }
}

impl AgentKey {
    /// Signed to see that a key works. No statement of a node begins like this.
    pub const TRIAL: &[u8] = b"quorate-signer-trial/v1\n";

    #[must_use]
    pub fn new(socket: &Path, key: PublicKey) -> Self {
        Self { socket: socket.to_owned(), key, idle: None }
    }

    /// The socket of the agent.
    pub fn socket(&self) -> &Path {
        &self.socket
    }

    /// The public half of the key.
    pub const fn public(&self) -> PublicKey {
        self.key
    }

    /// A verified signature.
    pub async fn sign(&mut self, data: &[u8]) -> Result<[u8; 64], AgentError> {
        let problem = match self.ask(&Request::Sign { key: self.key.0, data }).await? {
            Answer::Signature(signature) if self.key.signed(data, &signature) => return Ok(signature),
            Answer::Signature(_) => AgentProblem::WrongSignature,
            // A refusal has no reason. The most likely one can be found out.
            Answer::Failure => self.probe().await.map(|()| AgentProblem::Refused)?,
            Answer::Keys(_) => AgentProblem::Malformed,
        };
        Err(self.failed(problem))
    }

    /// Checks that the agent is there and has the key, without a signature.
    pub async fn probe(&mut self) -> Result<(), AgentError> {
        let problem = match self.ask(&Request::List).await? {
            Answer::Keys(keys) if keys.contains(&self.key.0) => return Ok(()),
            Answer::Keys(_) => AgentProblem::NoKey(self.key),
            Answer::Failure => AgentProblem::Refused,
            Answer::Signature(_) => AgentProblem::Malformed,
        };
        Err(self.failed(problem))
    }

    async fn ask(&mut self, request: &Request<'_>) -> Result<Answer, AgentError> {
        let answer = match tokio::time::timeout(PATIENCE, self.exchange(&request.encode())).await {
            Ok(Ok(message)) => Answer::decode(&message).ok_or(AgentProblem::Malformed),
            Ok(Err(error)) if error.kind() == io::ErrorKind::InvalidData => Err(AgentProblem::Malformed),
            Ok(Err(error)) => Err(AgentProblem::Away(error)),
            Err(_) => Err(AgentProblem::Silent),
        };
        answer.map_err(|problem| self.failed(problem))
    }

    async fn exchange(&mut self, request: &[u8]) -> io::Result<Vec<u8>> {
        let mut stream = match self.idle.take() {
            Some(stream) => stream,
            None => UnixStream::connect(&self.socket).await?,
        };
        protocol::send(&mut stream, request).await?;
        let answer = protocol::receive(&mut stream).await?;
        self.idle = Some(stream);
        Ok(answer)
    }

    fn failed(&mut self, problem: AgentProblem) -> AgentError {
        self.idle = None;
        AgentError { socket: self.socket.clone(), problem }
    }
}
