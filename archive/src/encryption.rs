//! Encryption of archives and exports with [age](https://age-encryption.org/v1).
//!
//! Every file that holds keys or values is a complete age file, so `age --decrypt` opens it. Manifests, checkpoints and tiles stay
//! in the clear: they hold only hashes and the names of ledgers, and an increment needs them.

use std::{
    collections::BTreeSet,
    io::{self, BufRead, Read, Write},
    path::Path,
    sync::Arc,
};

use age::{
    DecryptError, Decryptor, Encryptor, IdentityFile, pq,
    stream::{StreamReader, StreamWriter},
    x25519,
};

use crate::error::ArchiveError;

/// The public keys to which files are encrypted. Any one of their identities can decrypt.
#[derive(Clone, derive_more::Debug)]
#[debug("Recipients({names:?})")]
pub struct Recipients {
    /// In their canonical spelling.
    names: BTreeSet<String>,
    keys: Vec<Arc<dyn age::Recipient + Send + Sync>>,
}

/// The secret keys with which files are decrypted.
#[derive(Clone, Default, derive_more::Debug)]
#[debug("Identities(..)")]
pub struct Identities {
    keys: Vec<Arc<dyn age::Identity + Send + Sync>>,
    /// Their public keys, as in a recipients file.
    public: Vec<u8>,
}

/// A recipient or an identity cannot be used. The messages never quote it, because it could be a secret.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum KeyError {
    #[error(
        "recipient {0} is not an age public key, which begins with age1; SSH keys and plugins are not supported"
    )]
    Recipient(usize),
    #[error("there is no recipient")]
    NoRecipient,
    #[error("post-quantum recipients cannot be combined with classic ones")]
    Mixed,
    #[error("it is not an identity file of age-keygen; passphrases, SSH keys and plugins are not supported")]
    Identity,
}

impl Recipients {
    /// Parses lines as in a recipients file of age, skipping empty lines and comments.
    ///
    /// # Errors
    /// [`KeyError`].
    #[expect(deprecated, reason = "most age keys are still X25519, and Debian's age supports no others")]
    pub fn parse<'a>(lines: impl IntoIterator<Item = &'a str>) -> Result<Self, KeyError> {
        let mut recipients = Self { names: BTreeSet::new(), keys: Vec::new() };
        let lines =
            lines.into_iter().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#'));
        for (number, line) in (1..).zip(lines) {
            let (name, key): (_, Arc<dyn age::Recipient + Send + Sync>) =
                match line.parse::<x25519::Recipient>() {
                    Ok(key) => (key.to_string(), Arc::new(key)),
                    Err(_) => {
                        let key = line.parse::<pq::Recipient>().map_err(|_| KeyError::Recipient(number))?;
                        (key.to_string(), Arc::new(key))
                    }
                };
            if recipients.names.insert(name) {
                recipients.keys.push(key);
            }
        }
        if recipients.keys.is_empty() {
            return Err(KeyError::NoRecipient);
        }
        recipients.encryptor().map_err(|_| KeyError::Mixed)?;
        Ok(recipients)
    }

    /// The public keys, sorted.
    #[must_use]
    pub fn names(&self) -> Vec<String> {
        self.names.iter().cloned().collect()
    }

    fn encryptor(&self) -> Result<Encryptor, age::EncryptError> {
        Encryptor::with_recipients(self.keys.iter().map(|key| &**key as &dyn age::Recipient))
    }

    /// A writer that encrypts. The file is incomplete until [`StreamWriter::finish`] is called.
    pub(crate) fn writer<W: Write>(&self, output: W) -> io::Result<StreamWriter<W>> {
        self.encryptor().map_err(io::Error::other)?.wrap_output(output)
    }

    pub(crate) fn encrypt(&self, plaintext: &[u8]) -> io::Result<Vec<u8>> {
        let mut writer = self.writer(Vec::new())?;
        writer.write_all(plaintext)?;
        writer.finish()
    }
}

impl Identities {
    /// A new identity that exists only in memory, for temporary files.
    #[must_use]
    pub fn ephemeral() -> Self {
        let key = pq::Identity::generate();
        Self { public: format!("{}\n", key.to_public()).into_bytes(), keys: vec![Arc::new(key)] }
    }

    /// The recipients whose files these identities open.
    ///
    /// # Errors
    /// [`KeyError::NoRecipient`] or [`KeyError::Mixed`].
    pub fn recipients(&self) -> Result<Recipients, KeyError> {
        Recipients::parse(String::from_utf8_lossy(&self.public).lines())
    }

    /// Adds the identities in the text of an identity file.
    ///
    /// # Errors
    /// [`KeyError::Identity`].
    pub fn add(&mut self, file: &str) -> Result<(), KeyError> {
        let lines: Vec<&str> = file.lines().map(str::trim).collect();
        let file = IdentityFile::from_buffer(lines.join("\n").as_bytes()).map_err(|_| KeyError::Identity)?;
        file.write_recipients_file(&mut self.public).map_err(|_| KeyError::Identity)?;
        self.keys.extend(file.into_identities().map_err(|_| KeyError::Identity)?.into_iter().map(Arc::from));
        Ok(())
    }

    /// A reader that decrypts the file at `path`. It fails with [`io::ErrorKind::InvalidData`] where the file was changed.
    pub(crate) fn reader<R: BufRead>(&self, input: R, path: &Path) -> Result<StreamReader<R>, ArchiveError> {
        let identities = self.keys.iter().map(|identity| &**identity as &dyn age::Identity);
        Decryptor::new_buffered(input).and_then(|file| file.decrypt(identities)).map_err(
            |error| match error {
                DecryptError::NoMatchingKeys => {
                    ArchiveError::Encrypted { path: path.to_owned(), has_identity: !self.keys.is_empty() }
                }
                error => ArchiveError::file(path, format!("it is not a valid age file: {error}")),
            },
        )
    }

    pub(crate) fn decrypt(&self, ciphertext: &[u8], path: &Path) -> Result<Vec<u8>, ArchiveError> {
        let mut plaintext = Vec::with_capacity(ciphertext.len());
        let read = self.reader(ciphertext, path)?.read_to_end(&mut plaintext);
        read.map(|_| plaintext).map_err(|error| ArchiveError::file(path, error))
    }
}

/// The number of recipients in the header of an age file.
pub(crate) fn count_recipients(file: impl BufRead) -> io::Result<usize> {
    const MAX_HEADER: u64 = 16 << 20;
    let mut count = 0;
    for line in file.take(MAX_HEADER).lines() {
        match line?.split(' ').collect::<Vec<_>>().as_slice() {
            ["---", ..] => break,
            // age adds stanzas that belong to nobody, to keep parsers tolerant.
            ["->", tag, ..] if !tag.ends_with("-grease") => count += 1,
            _ => {}
        }
    }
    Ok(count)
}
