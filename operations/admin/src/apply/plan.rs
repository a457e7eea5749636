//! Reads a cluster, and plans the steps that make it match a declaration. Whatever is refused, is refused here, before any write.

use std::collections::BTreeSet;

use futures::{StreamExt as _, stream};
use quorate_client::{Access, AccessChange, Client, LedgerInfo};
use quorate_config::nearest;
use quorate_core::system::access::FIRST_CLIENT;
use quorate_core::system::hardening::SystemRecords;
use quorate_core::system::login::issuer_key;
use quorate_sigstore::{Log, Signers};
use quorate_trail::names;

use super::access::AccessPlan;
use super::change::{Action, Change, Kind};
use super::declaration::{Declaration, Options, Undeclared};
use super::error::ApplyError;
use super::ledgers::{CONCURRENT_READS, is_junk, read_signers};
use super::roles::{Trails, is_first_client_unchanged};
use super::{history, signers};
use crate::access::{OpenRule, proven_access, refuse_open_rules, trails_under};
use crate::trail::{self, find};

/// Compares a declaration with a cluster, and applies it. The client must be that of an administrator.
#[derive(Debug, Clone, Copy)]
pub struct Reconciler<'a> {
    /// The cluster.
    pub client: &'a Client,
    /// What it should have.
    pub declaration: &'a Declaration,
    /// How it gets there.
    pub options: Options,
}

/// The difference between a declaration and a cluster.
#[derive(Debug, Default)]
pub struct Plan {
    /// The access that the plan is based on.
    pub access: Access,
    /// The undeclared access that stays.
    pub undeclared: Vec<Change>,
    /// The changes that cannot be made, because their ledger is frozen or dropped.
    pub blocked: Vec<Change>,
    /// What the declaration cannot change, but its author should know.
    pub warnings: Vec<String>,
    /// Whether it gives access while the history may still lack the revocations that a restore has lost.
    pub(super) is_restore_pending: bool,
    /// Whether the principal `client` is not declared, and is unchanged since the cluster was created.
    has_initial_client: bool,
    pub(super) steps: Vec<(Step, Vec<Change>)>,
}

/// A write, which is safe to repeat.
#[derive(Debug)]
pub(super) enum Step {
    CreateLedger(String),
    CreateTrail(String),
    ChangeAccess(AccessChange),
    ChangeSigners { log: String, from: Signers, to: Signers },
}

impl Plan {
    /// The changes, in the order in which they are made.
    pub fn changes(&self) -> impl Iterator<Item = &Change> {
        self.steps.iter().flat_map(|(_, changes)| changes)
    }

    /// Whether the cluster matches the declaration. With access control disabled, no declaration is in force.
    pub fn is_in_sync(&self) -> bool {
        self.changes().next().is_none()
            && self.undeclared.is_empty()
            && self.blocked.is_empty()
            && self.access.closed
    }

    /// The undeclared access that someone has granted, or that was deleted from the declaration. If there is any, the declaration
    /// is not in force.
    ///
    /// That leaves out the roles that a new cluster gives to `client`, because no first declaration would succeed otherwise.
    pub fn excess_access(&self) -> impl Iterator<Item = &Change> {
        self.undeclared
            .iter()
            .filter(|it| !(self.has_initial_client && it.kind == Kind::Principal && it.name == FIRST_CLIENT))
    }

    /// A ledger that accepts no writes must not hold up the other changes, among which may be revocations.
    fn push_unless_frozen(&mut self, ledger: Option<&LedgerInfo>, step: Step, mut changes: Vec<Change>) {
        if ledger.is_some_and(LedgerInfo::is_frozen) {
            self.blocked.extend(changes.extract_if(.., |change| change.action != Action::Keep));
        }
        self.push(step, changes);
    }

    fn push(&mut self, step: Step, changes: Vec<Change>) {
        let (kept, made): (Vec<_>, Vec<_>) = changes.into_iter().partition(|it| it.action == Action::Keep);
        self.undeclared.extend(kept);
        if !made.is_empty() {
            self.steps.push((step, made));
        }
    }
}

