//! One question, and the answers of one replica so far.
//!
//! A function that needs an answer which is not there yet stops with the request. It is run again from its beginning once the
//! answer has come, so it changes nothing before its last call.

use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};

use base64::prelude::{BASE64_STANDARD, Engine as _};
use bytes::Bytes;
use prost::Message;
use quorate_core::agreement::AgreementError;
use quorate_core::policy::Policy;
use quorate_verifier::{ClusterPolicyError, Distrust};
use serde::Deserialize;

/// Each kind of question uses some of the fields.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Question {
    pub(crate) ask: String,
    policy: String,
    pub(crate) ledger: String,
    /// The newest checkpoint or release status that was accepted before; empty if there is none.
    pub(crate) trusted: String,
    /// The nodes whose cosignatures do not count.
    pub(crate) convicted: Vec<u64>,
    /// The proven block key of each node in base64, by the name of its cosigner key.
    pub(crate) block_keys: BTreeMap<String, String>,
    /// By the caller's clock, seconds since the Unix epoch.
    pub(crate) now: u64,
    /// Seconds.
    pub(crate) max_age: u64,
    /// In base64.
    keys: Vec<String>,
    /// A log index, a size, or the position of a pending read.
    pub(crate) index: u64,
    pub(crate) limit: u32,
    pub(crate) values: bool,
    /// Each is `hash:HEX` or a package URL. For a release status, each is a SHA-256 in hex.
    pub(crate) identities: Vec<String>,
    /// Ledger keys that list version ranges.
    pub(crate) range_keys: Vec<String>,
    /// The id of an advisory.
    pub(crate) advisory: Option<String>,
    /// The digests of a file under other algorithms than SHA-256, in hex.
    pub(crate) other_digests: Vec<String>,
    /// Whether it is proven that no restore awaits acceptance.
    pub(crate) is_restore_settled: bool,
    /// The principals, one of which must have approved the artifact.
    pub(crate) authors: Option<Vec<String>>,
    /// The IDs of the keys, one of which must have signed an approval.
    pub(crate) signed_by: Option<Vec<String>>,
}

impl Question {
    pub(crate) fn policy(&self) -> Outcome<Policy> {
        Policy::parse(&self.policy).map_err(Stop::policy)
    }

    pub(crate) fn keys(&self) -> Outcome<Vec<Bytes>> {
        self.keys
            .iter()
            .map(|key| BASE64_STANDARD.decode(key).map(Bytes::from).map_err(Stop::input))
            .collect()
    }

    pub(crate) fn key(&self) -> Outcome<Bytes> {
        self.keys()?.pop().ok_or_else(|| Stop::input("the key is missing"))
    }
}

pub(crate) struct Exchange {
    pub(crate) question: Question,
    answers: RefCell<VecDeque<Vec<u8>>>,
}

impl Exchange {
    pub(crate) fn new(inputs: Vec<Vec<u8>>) -> Outcome<Self> {
        let mut answers = VecDeque::from(inputs);
        let question =
            serde_json::from_slice(&answers.pop_front().unwrap_or_default()).map_err(Stop::input)?;
        Ok(Self { question, answers: RefCell::new(answers) })
    }

    /// The replica's answer to a call of `quorate.v1.Ledger`. Not verified.
    pub(crate) fn call<R: Message + Default>(
        &self,
        call: &'static str,
        request: &impl Message,
    ) -> Outcome<R> {
        R::decode(Bytes::from(self.answer(call, || request.encode_to_vec())?)).map_err(Stop::unverified)
    }

    /// The next answer, from the replica or from the script itself.
    pub(crate) fn answer(&self, call: &'static str, request: impl FnOnce() -> Vec<u8>) -> Outcome<Vec<u8>> {
        self.answers.borrow_mut().pop_front().ok_or_else(|| Stop::Need { call, request: request() })
    }

    /// The files that a question is about, if it is not about a replica.
    pub(crate) fn rest(&self) -> Vec<Vec<u8>> {
        self.answers.take().into()
    }
}

pub(crate) type Outcome<T> = Result<T, Stop>;

/// Why there is no result.
pub(crate) enum Stop {
    Need {
        call: &'static str,
        request: Vec<u8>,
    },
    /// `kind` is that of a `QuorateError`.
    Failed {
        kind: &'static str,
        message: String,
        evidence: Option<String>,
    },
    /// A receipt in which only the cosignatures could not be verified.
    UnknownSigners {
        message: String,
        names: Vec<String>,
    },
}

impl Stop {
    pub(crate) fn input(why: impl ToString) -> Self {
        Self::Failed { kind: "input", message: why.to_string(), evidence: None }
    }

    pub(crate) fn policy(why: impl ToString) -> Self {
        Self::Failed { kind: "policy", message: why.to_string(), evidence: None }
    }

    pub(crate) fn cluster_policy(error: ClusterPolicyError) -> Self {
        Self::policy(format!("policy: {error}"))
    }

    pub(crate) fn stale(why: impl ToString) -> Self {
        Self::Failed { kind: "stale", message: why.to_string(), evidence: None }
    }

    pub(crate) fn unverified(why: impl ToString) -> Self {
        Self::Failed { kind: "unverified", message: why.to_string(), evidence: None }
    }
}

impl<E: Into<Distrust>> From<E> for Stop {
    fn from(error: E) -> Self {
        let error = error.into();
        let (kind, evidence) = match &error {
            Distrust::Agreement(AgreementError::Contradiction(evidence)) => {
                ("unverified", Some(evidence.to_json()))
            }
            // None of these is held against a replica: the reader's clock or policy is the likelier cause.
            stale if stale.is_stale() => ("stale", None),
            weaker if weaker.is_weaker_set() => ("policy", None),
            Distrust::OtherCluster { .. } => ("policy", None),
            _ => ("unverified", None),
        };
        Self::Failed { kind, message: error.to_string(), evidence }
    }
}
