//! An authenticated caller, and what its roles allow.
//!
//! A caller has the roles of its principal, of a person's other groups, and of `anonymous`. A transaction has one author, so each
//! call is made as the first of these principals that may make it, unless the request names one.

use std::{iter, net::IpAddr, sync::Arc};

use quorate_core::{
    hash::Hash,
    name::LedgerName,
    system::{
        access::{ANONYMOUS, Grant, LEDGER_PREFIX, OPERATOR, Right},
        dropped::DROPPED_PREFIX,
        hardening::AdminSignature,
        login::{IssuerRecord, PROVIDERS_KEY, TokenId},
        restore::RESTORE_KEY,
    },
};
use quorate_ledger::access::Access;
use tonic::Status;

use super::needs::{Coverage, Need, Subject};
use crate::{
    api::errors::Reason,
    store::state::ReadView,
    tls::{ClientChain, ConnectionInfo},
};

/// Who makes a call.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::api) struct Caller {
    /// The name of the principal.
    pub(in crate::api) name: String,
    /// The principals of a person's other groups.
    pub(super) other_names: Vec<String>,
    /// Whether its issuer lets it choose among its principals.
    pub(super) may_choose: bool,
    /// The key by which `_system` knows it: a registered one, or that of a login.
    pub(in crate::api) credential: Option<Hash>,
    /// The key that it proved to have, known or not.
    pub(in crate::api) shown_key: Option<Hash>,
    /// The identity provider or CA that vouches for it, if its key is not registered.
    pub(in crate::api) issuer: Option<String>,
    /// Its certificates, if that issuer is a CA.
    pub(in crate::api) chain: Option<Arc<ClientChain>>,
    pub(in crate::api) address: Option<IpAddr>,
    /// Whether it may run the cluster because of how it is connected.
    pub(super) is_operator: bool,
    /// Whether it showed the certificate of a node: `quorate doctor` and `recover` examine the cluster from there.
    pub(super) is_node: bool,
    /// Whether it showed a key that this node cannot judge now, for want of a leader.
    pub(super) is_cut_off: bool,
    /// Why it is nobody although it showed a key.
    pub(super) problem: Option<String>,
    /// The signature that came with the call. Every replica verifies it when the request is applied.
    pub(in crate::api) admin_signature: Option<Arc<AdminSignature>>,
}

impl Caller {
    pub(super) fn anonymous(connection: Option<&ConnectionInfo>) -> Self {
        Self {
            name: ANONYMOUS.to_owned(),
            other_names: Vec::new(),
            may_choose: false,
            credential: None,
            shown_key: connection.filter(|info| info.encrypted).and_then(|info| info.credential),
            issuer: None,
            chain: None,
            address: connection.map(|info| info.remote.ip()),
            is_operator: false,
            is_node: false,
            is_cut_off: false,
            problem: None,
            admin_signature: None,
        }
    }

    fn names(&self) -> impl Iterator<Item = &str> {
        iter::once(&self.name).chain(&self.other_names).map(String::as_str)
    }

    /// The principals whose roles the caller has.
    fn principals(&self) -> impl Iterator<Item = &str> {
        self.names().chain((self.name != ANONYMOUS).then_some(ANONYMOUS))
    }

    /// Chooses the principal as which the call is made. Returns false if none may make it.
    pub(super) fn choose_principal(
        &mut self,
        need: Need,
        access: &Access,
        ledger: &LedgerName,
        subject: &impl Subject,
    ) -> bool {
        let chosen = {
            let mut permitted =
                self.principals().filter(|name| self.has_as(name, need, access, ledger)).peekable();
            let Some(first) = permitted.next() else { return false };
            // A grant can be limited to a key prefix, to adding, or to unmarked writes, so the first principal may not cover a write
            // that another does. A write keeps the caller's name unless it certainly needs the roles of `anonymous`.
            let rank = |name: &&str| match subject.coverage(access, name, ledger) {
                _ if *name == OPERATOR => 0,
                Coverage::Full if *name != ANONYMOUS => 0,
                Coverage::Full | Coverage::IfItAdds => 1,
                Coverage::None => 2,
            };
            let name = match permitted.peek() {
                Some(_) => iter::once(first).chain(permitted).min_by_key(rank).unwrap_or(first),
                None => first,
            };
            // Reads of public ledgers still count towards the caller's own limits.
            (name != self.name && (name != ANONYMOUS || need.has_author())).then(|| name.to_owned())
        };
        if let Some(name) = chosen {
            if name == ANONYMOUS {
                (self.credential, self.issuer, self.chain) = (None, None, None);
            }
            self.other_names.push(std::mem::replace(&mut self.name, name));
        }
        true
    }