impl Reconciler<'_> {
    /// Compares the declaration with the cluster, and changes nothing.
    pub async fn plan(&self) -> Result<Plan, ApplyError> {
        let Self { client, declaration, options } = *self;
        let actual = client.cluster().name();
        if let Some(declared) = declaration.cluster.as_ref().filter(|declared| *declared != actual) {
            return Err(ApplyError::OtherCluster { declared: declared.clone(), actual: actual.to_owned() });
        }
        if options.undeclared == Undeclared::Prune && declaration.cluster.is_none() {
            return Err(ApplyError::UnnamedCluster(actual.to_owned()));
        }
        let mut plan = Plan::default();
        let mut records = None;
        let mut ledgers = Vec::new();
        if self.needs_proofs() {
            let (access, proven) = proven_access(client).await?;
            plan.access = access;
            records = Some(proven);
            ledgers = Box::pin(client.list_ledgers()).await?;
        } else {
            plan.access = client.list_access().await?;
        }

        let wanted: BTreeSet<&String> =
            declaration.ledgers.iter().chain(declaration.signers.keys()).collect();
        for name in wanted.into_iter().filter(|name| find(&ledgers, name).is_none()) {
            plan.push(Step::CreateLedger(name.clone()), vec![Change::create(Kind::Ledger, name)]);
        }
        let trails = Box::pin(self.plan_trails(&ledgers, &mut plan)).await?;
        Box::pin(self.plan_signers(&ledgers, &mut plan)).await?;
        // Last, so that nobody gets a role before the restrictions that go with it are in force.
        Box::pin(self.plan_access(&trails, records.as_ref(), &mut plan)).await?;
        if self.needs_proofs() {
            plan.warnings.extend(self.unknown_ledgers(&ledgers));
        }
        if !options.restore_revoked && plan.changes().any(Change::gives_access) {
            plan.is_restore_pending = client.restore().await?.is_some_and(|restore| !restore.accepted);
        }
        Ok(plan)
    }

    /// A controller must be able to change roles even while the cluster certifies nothing.
    fn needs_proofs(&self) -> bool {
        let Declaration { ledgers, trails, issuers, signers, .. } = self.declaration;
        let has_only_roles =
            ledgers.is_empty() && trails.is_empty() && issuers.is_empty() && signers.is_empty();
        self.options.undeclared != Undeclared::Ignore || !has_only_roles
    }

    async fn plan_trails(&self, ledgers: &[LedgerInfo], plan: &mut Plan) -> Result<Trails, ApplyError> {
        let mut trails = Trails::default();
        // Taking all roles away must work even if the trails cannot be read.
        if self.declaration.principals.values().any(|grants| !grants.is_empty()) {
            trails.all = trails_under(self.client, "*").await?;
        }
        for name in &self.declaration.trails {
            let (trail, is_complete) = trail::inspect(self.client, name, ledgers).await?;
            if !is_complete {
                plan.push(Step::CreateTrail(name.clone()), vec![Change::create(Kind::Trail, name)]);
            }
            trails.declared.push((name.clone(), trail.is_rotated()));
            if !trails.all.contains(name) {
                trails.all.push(name.clone());
            }
        }
        Ok(trails)
    }

    async fn plan_signers(&self, ledgers: &[LedgerInfo], plan: &mut Plan) -> Result<(), ApplyError> {
        let Declaration { signers: declared, ledgers: declared_ledgers, .. } = self.declaration;
        let mut logs: BTreeSet<&str> = declared.keys().map(String::as_str).collect();
        if self.options.undeclared != Undeclared::Ignore {
            logs.extend(declared_ledgers.iter().map(String::as_str).chain([Log::DEFAULT_LEDGER]));
        }
        let reads: Vec<_> = logs.iter().map(|log| read_signers(self.client, ledgers, log)).collect();
        let found: Vec<_> = stream::iter(reads).buffered(CONCURRENT_READS).collect().await;
        for (log, found) in logs.into_iter().zip(found) {
            let rules = declared.get(log).map_or(&[][..], Vec::as_slice);
            let (registry, from) = match found {
                Ok(Some((registry, signers))) => (Some(registry), signers),
                Ok(None) => (None, Signers::default()),
                Err(error) if rules.is_empty() && is_junk(&error) => {
                    plan.warnings.push(format!("the signers in ledger {log} were not compared: {error}"));
                    continue;
                }
                Err(error) => return Err(error.into()),
            };
            let mut changes = Vec::new();
            let prune = self.options.undeclared != Undeclared::Report;
            let to = signers::reconcile(log, rules, &from, prune, &mut changes)?;
            let needs_history = !self.options.restore_revoked && changes.iter().any(Change::gives_access);
            if let Some(registry) = registry.filter(|_| needs_history) {
                history::mark_signers(log, &from, &to, &Box::pin(registry.revisions()).await?, &mut changes);
            }
            for (name, definition) in rules.iter().filter(|(_, it)| from.is_untrusted(it.rule())) {
                plan.warnings.push(format!("signer {name}: {definition} stays untrusted"));
            }
            plan.push_unless_frozen(
                find(ledgers, log),
                Step::ChangeSigners { log: log.to_owned(), from, to },
                changes,
            );
        }
        Ok(())
    }

    async fn plan_access(
        &self,
        trails: &Trails,
        records: Option<&SystemRecords>,
        plan: &mut Plan,
    ) -> Result<(), ApplyError> {
        let Self { client, declaration, options } = *self;
        let now = &plan.access;
        let mut access =
            AccessPlan::new(declaration, now, trails, client.cluster().as_str(), options.undeclared)?;
        // A listing does not show a removed issuer, whose revision the write must name all the same.
        for issuer in &mut access.write.issuers {
            issuer.revision = records.map(|records| records.revision(&issuer_key(&issuer.name)));
        }
        if !options.is_operator {
            access.refuse_lockout(now, client.public_key().as_deref())?;
        }
        refuse_open_rules(now, &access.write)?;
        if !options.restore_revoked {
            history::mark_access(client, now, &mut access).await?;
        }
        let open_rules = declaration.issuers.values().flat_map(OpenRule::all_of);
        plan.warnings.extend(open_rules.map(|rule| format!("{rule}: {}", rule.advice())));
        plan.has_initial_client =
            !declaration.principals.contains_key(FIRST_CLIENT) && is_first_client_unchanged(now);
        if !now.closed {
            let warning =
                "access control is disabled, so anyone can read and write; `quorate access close` enables it";
            plan.warnings.push(warning.to_owned());
        }
        for name in
            now.disabled_issuers.iter().map(|it| &it.name).filter(|it| declaration.issuers.contains_key(*it))
        {
            plan.warnings.push(format!(
                "the issuer {name} stays disabled since the restore; `quorate access issuer enable {name}` enables it"
            ));
        }
        plan.push(Step::ChangeAccess(access.write), access.changes);
        Ok(())
    }

    /// A role can precede its ledger, but more often the name is misspelt.
    fn unknown_ledgers(&self, ledgers: &[LedgerInfo]) -> Vec<String> {
        let Declaration { ledgers: declared, trails, signers, principals, .. } = self.declaration;
        let existing = ledgers.iter().map(|ledger| &ledger.name);
        let known: Vec<_> =
            existing.chain(declared).chain(trails).chain(signers.keys()).map(String::as_str).collect();
        let mut warnings = Vec::new();
        for (name, grants) in principals {
            for ledger in grants.iter().map(|grant| grant.ledger.as_str()) {
                let is_one_ledger = !(ledger.is_empty() || ledger.starts_with('_') || ledger.ends_with('*'));
                if is_one_ledger && !known.contains(&names::of_control(ledger).unwrap_or(ledger)) {
                    let advice =
                        nearest(ledger, &known).map(|it| format!("; did you mean {it}?")).unwrap_or_default();
                    warnings.push(format!(
                        "{name} has a role on {ledger}, which neither exists nor is declared{advice}"
                    ));
                }
            }
        }
        warnings
    }
}
