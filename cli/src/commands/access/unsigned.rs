//! Declares a new key unsigned, or warns that it cannot sign.

use quorate_admin::hardening::{Credentials, HardenError, KeyReference, allow_unsigned, may_write};
use quorate_client::Credential;
use quorate_core::key::can_sign;

use crate::error::CliError;
use crate::session::Session;

/// A cluster without signed writes accepts the key as it is, so that one script works before and after the upgrade step.
pub(super) async fn declare(session: &Session, key: &Credential) -> Result<(), CliError> {
    let id = hex::encode(&key.id);
    let named = Credentials { keys: vec![KeyReference::Id(id.clone())], issuers: Vec::new() };
    match allow_unsigned(&session.client, &named, true).await {
        Ok(_) => session.output.hint("this key writes without a signature, so it cannot confer trust"),
        Err(HardenError::NoSignedWrites) => session.output.warn(&format!(
            "--unsigned has no effect, because this cluster does not require signed writes yet: pass `--unsigned {id}` to \
             `quorate hardening enable`"
        )),
        Err(error) => {
            session.output.warn(&format!(
                "the key is registered, but not declared unsigned: run `quorate hardening allow-unsigned {id}`"
            ));
            return Err(error.into());
        }
    }
    Ok(())
}

/// The key is registered already, so a failed read is not an error.
pub(super) async fn warn_if_it_cannot_sign(session: &Session, key: &Credential) {
    if can_sign(&key.public_key) {
        return;
    }
    let Ok(records) = session.client.system_records().await else { return };
    let hardening = records.view().hardening.filter(|hardening| hardening.signed_writes);
    if !may_write(&records, &key.principal) || hardening.is_some_and(|it| it.unsigned_keys.contains(&key.id))
    {
        return;
    }
    let effect = match hardening {
        Some(_) => format!(
            "its writes are refused. After `quorate hardening allow-unsigned {}` it can write, but not confer trust",
            hex::encode(&key.id)
        ),
        None => {
            "`quorate hardening enable` will declare it unsigned. It can then write, but not confer trust"
                .to_owned()
        }
    };
    session
        .output
        .warn(&format!("only Ed25519 and ECDSA P-256 keys can sign, and this key is neither, so {effect}"));
}
