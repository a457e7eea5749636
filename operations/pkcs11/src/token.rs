//! An Ed25519 key in a PKCS#11 token.
//!
//! Contract: keys are made sensitive and not extractable, and none is ever replaced. A [`TokenKey`] has made a signature that
//! its public key verifies.

use std::path::PathBuf;

use cryptoki::context::{CInitializeArgs, CInitializeFlags, Pkcs11};
use cryptoki::error::{Error, RvError};
use cryptoki::mechanism::Mechanism;
use cryptoki::mechanism::eddsa::{EddsaParams, EddsaSignatureScheme};
use cryptoki::object::{Attribute, AttributeType, KeyType, ObjectClass, ObjectHandle};
use cryptoki::session::{Session, UserType};
use cryptoki::slot::Slot;
use cryptoki::types::AuthPin;
use quorate_core::failure::{Diagnose, Diagnosis, Kind};
use quorate_net::agent::{AgentKey, PublicKey};
use quorate_net::tls::files::{self, FileError};

/// The object identifier of Ed25519, 1.3.101.112, in DER.
const CURVE: [u8; 5] = [6, 3, 43, 101, 112];

/// What DER puts before a string of 32 bytes.
const OCTETS: [u8; 2] = [4, 32];

/// Where the key is.
#[derive(Debug, Clone)]
pub struct TokenConfig {
    /// The PKCS#11 library of the token's vendor.
    pub module: PathBuf,
    /// The label of the token.
    pub token: String,
    /// A file with the user's PIN, mode 0600.
    pub pin_file: PathBuf,
    /// The label of the key.
    pub key: String,
}

/// Why a token or its key cannot be used. Do not retry after [`TokenError::Pin`]: tokens lock after a few wrong attempts.
#[derive(Debug, thiserror::Error)]
pub enum TokenError {
    #[error(transparent)]
    File(#[from] FileError),
    #[error("--module cannot be used as a PKCS#11 library: {0}")]
    Module(String),
    #[error("expected one token with the label {0:?}, and there are {1:?}: connect it, or correct --token")]
    NoToken(String, Vec<String>),
    #[error("the token refused the PIN ({0:?})")]
    Pin(RvError),
    #[error(
        "the token has no Ed25519 key pair {0:?}: correct --key, or `quorate signer generate` or `import` one"
    )]
    NoKey(String),
    #[error("the token has several keys {0:?}: give each a label of its own")]
    SeveralKeys(String),
    #[error(
        "the token has a key {0:?} already, which stays: `quorate signer public-key` prints it, and --key names another"
    )]
    Exists(String),
    #[error(
        "the token's signature does not fit the public key {0:?}: these are not the halves of one Ed25519 key"
    )]
    Unfit(String),
    #[error("the token failed: {}", briefly(.0))]
    Failed(Error),
}

impl Diagnose for TokenError {
    fn diagnose(&self) -> Diagnosis<'_> {
        match self {
            // An exit code of its own, after which a supervisor does not try again.
            Self::Pin(_) => {
                Kind::Config.advise("correct --pin-file first: tokens lock after a few wrong tries")
            }
            _ => Kind::Failed.diagnosis(),
        }
    }
}

/// The function and its code, which the token's manual explains, without the standard's paragraph about it.
fn briefly(error: &Error) -> String {
    match error {
        Error::Pkcs11(code, function) => format!("C_{function:?}: {code:?}"),
        other => other.to_string(),
    }
}

impl From<Error> for TokenError {
    fn from(error: Error) -> Self {
        use RvError::{PinExpired, PinIncorrect, PinInvalid, PinLenRange, PinLocked};
        match error {
            Error::Pkcs11(code @ (PinIncorrect | PinInvalid | PinLenRange | PinExpired | PinLocked), _) => {
                Self::Pin(code)
            }
            other => Self::Failed(other),
        }
    }
}

/// An initialised library. Finalised when it is dropped: only then do some look for their tokens anew.
struct Module(Pkcs11);

impl Drop for Module {
    fn drop(&mut self) {
        // Whatever is wrong with it shows when it is opened again.
        self.0.clone().finalize().ok();
    }
}

/// A token that is logged in to.
pub struct Token {
    session: Session,
    label: String,
    /// Dropped after the session.
    _module: Module,
}

/// A key that works.
pub struct TokenKey {
    token: Token,
    private: ObjectHandle,
    pub public: PublicKey,
}

impl Token {
    /// Loads the library and logs in.
    pub fn open(config: &TokenConfig) -> Result<Self, TokenError> {
        let pin = files::read_secret(&config.pin_file)?;
        let pin = AuthPin::new(String::from_utf8_lossy(&pin).trim_end_matches(['\r', '\n']).into());
        let library = Pkcs11::new(&config.module).map_err(|error| TokenError::Module(briefly(&error)))?;
        library.initialize(CInitializeArgs::new(CInitializeFlags::OS_LOCKING_OK))?;
        let module = Module(library);
        let session = module.0.open_rw_session(slot(&module.0, &config.token)?)?;
        session.login(UserType::User, Some(&pin))?;
        Ok(Self { session, label: config.key.clone(), _module: module })
    }

