//! Fuzzing of the ssh-agent protocol and of public keys: what is accepted is the same when it is written and read again.

use quorate_runtime::fuzz::Decoder;

use super::protocol::{Answer, PublicKey, Request};

pub fn decoder() -> Decoder {
    let seeds = vec![
        Request::List.encode(),
        Request::Sign { key: [1; 32], data: b"data" }.encode(),
        Answer::Keys(vec![[1; 32], [2; 32]]).encode(),
        Answer::Signature([3; 64]).encode(),
        format!("# a key\n{} comment\n", PublicKey([1; 32])).into(),
    ];
    Decoder { name: "ssh-agent", seeds, accepts }
}

fn accepts(input: &[u8]) -> bool {
    let request = Request::decode(input).map(|read| assert_eq!(Request::decode(&read.encode()), Some(read)));
    let answer = Answer::decode(input).map(|read| assert_eq!(Answer::decode(&read.encode()), Some(read)));
    let key = PublicKey::parse(&String::from_utf8_lossy(input));
    let key = key.map(|read| assert_eq!(PublicKey::parse(&read.to_string()), Some(read)));
    request.or(answer).or(key).is_some()
}
