//! The table of `quorate access list`.

use quorate_admin::access::{AccessReport, KeyReport, PrincipalReport};
use quorate_core::system::access::{ANONYMOUS, OPERATOR};

use crate::output::{Table, text};

/// As many digits of a key's ID as people see.
pub(super) fn short(id: &str) -> &str {
    id.get(..16).unwrap_or(id)
}

pub(super) fn table(document: &AccessReport) -> String {
    let mut grants = Table::new(["NAME", "MAY"]);
    let mut keys = Table::new(["KEY", "OF", "STATE", "UNTIL", "NOTE"]);
    for PrincipalReport { name, grants: own, keys: known, must_sign } in &document.principals {
        if *must_sign {
            grants.row([name, "write only with a signing key"]);
        }
        for grant in own {
            grants.row([name, &grant.text()]);
        }
        if own.is_empty() {
            grants.row([name, "nothing"]);
        }
        for key in known {
            let until = key.expires_at.as_deref().unwrap_or("-");
            let kind = match key {
                KeyReport { signs: true, .. } => ", signs",
                KeyReport { unsigned: true, .. } => ", unsigned",
                KeyReport { .. } => "",
            };
            let state = format!("{}{kind}", key.state);
            keys.row([short(&key.key_id), name, &state, until, &key.note]);
        }
    }
    for id in &document.revoked_operator_keys {
        keys.row([short(id), OPERATOR, "revoked", "-", ""]);
    }
    let mode = match document.closed {
        true => "access control enabled: only known principals are served",
        false => {
            "access control disabled: any client that can reach the cluster can read and write every ledger"
        }
    };
    let signatures = match (document.signed_writes, document.unsigned_issuers.join(", ")) {
        (false, _) => "writes need no signature yet (`quorate hardening enable` requires it)\n".to_owned(),
        (true, issuers) if issuers.is_empty() => String::new(),
        (true, issuers) => format!("unsigned issuers, whose callers cannot confer trust: {issuers}\n"),
    };
    let keys = keys.to_string();
    let gap = if keys.is_empty() { "" } else { "\n" };
    text::lines(&format!(
        "{mode}\n\n{grants}{gap}{keys}\n{OPERATOR} is any holder of an operator certificate, and {ANONYMOUS} is any client\n\
         {signatures}"
    ))
}

#[cfg(test)]
mod tests {
    use quorate_client::{Access, Bytes, Credential, Principal as Named};
    use quorate_core::system::hardening::HardeningRecord;

    use super::*;
    use crate::output::golden::compact;

    fn access() -> Access {
        let grant = |role: &str, ledger: &str, prefix: &'static str| quorate_client::Grant {
            role: role.into(),
            ledger: ledger.into(),
            key_prefix: Bytes::from_static(prefix.as_bytes()),
        };
        let ci = Named {
            name: "ci".into(),
            grants: vec![grant("writer", "builds", "app/"), grant("operator", "", "")],
            revision: Some(2),
        };
        let key = Credential {
            id: Bytes::from_static(&[0xab; 32]),
            principal: "old".into(),
            expires_at: 1_000_000,
            note: "laptop".into(),
            ..Credential::default()
        };
        Access { closed: true, principals: vec![ci], credentials: vec![key], ..Access::default() }
    }

    #[test]
    fn the_document_keeps_its_form() {
        let id = "ab".repeat(32);
        let expected = format!(
            r#"{{"schema": 1,"kind": "access","closed": true,"principals": [{{"name": "ci","grants": [{{"role": "writer","ledger": "builds","key_prefix": {{"utf8": "app/"}}}},{{"role": "operator","ledger": null,"key_prefix": null}}],"keys": [],"must_sign": false}},{{"name": "old","grants": [],"keys": [{{"key_id": "{id}","state": "expired","expires_at": "1970-01-01T00:00:01.000000Z","note": "laptop","signs": false,"unsigned": false}}],"must_sign": false}}],"revoked_operator_keys": [],"signed_writes": false,"unsigned_issuers": []}}"#
        );
        assert_eq!(compact("access", &AccessReport::of(&access(), &HardeningRecord::default())), expected);
    }

    #[test]
    fn people_see_who_may_do_what() {
        let text = table(&AccessReport::of(&access(), &HardeningRecord::default()));
        for line in [
            "access control enabled: only known principals",
            "ci    writer on ledger builds, keys app/*",
            "ci    operator on the cluster",
            "old   nothing",
            "abababababababab  old  expired  1970-01-01T00:00:01.000000Z  laptop",
        ] {
            assert!(text.contains(line), "{line} is not in:\n{text}");
        }
    }
}
