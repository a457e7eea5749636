//! Logging in with a token of an identity provider, as the jobs of a build server do.

use bytes::Bytes;
use prost::Message as _;
use quorate_core::name::LedgerName;
use quorate_core::position::Micros;
use quorate_core::precondition::Precondition;
use quorate_core::system::access::credential_id;
use quorate_core::system::login::{LoginRecord, Token, TokenId};
use quorate_proto::v1;

use crate::api_key::ApiKey;
use crate::client::Client;
use crate::error::Error;
use crate::options::ReadOptions;
use crate::transaction::Transaction;

/// Who a client is after [`Client::login`], and for how long. This is what a replica says: it is not proven.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Login {
    /// The name of the principal.
    pub principal: String,
    /// When the cluster no longer knows the key.
    pub expires_at: Micros,
}

impl Client {
    /// Has the cluster know this client's key for an hour at most, as that of the principal that a token stands for.
    ///
    /// `token` is a JSON Web Token that one of the cluster's issuers signed, and `key` is the one that this client was built
    /// with ([`ClientBuilder::api_key`](crate::ClientBuilder::api_key)). Make it for this login: a key that an administrator
    /// registered is refused.
    ///
    /// No replica can use the token for a key of its own. Unless the token's audience names the key
    /// ([`audience_for`](quorate_core::system::login::audience_for)), the client first commits the key to the ledger `_system`, and
    /// verifies that; the policy must list this ledger. A token can be tied to one key only. To stay logged in, log in again
    /// before the login ends.
    ///
    /// # Errors
    /// [`Error::Denied`] says what is wrong with the token. [`Error::Rejected`] with the reason `precondition_failed` if the
    /// token is tied to another key: the provider has to make a new one.
    pub async fn login(&self, key: &ApiKey, token: &str) -> Result<Login, Error> {
        Ok(self.login_with_groups(key, token).await?.0)
    }

    /// Like [`Client::login`], but also returns the principals of a person's other groups. The client has the roles of all of them.
    ///
    /// # Errors
    /// As [`Client::login`].
    pub async fn login_with_groups(&self, key: &ApiKey, token: &str) -> Result<(Login, Vec<String>), Error> {
        let read = Token::read(token).map_err(|error| Error::invalid("token", error.to_string()))?;
        let public_key = Bytes::from(key.public_key()?);
        if !read.is_for_key(&credential_id(&public_key)) {
            self.announce(&public_key, &read.id()).await?;
        }
        let request = v1::LoginRequest { token: token.to_owned(), public_key };
        let response = self.shared.replicas.call(&request, self.deadline()).await?.response;
        let login = Login { principal: response.principal, expires_at: Micros::new(response.expires_at) };
        Ok((login, response.other_principals))
    }

    /// Ties a token to this client's key, or finds that it is.
    async fn announce(&self, public_key: &Bytes, token: &TokenId) -> Result<(), Error> {
        let system = self.ledger(LedgerName::SYSTEM);
        let document = LoginRecord { public_key: public_key.clone(), ..LoginRecord::default() };
        let transaction = Transaction::new()
            .put(token.key(), document.encode_to_vec())
            .precondition(Precondition::Absent(token.key().into()));
        let taken = match system.commit(transaction).await {
            Ok(_) => return Ok(()),
            Err(error @ Error::Rejected(_)) => error,
            Err(error) => return Err(error),
        };
        // By an earlier login of this client, perhaps. The holder of the announced key may look.
        let read = system.get(token.key(), ReadOptions::new()).await.ok().and_then(|read| read.value);
        let record = read.and_then(|value| LoginRecord::decode(value.value).ok());
        match record {
            Some(record) if record.public_key == *public_key => Ok(()),
            _ => Err(taken),
        }
    }
}
