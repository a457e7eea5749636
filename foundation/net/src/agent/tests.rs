//! Agents that misbehave, and files with public keys. Real agents: `tests/tests/signer.rs`.

use ed25519_dalek::{Signer as _, SigningKey};
use tokio::{io::AsyncWriteExt as _, net::UnixListener};

use super::{
    AgentKey, PublicKey,
    protocol::{self, Answer, Request},
};

/// Asks an agent for a signature, which sends these bytes as its answers.
async fn signed_by(answers: Vec<Vec<u8>>) -> Result<[u8; 64], String> {
    let home = tempfile::tempdir().unwrap();
    let socket = home.path().join("agent");
    let listener = UnixListener::bind(&socket).unwrap();
    tokio::spawn(async move {
        let (mut stream, _) = listener.accept().await.unwrap();
        for answer in answers {
            protocol::receive(&mut stream).await.unwrap();
            stream.write_all(&answer).await.unwrap();
        }
    });
    AgentKey::new(&socket, PublicKey::of_seed(&[1; 32]))
        .sign(b"data")
        .await
        .map_err(|error| error.to_string())
}

fn sent(answer: &Answer) -> Vec<u8> {
    let message = answer.encode();
    [u32::try_from(message.len()).unwrap().to_be_bytes().to_vec(), message].concat()
}

#[tokio::test]
async fn only_a_signature_of_this_data_by_this_key_is_taken() {
    let by = |seed, data: &[u8]| {
        sent(&Answer::Signature(SigningKey::from_bytes(&[seed; 32]).sign(data).to_bytes()))
    };
    let has = |seed| sent(&Answer::Keys(vec![PublicKey::of_seed(&[seed; 32]).0]));
    signed_by(vec![by(1, b"data")]).await.unwrap();
    for (answers, words) in [
        (vec![by(2, b"data")], "wrong signature"),
        (vec![by(1, b"other")], "wrong signature"),
        (vec![by(1, b"data")[..20].to_vec()], "cannot be reached"),
        (vec![sent(&Answer::Failure), has(2)], "does not have the key ssh-ed25519 AAAA"),
        (vec![sent(&Answer::Failure), has(1)], "refused"),
        (vec![b"HTTP/1.1 400 Bad Request".to_vec()], "does not speak"),
        (vec![vec![0, 0, 0, 5, 12, 255, 255, 255, 255]], "does not speak"),
        (vec![vec![0; 4]], "does not speak"),
    ] {
        let error = signed_by(answers).await.unwrap_err();
        assert!(error.contains(words), "{words}: {error}");
    }
}

#[test]
fn no_part_of_a_request_is_one() {
    let request = Request::Sign { key: [1; 32], data: b"data" };
    let message = request.encode();
    assert_eq!(Request::decode(&message), Some(request));
    assert!((0..message.len()).all(|end| Request::decode(&message[..end]).is_none()));
}

#[test]
fn a_file_has_one_public_key() {
    let key = PublicKey::of_seed(&[1; 32]);
    assert_eq!(PublicKey::parse(&format!("# node 1\r\n {key} a comment\r\n\r\n")), Some(key));
    for text in [format!("{key}\n{key}"), "01".repeat(32), "ssh-ed25519 AAAA".to_owned(), String::new()] {
        assert_eq!(PublicKey::parse(&text), None, "{text}");
    }
}