    /// Makes one of the caller's own principals the author, in place of the `usual` one. Its roles are not checked here.
    pub(super) fn acting_as(mut self, name: &str, usual: &str) -> Result<Self, Status> {
        if name == ANONYMOUS || !self.names().any(|own| own == name) {
            let own = self.names().collect::<Vec<_>>().join(" or ");
            let problem = match self.is_proven() {
                true => format!("the caller cannot act as {name:.128}, but only as {own}"),
                false => {
                    format!("the caller cannot act as {name:.128}, because the cluster does not know its key")
                }
            };
            return Err(Reason::NotPermitted.refuse(problem));
        }
        // Gates of earlier releases count each author as a person, so an administrator decides when people can choose.
        if name != usual && !self.other_names.is_empty() && !self.may_choose {
            return Err(Reason::NotPermitted.refuse(format!(
                "the caller acts as {usual}, and may not choose {name}: an administrator can allow that (`quorate access issuer add \
                 {} --allow-choice`)",
                self.issuer.unwrap_or_default()
            )));
        }
        self.other_names.push(std::mem::replace(&mut self.name, name.to_owned()));
        Ok(self)
    }

    /// Whether the caller can be about to log in: it has to announce its key in `_system`, and to verify that.
    fn may_announce(&self, access: &Access) -> bool {
        self.shown_key.is_some() && access.takes_announcements()
    }

    /// Whether the caller may get this document of `_system` without a role on that ledger.
    ///
    /// The document must exist, because a proof of absence would reveal the neighbouring keys.
    pub(super) fn may_get(&self, view: &ReadView, key: &[u8]) -> bool {
        let access = &view.cluster().access;
        // Its neighbours are records that every cluster may have, so it need not exist.
        if key == RESTORE_KEY {
            return self.has(Need::Known, access, &LedgerName::system());
        }
        if key == PROVIDERS_KEY {
            return self.may_announce(access) && access.issuers().values().any(IssuerRecord::is_for_people);
        }
        // A client that presents a token again must verify that the token is tied to its own key.
        if let Some(token) = TokenId::of_key(key) {
            let record = view.login(&token).ok().flatten();
            return self.may_announce(access)
                && record.is_some_and(|record| Some(record.credential()) == self.shown_key);
        }
        // Clients read a ledger's log key from its record, and the proof that it was dropped from another.
        let is_dropped =
            |name: &LedgerName| view.cluster().dropped.contains_key(name) && self.sees(access, name);
        if let Some(name) = key.strip_prefix(DROPPED_PREFIX) {
            return str::from_utf8(name)
                .is_ok_and(|name| LedgerName::new(name).is_ok_and(|name| is_dropped(&name)));
        }
        let name =
            key.strip_prefix(LEDGER_PREFIX).and_then(|name| LedgerName::new(str::from_utf8(name).ok()?).ok());
        name.is_some_and(|name| !name.is_system() && view.ledger(&name).is_some() && self.sees(access, &name))
    }

    /// Whether the caller has what a call needs. `access` is that of a closed cluster.
    pub(super) fn has(&self, need: Need, access: &Access, ledger: &LedgerName) -> bool {
        self.principals().any(|name| self.has_as(name, need, access, ledger))
    }

