//! The one place where time enters.

use k8s_openapi::jiff::Timestamp;

pub(crate) fn now() -> Timestamp {
    Timestamp::now()
}
