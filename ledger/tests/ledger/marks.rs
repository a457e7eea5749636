//! Which roles the leader lets approve and lift, and how it stamps their transactions.

use quorate_core::{
    mark::{Authority, Mark},
    name::LedgerName,
    seal::AMENDMENT,
    system::access::{AccessRecord, Grant, PrincipalRecord, Role},
};
use quorate_ledger::{
    access::{Access, AccessDocuments},
    block::{Request, Write},
    marks::admit,
};

use super::support::{
    replica::CLUSTER_ID,
    requests::{delete, erase, put, put_until},
};

/// A cluster in which the principal `p` has these grants.
fn access(closed: bool, grants: Vec<Grant>) -> Access {
    let documents = AccessDocuments {
        mode: Some(AccessRecord { closed }),
        principals: vec![PrincipalRecord { name: "p".to_owned(), grants }],
        ..AccessDocuments::default()
    };
    Access::from_documents(&CLUSTER_ID, documents)
}

fn with_attributes(attributes: &[&[u8]]) -> Write {
    let mut write = put(b"k", b"v");
    write.put.as_mut().unwrap().attributes = attributes.concat().into();
    write
}

/// Each write with the authority that it needs.
fn writes() -> Vec<(Write, Authority)> {
    let [approval, lift] = [Mark::Approval, Mark::Lift].map(Mark::bytes);
    vec![
        (put(&[b'a'; 64], &lift), Authority::None),
        (put_until(b"k", b"v", 9), Authority::None),
        (delete(b"k"), Authority::None),
        (with_attributes(&[&AMENDMENT]), Authority::None),
        (put(b"_seal/k", b""), Authority::None),
        (put(b"_privileged", b""), Authority::None),
        (erase(b"_privileged/k", 1), Authority::None),
        (with_attributes(&[&approval]), Authority::Approve),
        (with_attributes(&[b"\x0a\x01a", &approval, &AMENDMENT]), Authority::Approve),
        (with_attributes(&[&lift]), Authority::Lift),
        (with_attributes(&[&approval, &lift, &AMENDMENT]), Authority::Lift),
        (put(b"_privileged/k", b"v"), Authority::Lift),
        (delete(b"_privileged/k"), Authority::Lift),
        (delete(b"_seal/k"), Authority::Lift),
        (put_until(b"_seal/k", b"", 9), Authority::Lift),
    ]
}

#[test]
fn each_role_is_admitted_as_far_as_its_rights_go() {
    let here = |role| Grant::new(role, "builds");
    let ledger = LedgerName::new("builds").unwrap();
    for (author, closed, grants, held) in [
        ("p", true, vec![here(Role::Writer), here(Role::Reader), here(Role::Eraser)], Authority::None),
        ("p", true, vec![here(Role::Writer), Grant::new(Role::Notary, "other")], Authority::None),
        ("p", true, vec![Grant::new(Role::Operator, "")], Authority::None),
        ("p", true, vec![here(Role::Builder)], Authority::Approve),
        ("p", true, vec![here(Role::Builder), here(Role::Writer)], Authority::Approve),
        ("p", true, vec![here(Role::Notary)], Authority::Lift),
        ("p", true, vec![Grant::new(Role::Administrator, "")], Authority::Lift),
        ("operator", true, vec![], Authority::Lift),
        ("anonymous", false, vec![], Authority::Lift),
    ] {
        let access = access(closed, grants);
        for (write, needed) in writes() {
            let what = format!("{:?} {write:?}", access.grants(author));
            let writes = vec![put(b"first", b""), write];
            let request = Request { author: author.to_owned(), writes, ..Request::default() };
            match admit(&access, &request, &ledger, false, [7; 16]) {
                Ok(salt) => {
                    assert!(needed <= held, "{what}");
                    assert_eq!(Authority::of_unmarked(&salt), held.min(Authority::Approve), "{what}");
                    assert_eq!(salt[..11], [7; 11]);
                }
                Err(denial) => {
                    assert!(needed > held, "{what}");
                    let role =
                        if needed == Authority::Lift { "role notary" } else { "role builder or notary" };
                    assert!(denial.to_string().ends_with(role), "{denial}");
                }
            }
        }
    }
}
