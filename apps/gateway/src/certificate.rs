//! The gateway's server certificate, which is replaced when its files change.

use quorate_net::tls::{Credentials, ServerTls, TlsError};

use crate::config::TlsFiles;

pub(crate) struct Certificate {
    files: TlsFiles,
    /// The contents of the certificate file that is in use.
    loaded: Option<Vec<u8>>,
    pub(crate) tls: ServerTls,
}

impl Certificate {
    pub(crate) fn load(files: TlsFiles) -> Result<Self, TlsError> {
        let loaded = std::fs::read(&files.certificate).ok();
        let tls = ServerTls::for_http1(&Credentials::load(&files.certificate, &files.key)?)?;
        Ok(Self { files, loaded, tls })
    }

    /// After an error, such as a key that has not been replaced yet, the old certificate stays in use.
    pub(crate) fn reload(&mut self) -> Result<(), TlsError> {
        if std::fs::read(&self.files.certificate).ok() != self.loaded {
            let renewed = Self::load(self.files.clone())?;
            self.tls.replace_with(&renewed.tls);
            self.loaded = renewed.loaded;
        }
        Ok(())
    }
}
