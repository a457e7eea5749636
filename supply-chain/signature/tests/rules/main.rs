//! Which keys and signatures are accepted.
//!
//! `openssl.txt` holds, in hex, public keys that OpenSSL generated and its signatures of [`MESSAGE`], named `KEY/HASH`.
#![expect(clippy::unwrap_used, reason = "the helpers of tests")]

use ed25519_dalek::SigningKey;
use quorate_signature::HashAlgorithm::{Sha256, Sha384, Sha512};
use quorate_signature::{PublicKey, SecretKey};
use sha2::Digest as _;

const MESSAGE: &[u8] = b"message";

fn vector(name: &str) -> Vec<u8> {
    let mut lines = include_str!("openssl.txt").lines();
    hex::decode(lines.find_map(|line| line.strip_prefix(name)?.strip_prefix(' ')).unwrap()).unwrap()
}

fn key(name: &str) -> PublicKey {
    PublicKey::from_der(&vector(name)).unwrap()
}

/// The `SubjectPublicKeyInfo` of a raw Ed25519 key.
fn ed25519_der(raw: [u8; 32]) -> Vec<u8> {
    [&vector("ed25519")[..12], &raw].concat()
}

#[test]
fn a_message_verifies_with_each_usual_hash_of_its_key() {
    for name in [
        "p256/sha256",
        "p384/sha384",
        "p384/sha256",
        "p521/sha512",
        "p521/sha256",
        "rsa2048/sha256",
        "ed25519/pure",
    ] {
        let key = key(name.split_once('/').unwrap().0);
        assert!(key.verifies_message(MESSAGE, &vector(name)), "{name}");
        assert!(!key.verifies_message(b"another message", &vector(name)), "{name}");
        assert!(!key.verifies_message(MESSAGE, &[]), "{name}");
    }
    assert!(!key("p256").verifies_message(MESSAGE, &vector("p256/sha512")));
}

#[test]
fn key_details_must_describe_the_key() {
    let described = [
        ("p256", "PKIX_ECDSA_P256_SHA_256", Sha256),
        ("p384", "PKIX_ECDSA_P384_SHA_384", Sha384),
        ("p521", "PKIX_ECDSA_P521_SHA_512", Sha512),
        ("rsa2048", "PKIX_RSA_PKCS1V15_2048_SHA256", Sha256),
        ("ed25519", "PKIX_ED25519_PH", Sha512),
    ];
    for (name, ..) in described {
        let key = key(name);
        for (owner, details, hash) in described {
            assert_eq!(key.hash_for(details), (owner == name).then_some(hash), "{name}: {details}");
        }
    }
    assert_eq!(key("rsa2048").hash_for("PKIX_RSA_PKCS1V15_4096_SHA256"), None);
}

#[test]
fn weak_keys_are_refused_and_a_key_has_one_id() {
    let mut identity_point = [0; 32];
    identity_point[0] = 1;
    assert!(PublicKey::from_der(&ed25519_der(identity_point)).is_err());
    assert!(PublicKey::from_der(&vector("rsa1024")).is_err());
    assert_eq!(key("p256-compressed").id(), key("p256").id());
}

#[test]
fn an_ecdsa_signature_and_its_negation_have_one_id() {
    macro_rules! check {
        ($curve:ident, $name:literal, $other:literal) => {
            let key = key(stringify!($curve));
            let signature = vector($name);
            let parsed = $curve::ecdsa::Signature::from_der(&signature).unwrap();
            let negated = $curve::ecdsa::Signature::from_scalars(parsed.r(), -parsed.s()).unwrap().to_der();
            assert!(key.verifies_message(MESSAGE, negated.as_bytes()));
            assert_eq!(key.signature_id(negated.as_bytes()), key.signature_id(&signature));
            assert_ne!(key.signature_id(&vector($other)), key.signature_id(&signature));
        };
    }
    check!(p256, "p256/sha256", "p256/sha512");
    check!(p384, "p384/sha384", "p384/sha256");
    check!(p521, "p521/sha512", "p521/sha256");
}

#[test]
fn a_padded_signature_is_invalid() {
    for name in ["p256/sha256", "rsa2048/sha256", "ed25519/pure"] {
        let key = key(name.split_once('/').unwrap().0);
        for padded in [[vec![0], vector(name)].concat(), [vector(name), vec![0]].concat()] {
            assert!(!key.verifies_message(MESSAGE, &padded), "{name}");
        }
    }
}

#[test]
fn an_ed25519_signature_of_a_digest_is_ed25519ph() {
    let secret = SigningKey::from_bytes(&[7; 32]);
    let public = PublicKey::from_der(&ed25519_der(secret.verifying_key().to_bytes())).unwrap();
    let signature = secret.sign_prehashed(sha2::Sha512::new_with_prefix(MESSAGE), None).unwrap().to_bytes();
    assert!(public.verifies_digest(&Sha512.digest(MESSAGE), &signature));
    assert!(public.verifies_message(MESSAGE, &signature));
    assert!(!public.verifies_digest(&Sha256.digest(MESSAGE), &signature));
    assert!(!key("ed25519").verifies_digest(&Sha512.digest(MESSAGE), &vector("ed25519/pure")));
}

#[test]
fn a_generated_key_signs_for_its_public_key() {
    let secret = SecretKey::from_pem(SecretKey::generate_pem().unwrap().as_bytes()).unwrap();
    let public = PublicKey::from_der(&ed25519_der(secret.public_key())).unwrap();
    assert!(public.verifies_message(MESSAGE, &secret.sign(MESSAGE)));
    assert!(SecretKey::from_pem(b"not a key").is_err());
}
