//! Applies the rules of a cluster with [signed writes](quorate_core::system::hardening::HardeningRecord::signed_writes). Pure.
//!
//! Nothing about the author of a request rests on the leader's word. Each replica verifies the signature, checks that the key is
//! the author's, and builds the rest of the metadata itself. Only [declared credentials](crate::credentials) write without a
//! signature, and what they write confers no trust.

use std::cmp::Reverse;

use prost::{Message, bytes::Bytes};
use quorate_core::{
    authorship::{BatchSignature, RequestSignature, SignatureError, SignedMeta, WriteDigest, request_digest},
    batch::RootVerifier,
    hash::Hash,
    name::{LedgerName, Origin},
    position::Micros,
    system::{
        access::{OPERATOR, Right},
        hardening::{AdminSignature, HardeningError, SystemView},
        login::LoginMeta,
    },
    trail::{self, StandIn},
};

use crate::{
    access::{Access, Denial},
    block::Request,
    credentials,
    hardening::{self, Signed},
    marks, signatures,
};

/// The fields of the metadata that can follow those about the author.
#[derive(Clone, PartialEq, Eq, Message)]
struct Signatures {
    #[prost(message, optional, tag = "2")]
    by_signing_key: Option<RequestSignature>,
    #[prost(message, optional, tag = "4")]
    single: Option<AdminSignature>,
    #[prost(bytes = "bytes", tag = "5")]
    request: Bytes,
    #[prost(message, optional, tag = "7")]
    batch: Option<BatchSignature>,
}

/// The key that signed a request.
struct SigningKey {
    id: Hash,
    public_key: Bytes,
}

/// The part of a request's metadata that describes its author: the name, whether it is declared unsigned, and its login.
#[must_use]
pub fn author_meta(access: &Access, request: &Request, ledger: &LedgerName) -> Vec<u8> {
    let unsigned = credentials::is_declared_unsigned(access, request);
    let mut meta =
        SignedMeta { author: request.author.clone(), unsigned, ..SignedMeta::default() }.encode_to_vec();
    let Some(login) = credentials::login_of(access, request).filter(|login| !login.by_certificate) else {
        return meta;
    };
    // Gates count two authors as two people unless the metadata links them. That is safe only if a person always approves under
    // the same name.
    let usual = login.principals().min_by_key(|name| Reverse(marks::authority_of(access, name, ledger)));
    let may_differ = usual != Some(&request.author)
        || access.issuers().get(&login.issuer).is_some_and(|issuer| issuer.allows_choice);
    let others = login.principals().filter(|name| may_differ && **name != request.author);
    let login =
        LoginMeta { key_id: request.credential.to_vec(), other_principals: others.cloned().collect() };
    meta.extend(login.encode_to_vec());
    meta
}

/// Completes a client's signature with the digests of its request. Returns `None` if the request is malformed.
#[must_use]
pub fn batch_signature(request: &Request, origin: &Origin, sent: BatchSignature) -> Option<BatchSignature> {
    let (preconditions, writes) = signatures::digests(request)?;
    Some(BatchSignature {
        origin: origin.as_str().to_owned(),
        request: Bytes::copy_from_slice(request_digest(&preconditions, &request.idempotency_key).as_bytes()),
        writes: WriteDigest::concat(&writes).into(),
        ..sent
    })
}

