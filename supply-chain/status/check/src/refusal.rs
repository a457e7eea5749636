//! Why a status or a trust file is refused.

use quorate_core::failure::{Diagnose, Diagnosis, Kind};

/// A status that proves nothing about any artifact, or a trust file that cannot be used.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Refusal {
    /// The trust file is unusable.
    #[error("it is not a trust file: {0}")]
    Trust(String),
    /// The file is damaged, or is something else.
    #[error("it is not a status: {0}")]
    Malformed(String),
    /// The nodes that the customer trusts have not certified it.
    #[error("the nodes in the trust file have not certified it: {0}")]
    NotCertified(String),
    /// It is the status of another product.
    #[error("it is not the status of {0}")]
    OtherProduct(String),
    /// The publisher's signature is missing or wrong.
    #[error("the publisher in the trust file has not signed it")]
    NotSigned,
    /// It expired this many seconds ago.
    #[error("it expired {0} s ago")]
    Expired(u64),
    /// It is this many seconds old, which is more than the customer allows.
    #[error("it was issued {0} s ago, which exceeds --max-age (or QUORATE_MAX_AGE)")]
    TooOld(u64),
    /// It is dated this many seconds ahead.
    #[error("it is dated {0} s in the future")]
    Future(u64),
    /// The customer has seen a later status, or another one with the same time.
    #[error("this machine has already seen a later status")]
    Superseded,
}

impl Diagnose for Refusal {
    fn diagnose(&self) -> Diagnosis<'_> {
        let refused = |reason, next: &str| Kind::Unverified.advise(next).because(reason);
        match self {
            Self::Trust(_) => Kind::Config.advise("give the file PRODUCT.trust that you got from the publisher"),
            Self::Malformed(_) => {
                Kind::Unverified.advise("check the URL, and that the server returns the file unchanged")
            }
            Self::OtherProduct(_) => Kind::Unverified.advise("check that the URL and the trust file are of one product"),
            Self::NotCertified(_) | Self::NotSigned => Kind::Unverified.advise(
                "ask the publisher whether there is a new trust file; a forgery looks the same, so never take one from the \
                 server that sent this status",
            ),
            Self::Expired(_) | Self::TooOld(_) => {
                refused("status_expired", "check this machine's clock, and ask the publisher for a current status")
            }
            Self::Future(_) => Kind::Unverified.advise("check this machine's clock"),
            Self::Superseded => refused(
                "status_superseded",
                "a cache or a mirror may be behind; try again, or use the publisher's own server",
            ),
        }
    }
}
