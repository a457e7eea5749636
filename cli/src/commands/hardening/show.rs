//! The table of `quorate hardening`.

use quorate_admin::hardening::Report;

use crate::output::{Table, text};

pub(super) fn table(document: &Report) -> String {
    let Some(recovery_key) = &document.recovery_key_id else {
        return "this cluster is not hardened (`quorate hardening enable` hardens it)\n".to_owned();
    };
    let mut keys = Table::new(["PRINCIPAL", "STATE", "KEY"]);
    for key in &document.keys {
        keys.row([&key.principal, key.state, &key.key_id]);
    }
    keys.row(["(recovery)", "valid", recovery_key]);
    let ledgers = if document.signed_ledgers.is_empty() {
        "none".to_owned()
    } else {
        document.signed_ledgers.join(", ")
    };
    format!(
        "{keys}this cluster is hardened; ledgers that accept only signed writes: {ledgers}\n{}",
        writers(document)
    )
}

fn writers(document: &Report) -> String {
    if !document.signed_writes {
        return "other writes need no signature yet (`quorate hardening enable` requires it)\n".to_owned();
    }
    let keys = document.unsigned_keys.iter().map(|key| format!("key {} of {}", key.key_id, key.principal));
    let issuers = document.unsigned_issuers.iter().map(|name| format!("issuer {name}"));
    let lines: String = keys.chain(issuers).map(|entry| format!("\n  {}", text::line(&entry))).collect();
    format!(
        "every credential must sign its writes; declared unsigned, and unable to confer trust:{}\n",
        if lines.is_empty() { " none" } else { &lines }
    )
}

#[cfg(test)]
mod tests {
    use quorate_admin::hardening::{KeyReport, UnsignedKey};

    use super::*;
    use crate::output::golden::{compact, some};

    #[test]
    fn the_document_keeps_its_form() {
        let document = Report {
            hardened: true,
            changed: false,
            keys: vec![KeyReport { key_id: "ab".into(), principal: "operator".into(), state: "valid" }],
            recovery_key_id: some("cd"),
            signed_ledgers: vec!["builds".into()],
            signed_writes: true,
            unsigned_keys: vec![UnsignedKey { key_id: "ef".into(), principal: "app".into() }],
            unsigned_issuers: vec!["corp".into()],
        };
        let expected = concat!(
            r#"{"schema": 1,"kind": "hardening","hardened": true,"changed": false,"#,
            r#""keys": [{"key_id": "ab","principal": "operator","state": "valid"}],"#,
            r#""recovery_key_id": "cd","signed_ledgers": ["builds"],"signed_writes": true,"#,
            r#""unsigned_keys": [{"key_id": "ef","principal": "app"}],"unsigned_issuers": ["corp"]}"#
        );
        assert_eq!(compact("hardening", &document), expected);
    }
}