    pub(super) fn has_as(&self, name: &str, need: Need, access: &Access, ledger: &LedgerName) -> bool {
        let may = |right| self.is_operator || access.may(name, right, ledger);
        let is_known = || self.is_operator || !access.grants(name).is_empty();
        if self.is_node {
            // Not what is in the ledgers of clients, and no change.
            let is_about_nodes = matches!(need, Need::Nothing | Need::Known | Need::On(Right::Prove));
            let reads = matches!(need, Need::On(Right::Log | Right::Read));
            return is_about_nodes || (reads && *ledger == LedgerName::system());
        }
        match need {
            Need::Nothing => true,
            Need::Known => is_known(),
            Need::On(Right::Prove | Right::Write) if ledger.is_registry() && self.may_announce(access) => {
                true
            }
            // Who are the nodes, whose are the keys, and which ledgers there are: clients need that to verify.
            Need::On(Right::Prove) if ledger.is_system() => is_known(),
            Need::On(Right::Log | Right::Read) if ledger.is_registry() => {
                may(Right::Read) || (name != ANONYMOUS && is_known())
            }
            // Backups and audits of all ledgers are not whole without it.
            Need::On(right @ (Right::Log | Right::Read)) if ledger.as_str() == LedgerName::AUDIT => {
                let is_on_all = |grant: &Grant| grant.ledger == "*" && grant.role().allows(right);
                may(right) || (name != ANONYMOUS && access.grants(name).iter().any(is_on_all))
            }
            Need::On(Right::Write) => may(Right::Write) || may(Right::Erase),
            Need::On(right) => may(right),
            Need::Create => self.is_operator || access.may_create(name, ledger),
            Need::Operate => may(Right::Operate),
            Need::Administer => may(Right::Administer),
        }
    }

    /// Whether the caller is known by a key or a certificate.
    pub(in crate::api) fn is_proven(&self) -> bool {
        self.name != ANONYMOUS || self.is_node
    }

    /// Whether the caller is told that there is this ledger.
    pub(in crate::api) fn sees(&self, access: &Access, ledger: &LedgerName) -> bool {
        !access.is_closed() || self.has(Need::On(Right::Prove), access, ledger)
    }

    /// Whether the caller may read a transaction of this author. Those of `anonymous`, from when the cluster was open, are nobody's
    /// own.
    pub(in crate::api) fn reads(
        &self,
        access: &Access,
        ledger: &LedgerName,
        (author, contents): (&str, bool),
    ) -> bool {
        let right = if contents { Right::Read } else { Right::Log };
        let is_own = author != ANONYMOUS && self.names().any(|name| name == author);
        !access.is_closed() || is_own || self.has(Need::On(right), access, ledger)
    }

    pub(super) fn refusal(&self, call: &str, need: Need, ledger: &LedgerName) -> Status {
        if self.is_cut_off {
            // Not a denial: the client is to go to another node.
            return Reason::NoLeader.refuse(
                "this node has had no leader since it started, or for a minute, so it cannot know who may still do what: ask another one",
            );
        }
        if need == Need::Administer {
            return Reason::OperatorOnly.refuse(format!(
                "{call} is for administrators: use an operator certificate (--cert and --cert-key; `quorate init` wrote one \
                 to the operator directory), or the key of a principal with the role administrator"
            ));
        }
        if need == Need::Operate || (need.is_of_operators() && !self.is_proven()) {
            return Reason::OperatorOnly.refuse(format!(
                "{call} is for operators: use an operator certificate (--cert and --cert-key; `quorate init` wrote one to the \
                 operator directory)"
            ));
        }
        if self.name != ANONYMOUS {
            let place = if need == Need::Known { String::new() } else { format!(" on ledger {ledger}") };
            return Reason::NotPermitted.refuse(format!(
                "{} may not do this{place} ({call}): an administrator can allow it (`quorate access grant`)",
                self.names().collect::<Vec<_>>().join(" and ")
            ));
        }
        let why = self.problem.as_deref().unwrap_or("it showed no key and no certificate");
        Reason::Unauthenticated.refuse(format!(
            "access control is enabled and this cluster does not know the caller: {why}; give an API key \
             (QUORATE_API_KEY_FILE, or `quorate login`), or the certificate that `quorate init` wrote to the client directory \
             (QUORATE_CERT, QUORATE_CERT_KEY)"
        ))
    }
}
