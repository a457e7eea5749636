//! Fuzzing of a witness's answers: only the cosignature that it made is accepted, and its words cannot disturb a terminal.

use std::sync::LazyLock;

use quorate_core::{
    checkpoint::Checkpoint,
    hash::Hash,
    key::{CosignerKey, VerifierKey},
    note::Cosignature,
    position::TreeSize,
};

use super::message::{HttpAnswer, Reply, read};
use crate::fuzz::Decoder;

static COSIGNED: LazyLock<(VerifierKey, Checkpoint, Cosignature)> = LazyLock::new(|| {
    let key = CosignerKey::from_seed("witness.example", &[1; 32]).expect("a name of a key");
    let checkpoint =
        Checkpoint { origin: "ledger.example/a".to_owned(), size: TreeSize::new(9), root: Hash::ZERO };
    let cosignature = key.cosign(&checkpoint, 100).expect("a time that can be signed");
    (key.verifier().clone(), checkpoint, cosignature)
});

pub fn decoder() -> Decoder {
    let line = format!("{}\n", COSIGNED.2.to_line().to_string().trim_end());
    Decoder { name: "witness-answer", seeds: vec![line.into(), "7\n".into()], accepts }
}

/// An input is a body, which is read as that of each status that has one of its own.
fn accepts(body: &[u8]) -> bool {
    let (key, checkpoint, made) = &*COSIGNED;
    let with = |status| {
        let answer = HttpAnswer { status, content_type: "text/x.tlog.size".to_owned(), body: body.to_vec() };
        match &read(&answer, key, checkpoint, TreeSize::ZERO) {
            Ok(Reply::Cosigned(signed)) => {
                assert_eq!(
                    (signed.root, signed.time, signed.signature),
                    (checkpoint.root, made.time, made.signature)
                );
            }
            Ok(Reply::HasSize(size)) => assert_eq!(format!("{size}\n").as_bytes(), body),
            Err(problem) => {
                assert!(!problem.to_string().contains(char::is_control));
                return false;
            }
        }
        true
    };
    [200, 409, 422].map(with).contains(&true)
}
