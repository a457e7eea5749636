//! The decisions that need no token. `tests/tests/signer.rs` tests the rest with SoftHSM.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;

use cryptoki::context::Function;
use cryptoki::error::{Error, RvError};
use quorate_pkcs11::{Token, TokenConfig, TokenError};

/// The agent stops after a refused PIN, because more attempts would lock the token. It retries after any other failure.
#[test]
fn every_refusal_of_the_pin_is_told_from_a_failure_of_the_token() {
    use RvError::{DeviceRemoved, PinExpired, PinIncorrect, PinInvalid, PinLenRange, PinLocked};
    for code in [PinIncorrect, PinInvalid, PinLenRange, PinExpired, PinLocked] {
        let error = TokenError::from(Error::Pkcs11(code, Function::Login));
        assert!(matches!(error, TokenError::Pin(_)), "{code:?}: {error}");
    }
    let error = TokenError::from(Error::Pkcs11(DeviceRemoved, Function::Login));
    assert_eq!(error.to_string(), "the token failed: C_Login: DeviceRemoved");
}

#[test]
fn a_pin_file_that_others_can_read_is_refused_before_the_module_is_loaded() {
    let directory = tempfile::tempdir().unwrap();
    let config = TokenConfig {
        module: directory.path().join("missing.so"),
        token: "token".to_owned(),
        pin_file: directory.path().join("pin"),
        key: "key".to_owned(),
    };
    fs::write(&config.pin_file, "1234\n").unwrap();
    fs::set_permissions(&config.pin_file, Permissions::from_mode(0o644)).unwrap();
    assert!(matches!(Token::open(&config), Err(TokenError::File(_))));
    fs::set_permissions(&config.pin_file, Permissions::from_mode(0o600)).unwrap();
    assert!(matches!(Token::open(&config), Err(TokenError::Module(_))));
}