/// Checks the authority for a request to any ledger but `_system`. Its credential, its roles and the signature of a signing key have
/// been checked already.
pub(crate) fn authorise(
    (access, view): (&Access, &SystemView<'_>),
    request: &Request,
    ledger: &LedgerName,
    time: Micros,
    verifier: &mut RootVerifier,
) -> Result<Signed, Denial> {
    let erases = request.writes.iter().any(|write| write.erase.is_some());
    if ledger.is_system() && !erases {
        hardening::check_audit_record(request)?;
        return Ok(Signed::No);
    }
    let key = verify_meta(access, view, request, ledger, verifier)?;
    if erases {
        hardening::check_erasure(view, request, ledger, key.as_ref().map(|key| key.id), time)?;
        check_stand_ins(view, request, ledger)?;
    } else if let Some(key) = &key {
        check_holder(view, request, key, time)?;
    }
    marks::verify(access, request, ledger, key.is_some())?;
    Ok(if key.is_some() { Signed::Yes } else { Signed::No })
}

/// Erasing a [stand-in](quorate_core::trail) destroys a value of another ledger, so the author must be allowed to erase it there too.
fn check_stand_ins(
    view: &SystemView<'_>,
    request: &Request,
    ledger: &LedgerName,
) -> Result<(), HardeningError> {
    if request.author == OPERATOR || trail::of_control(ledger.as_str()).is_none() {
        return Ok(());
    }
    let grants = view.grants(&request.author);
    let erased = request.writes.iter().filter(|write| write.erase.is_some());
    for stand_in in erased.filter_map(|write| StandIn::parse(&write.key)) {
        let Ok(target) = LedgerName::new(&stand_in.ledger) else { continue };
        if !grants
            .iter()
            .any(|it| it.allows(Right::Erase, &target) && stand_in.put_key().starts_with(&it.key_prefix))
        {
            let action = format!("this erasure in ledger {target}");
            return Err(HardeningError::NotGranted { principal: request.author.clone(), action });
        }
    }
    Ok(())
}

/// Checks that the metadata is exactly that of this request, and returns the key that signed it.
fn verify_meta(
    access: &Access,
    view: &SystemView<'_>,
    request: &Request,
    ledger: &LedgerName,
    verifier: &mut RootVerifier,
) -> Result<Option<SigningKey>, Denial> {
    let malformed = || SignatureError::Malformed("meta");
    let author = author_meta(access, request, ledger);
    let rest = request.meta.slice_ref(request.meta.strip_prefix(&*author).ok_or_else(malformed)?);
    let signatures = Signatures::decode(rest.clone()).map_err(|_| malformed())?;
    // Decoding skips unknown and repeated fields, which other readers of the metadata might use.
    if signatures.encoded_len() != rest.len() {
        return Err(malformed().into());
    }
    let has_request = !signatures.request.is_empty();
    let (id, public_key) = match (signatures.by_signing_key, signatures.single, signatures.batch) {
        (None, Some(signed), None) => (
            hardening::verify_admin_signature(view, request, ledger)?.ok_or_else(malformed)?,
            signed.public_key,
        ),
        _ if has_request => return Err(malformed().into()),
        (None, None, None) => return Ok(None),
        // `Access::judge_signature` has verified it.
        (Some(_), None, None) => {
            let id = Hash::try_from(&*request.credential).map_err(|_| malformed())?;
            (id, view.credentials.get(&id).ok_or_else(malformed)?.public_key.clone())
        }
        (None, None, Some(signed)) => {
            let origin = view.origin.ledger(ledger);
            if batch_signature(request, &origin, signed.clone()).as_ref() != Some(&signed) {
                return Err(SignatureError::OtherWrites.into());
            }
            (signed.verify(&origin, Micros::new(request.not_after), verifier)?, signed.public_key)
        }
        _ => return Err(malformed().into()),
    };
    Ok(Some(SigningKey { id, public_key }))
}

/// Checks that a key belongs to the author. The signature does not name the author, so a key must not have two owners: requests
/// are deduplicated by author, and a leader could repeat one under the other name.
fn check_holder(
    view: &SystemView<'_>,
    request: &Request,
    key: &SigningKey,
    time: Micros,
) -> Result<(), Denial> {
    if request.author == OPERATOR {
        return Ok(hardening::check_author(request, view.administrator(&key.id, time)?)?);
    }
    // Anybody with a token can attach a login to the public key of an operator certificate.
    let is_of_operator = view.hardening.is_some_and(|hardening| {
        let mut operators = hardening.keys.iter().filter(|listed| listed.principal == OPERATOR);
        hardening.recovery_key == key.public_key
            || operators.any(|listed| listed.public_key == key.public_key)
    });
    match *request.credential == *key.id.as_bytes() && !is_of_operator {
        true => Ok(()),
        false => Err(Denial::NotSigningKey { principal: request.author.clone() }),
    }
}
