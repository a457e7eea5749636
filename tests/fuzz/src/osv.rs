//! What `quorate advisory import` reads.

use crate::target::Target;

pub(crate) fn target() -> Target {
    let record = r#"{"id": "MAL-1", "modified": "2026-01-01T00:00:00Z", "aliases": ["CVE-1"], "affected": [
        {"package": {"ecosystem": "Maven", "name": "a:b", "purl": "pkg:maven/a/b"}, "versions": ["0.9", "1.1"], "ranges": [
            {"type": "ECOSYSTEM", "events": [{"introduced": "1.0"}, {"fixed": "2.0-rc1"}, {"limit": "3"}]}]}]}"#;
    Target::new("osv", [record.to_owned(), format!("[{record},\n{record}]")], quorate_osv::fuzz::accepts)
}
