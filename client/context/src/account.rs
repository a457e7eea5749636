//! Looks up the owner of a key in `_system`, with verified reads.

use quorate_client::{Client, Hash, Login, Micros, ReadOptions};
use quorate_core::failure::{Diagnose, Diagnosis, Kind};
use quorate_core::name::LedgerName;
use quorate_core::system::access::{CredentialRecord, Grant, PrincipalRecord, credential_key, principal_key};

/// The principal that a key authenticates, and its permissions.
#[derive(Debug, Clone)]
pub struct Account {
    /// The name of the principal.
    pub principal: String,
    /// When the key expires, if it does.
    pub expires_at: Option<Micros>,
    /// The roles of the principal.
    pub grants: Vec<Grant>,
}

/// A key has no usable account.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum AccountError {
    #[error("this cluster does not know the key ({0})")]
    UnknownKey(Hash),
    #[error("the key was revoked ({0})")]
    Revoked(Hash),
    #[error("the key has expired ({0})")]
    Expired(Hash),
    #[error(transparent)]
    Record(#[from] prost::DecodeError),
    #[error(transparent)]
    Client(#[from] quorate_client::Error),
}

impl Diagnose for AccountError {
    fn diagnose(&self) -> Diagnosis<'_> {
        match self {
            Self::Client(error) => error.diagnose(),
            Self::Record(_) => Kind::Failed.diagnosis(),
            Self::UnknownKey(_) | Self::Revoked(_) | Self::Expired(_) => {
                Kind::Config.advise("an administrator can create a new one: `quorate access key NAME`")
            }
        }
    }
}

impl Account {
    /// The account of the registered key with this ID, which must be valid at `now`.
    pub async fn of_key(client: &Client, id: Hash, now: Micros) -> Result<Self, AccountError> {
        let key: CredentialRecord =
            document_of(client, credential_key(&id)).await?.ok_or(AccountError::UnknownKey(id))?;
        if key.revoked {
            return Err(AccountError::Revoked(id));
        }
        if key.expires_at != 0 && key.expires_at <= now.get() {
            return Err(AccountError::Expired(id));
        }
        Self::read(client, key.principal, key.expires_at).await
    }

    /// The account that a login with a token gave access to, including the roles of a person's other groups.
    pub async fn of_login(
        client: &Client,
        login: Login,
        other_principals: &[String],
    ) -> Result<Self, AccountError> {
        let mut account = Self::read(client, login.principal, login.expires_at.get()).await?;
        for name in other_principals {
            account.grants.extend(Self::read(client, name.clone(), 0).await?.grants);
        }
        Ok(account)
    }

    async fn read(client: &Client, principal: String, expires_at: u64) -> Result<Self, AccountError> {
        let record: PrincipalRecord =
            document_of(client, principal_key(&principal)).await?.unwrap_or_default();
        Ok(Self {
            principal,
            expires_at: (expires_at != 0).then_some(Micros::new(expires_at)),
            grants: record.grants,
        })
    }
}

/// A document of `_system`, with its proof checked.
async fn document_of<T: prost::Message + Default>(
    client: &Client,
    key: Vec<u8>,
) -> Result<Option<T>, AccountError> {
    let read = client.ledger(LedgerName::SYSTEM).get(key, ReadOptions::new()).await?;
    read.value.map(|value| T::decode(value.value).map_err(AccountError::Record)).transpose()
}
