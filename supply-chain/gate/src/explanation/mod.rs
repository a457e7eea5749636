//! Why a gate refuses or allows an artifact, who caused that, and what would lift it: see [`Gate::explain`](crate::Gate::explain).

mod chain;
mod report;

pub use report::{
    Advisory, Authorship, Exemption, Explained, Explanation, StoredDocument, Withdrawal, subject,
};