    /// Generates a key under the configured label, which must be unused.
    pub fn generate(self) -> Result<TokenKey, TokenError> {
        let (public, private) = self.templates()?;
        self.session.generate_key_pair(&Mechanism::EccEdwardsKeyPairGen, &public, &private)?;
        self.key()
    }

    /// Copies a key into the token. The same key once more changes nothing.
    pub fn import(self, seed: &[u8; 32]) -> Result<TokenKey, TokenError> {
        let key = PublicKey::of_seed(seed);
        if self.public().is_ok_and(|there| there == key) {
            return self.key();
        }
        let (mut public, mut private) = self.templates()?;
        private.extend([Attribute::EcParams(CURVE.into()), Attribute::Value(seed.into())]);
        public.push(Attribute::EcPoint([&OCTETS[..], &key.0].concat()));
        let half = self.session.create_object(&private)?;
        if let Err(error) = self.session.create_object(&public) {
            self.session.destroy_object(half)?;
            return Err(error.into());
        }
        self.key()
    }

    /// Finds the key with the configured label, and checks it with a trial signature.
    pub fn key(self) -> Result<TokenKey, TokenError> {
        let key =
            TokenKey { private: self.find(ObjectClass::PRIVATE_KEY)?, public: self.public()?, token: self };
        let works = key.public.signed(AgentKey::TRIAL, &key.sign(AgentKey::TRIAL)?);
        if works { Ok(key) } else { Err(TokenError::Unfit(key.token.label.clone())) }
    }

    /// The attributes of the public and the private half of a new key, if its label is free.
    fn templates(&self) -> Result<(Vec<Attribute>, Vec<Attribute>), TokenError> {
        use Attribute::{EcParams, Extractable, Id, Label, Private, Sensitive, Sign, Verify};
        if !self.session.find_objects(&[Label(self.label.clone().into())])?.is_empty() {
            return Err(TokenError::Exists(self.label.clone()));
        }
        let both = [Attribute::Token(true), Id(self.label.clone().into())];
        let half = |class, own: &[Attribute]| [&self.named(class)[..], &both, own].concat();
        Ok((
            half(ObjectClass::PUBLIC_KEY, &[Private(false), Verify(true), EcParams(CURVE.into())]),
            half(ObjectClass::PRIVATE_KEY, &[Private(true), Sign(true), Sensitive(true), Extractable(false)]),
        ))
    }

    fn named(&self, class: ObjectClass) -> [Attribute; 3] {
        [
            Attribute::Class(class),
            Attribute::KeyType(KeyType::EC_EDWARDS),
            Attribute::Label(self.label.clone().into()),
        ]
    }

    fn find(&self, class: ObjectClass) -> Result<ObjectHandle, TokenError> {
        match self.session.find_objects(&self.named(class))?[..] {
            [one] => Ok(one),
            [] => Err(TokenError::NoKey(self.label.clone())),
            _ => Err(TokenError::SeveralKeys(self.label.clone())),
        }
    }

    fn public(&self) -> Result<PublicKey, TokenError> {
        let found =
            self.session.get_attributes(self.find(ObjectClass::PUBLIC_KEY)?, &[AttributeType::EcPoint])?;
        // Some tokens give the point in DER, and others as it is.
        if let [Attribute::EcPoint(point)] = &found[..]
            && let Some((before, key)) = point.split_last_chunk()
            && (before.is_empty() || before == OCTETS)
        {
            return Ok(PublicKey(*key));
        }
        Err(TokenError::NoKey(self.label.clone()))
    }
}

impl TokenKey {
    /// Signs `data` with Ed25519.
    pub fn sign(&self, data: &[u8]) -> Result<[u8; 64], TokenError> {
        let mechanism = Mechanism::Eddsa(EddsaParams::new(EddsaSignatureScheme::Pure));
        let signature = self.token.session.sign(&mechanism, self.private, data)?;
        signature.try_into().map_err(|_| TokenError::Unfit(self.token.label.clone()))
    }

    /// Checks that the token still has it.
    pub(crate) fn check(&self) -> Result<(), TokenError> {
        self.token.find(ObjectClass::PRIVATE_KEY).map(drop)
    }
}

fn slot(library: &Pkcs11, label: &str) -> Result<Slot, TokenError> {
    let (mut found, mut labels) = (Vec::new(), Vec::new());
    for slot in library.get_slots_with_initialized_token()? {
        let token = library.get_token_info(slot)?;
        found.extend((token.label() == label).then_some(slot));
        labels.push(token.label().to_owned());
    }
    match found[..] {
        [one] => Ok(one),
        _ => Err(TokenError::NoToken(label.to_owned(), labels)),
    }
}
