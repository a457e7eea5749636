//! What the user asks an import to take.

/// Which advisories to import besides malware reports and those that the ledger follows.
#[derive(Debug, Clone, Default)]
pub struct Selection {
    /// The ids or aliases of vulnerabilities.
    pub ids: Vec<String>,
    /// Ecosystems or releases, such as `npm` or `Debian:12`. If empty, all are selected.
    pub ecosystems: Vec<String>,
}
