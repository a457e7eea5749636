//! Random sequences of administrative commands against a real node, compared with a model of who may do what.
//!
//! The model keeps every credential that was ever handed out. After each command, all of them try to read and write, and every
//! subject that ever had a rule tries to log in. `QUORATE_TEST_SEED` selects another sequence.

use std::{collections::BTreeMap, fs, time::Duration};

use futures::future::join_all;
use quorate_client::{AccessChange, ApiKey, Client, Error, ReadOptions, Transaction};
use quorate_core::system::login::audience_for;
use quorate_tests::{cluster::Cluster, shell::Ran};
use rand::{RngExt as _, SeedableRng as _, seq::IndexedRandom as _};
use rand_chacha::ChaCha8Rng;

use super::support::{ISSUER_URL, TokenSigner, node, ok, operator, restore, run};

const NAMES: [&str; 2] = ["a", "b"];
const ROLES: [&str; 3] = ["reader", "writer", "notary"];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Step {
    /// Gives a name to a new owner.
    Add,
    Grant,
    Rotate,
    AddCertificate,
    /// Registers any earlier key again, as a setup script does that runs twice.
    RegisterAgain,
    AddRule,
    LogIn,
    RevokeRole,
    RevokeKey,
    RevokeAll,
    RemoveIssuer,
    Restore,
    EnableIssuer,
}

/// Every round has these steps, in random order, so that a short run has each kind.
const ROUND: [Step; 17] = {
    use Step::*;
    [
        Add,
        Add,
        Grant,
        Grant,
        Rotate,
        AddCertificate,
        RegisterAgain,
        RegisterAgain,
        AddRule,
        AddRule,
        LogIn,
        RevokeRole,
        RevokeKey,
        RevokeAll,
        RemoveIssuer,
        Restore,
        EnableIssuer,
    ]
};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Standing {
    Valid,
    /// Invalid since a restore, until it is registered again.
    Lapsed,
    Revoked,
}

struct Holder {
    key: ApiKey,
    name: &'static str,
    standing: Standing,
    is_login: bool,
}

#[derive(Default)]
struct Principal {
    roles: Vec<&'static str>,
    had_roles: bool,
    must_sign: bool,
}

struct World {
    cluster: Cluster,
    signer: TokenSigner,
    random: ChaCha8Rng,
    principals: BTreeMap<&'static str, Principal>,
    holders: Vec<Holder>,
    /// By subject: the principal, or `None` once the rule is removed.
    rules: Vec<Option<&'static str>>,
    is_issuer_disabled: bool,
    /// The planted fault: `revoke --all` leaves the issuer's rules.
    forgets_rules: bool,
}

impl World {
    fn new(seed: u64, forgets_rules: bool) -> Self {
        Self {
            cluster: node(),
            signer: TokenSigner::new(),
            random: ChaCha8Rng::seed_from_u64(seed),
            principals: NAMES.map(|name| (name, Principal::default())).into(),
            holders: Vec::new(),
            rules: Vec::new(),
            is_issuer_disabled: false,
            forgets_rules,
        }
    }

    /// Runs a command. The cluster may refuse it, and then nothing must change.
    fn administer(&self, command: &str) -> Option<Ran> {
        let ran = run(&operator(&self.cluster), &format!("access {command}"));
        println!("access {command}: {}", ran.code);
        assert!([0, 2, 4].contains(&ran.code), "{command}: {ran:?}");
        (ran.code == 0).then_some(ran)
    }

    fn principal(&mut self, name: &str) -> &mut Principal {
        self.principals.get_mut(name).unwrap()
    }

    fn client(&self, key: &ApiKey) -> Client {
        let client = Client::builder().endpoints(self.cluster.endpoints()).policy(self.cluster.policy());
        client
            .ca_pem(self.cluster.authority_pem())
            .api_key(key.clone())
            .timeout(Duration::from_secs(30))
            .build()
            .unwrap()
    }

    /// Whatever the commands have left behind, applying its export changes nothing, so the model stays as it is.
    fn apply_export(&self) {
        let operator = operator(&self.cluster);
        let file = ok(&operator, "apply --export").stdout;
        fs::write(self.cluster.path().join("export.toml"), &file).unwrap();
        let applied = ok(&operator, "apply export.toml --prune");
        assert!(applied.stdout.starts_with("nothing to change"), "{file}\n{applied:?}");
    }

    async fn step(&mut self, step: Step) {
        self.apply_export();
        let (name, role) =
            (*NAMES.choose(&mut self.random).unwrap(), *ROLES.choose(&mut self.random).unwrap());
        let grant = format!("{name} --role {role} --ledger default");
        let holder = (!self.holders.is_empty()).then(|| self.random.random_range(0..self.holders.len()));
        match (step, holder) {
            (Step::Add, _) => {
                let sign = if self.random.random_bool(0.5) { " --sign" } else { "" };
                let Some(ran) = self.administer(&format!("add {grant}{sign}")) else { return };
                if self.principals[name].had_roles {
                    self.shut_out(name);
                }
                *self.principal(name) = Principal { roles: vec![role], had_roles: true, must_sign: false };
                self.hand_out(name, ran.stdout.parse().unwrap(), &ran);
            }
            (Step::Grant, _) if self.administer(&format!("grant {grant}")).is_some() => {
                self.principal(name).roles.push(role);
                self.principal(name).had_roles = true;
            }
            (Step::Rotate, _) => {
                let Some(ran) = self.administer(&format!("key {name}")) else { return };
                self.hand_out(name, ran.stdout.parse().unwrap(), &ran);
            }
            (Step::AddCertificate, _) => {
                let key = ApiKey::generate().unwrap();
                let Some(ran) = self.register(name, &key) else { return };
                self.hand_out(name, key, &ran);
            }
            (Step::RegisterAgain, Some(holder)) => self.register_again(holder),
            (Step::AddRule, _) => self.add_rule(name),
            (Step::LogIn, _) => self.keep_login().await,
            (Step::RevokeRole, _) if self.administer(&format!("revoke {grant}")).is_some() => {
                self.principal(name).roles.retain(|own| *own != role);
            }
            (Step::RevokeKey, Some(holder)) => self.revoke_key(holder),
            (Step::RevokeAll, _) => self.revoke_all(name).await,
            (Step::RemoveIssuer, _)
                if self.administer(&format!("issuer remove ci --name {name}")).is_some() =>
            {
                self.rules.iter_mut().for_each(|rule| *rule = rule.filter(|own| *own != name));
                let logins = self.holders.iter_mut().filter(|holder| holder.is_login && holder.name == name);
                logins
                    .filter(|login| login.standing == Standing::Valid)
                    .for_each(|login| login.standing = Standing::Revoked);
            }
            (Step::Restore, _) => self.restore(),
            (Step::EnableIssuer, _) if self.administer("issuer enable ci").is_some() => {
                self.is_issuer_disabled = false
            }
            _ => {}
        }
    }

    /// The duty to sign begins and ends only where a command says so.
    fn note_duty(&mut self, name: &str, ran: &Ran) {
        let ends = ran.stderr.contains("can now write unsigned") || ran.stderr.contains("no longer has to");
        let duty = &mut self.principal(name).must_sign;
        *duty = (*duty || ran.stderr.contains("writes only with a signing key")) && !ends;
    }

    fn hand_out(&mut self, name: &'static str, key: ApiKey, ran: &Ran) {
        self.note_duty(name, ran);
        self.holders.push(Holder { key, name, standing: Standing::Valid, is_login: false });
    }

    fn register(&self, name: &str, key: &ApiKey) -> Option<Ran> {
        fs::write(self.cluster.path().join("key.crt"), key.to_pem().unwrap().0).unwrap();
        self.administer(&format!("key {name} --certificate key.crt"))
    }

    fn register_again(&mut self, holder: usize) {
        let Holder { ref key, name, standing, is_login } = self.holders[holder];
        // Registering a valid key would only change its settings.
        if standing == Standing::Valid || (is_login && standing == Standing::Lapsed) {
            return;
        }
        let Some(ran) = self.register(name, key) else { return };
        self.note_duty(name, &ran);
        if standing == Standing::Lapsed {
            self.holders[holder].standing = Standing::Valid;
        }
    }

    fn add_rule(&mut self, name: &'static str) {
        self.signer.write_keys(&self.cluster, "keys.json");
        let issuer = format!("issuer add ci --url {ISSUER_URL} --keys-file keys.json --key-in-audience");
        self.administer(&format!("{issuer} --name {name} --claim sub={}", self.rules.len())).unwrap();
        if std::mem::take(&mut self.is_issuer_disabled) {
            self.rules.fill(None);
        }
        self.rules.push(Some(name));
    }

    async fn log_in(&self, subject: usize) -> Option<ApiKey> {
        let key = ApiKey::generate().unwrap();
        let client = self.client(&key);
        let token = self.signer.token(
            &subject.to_string(),
            &audience_for(client.cluster().as_ref(), &key.id().unwrap()),
            3_000,
        );
        is_allowed(client.login(&key, &token).await).then_some(key)
    }

    async fn keep_login(&mut self) {
        let Some((subject, Some(name))) = self.rules.iter().copied().enumerate().next_back() else { return };
        if let Some(key) = self.log_in(subject).await {
            self.holders.push(Holder { key, name, standing: Standing::Valid, is_login: true });
        }
    }

    fn revoke_key(&mut self, holder: usize) {
        let name = self.holders[holder].name;
        let Some(ran) =
            self.administer(&format!("revoke {name} --key {}", self.holders[holder].key.id().unwrap()))
        else {
            return;
        };
        self.note_duty(name, &ran);
        self.holders[holder].standing = Standing::Revoked;
    }

    async fn revoke_all(&mut self, name: &'static str) {
        let (cert, key) = ["crt", "key"]
            .map(|end| fs::read(self.cluster.path().join(format!("operator/operator.{end}"))).unwrap())
            .into();
        let client = Client::builder().endpoints(self.cluster.endpoints()).policy(self.cluster.policy());
        let client = client.ca_pem(self.cluster.authority_pem()).identity_pem(cert, key).build().unwrap();
        let mut issuers = client.list_access().await.unwrap().issuers;
        if self.administer(&format!("revoke {name} --all")).is_none() {
            return;
        }
        self.shut_out(name);
        self.principal(name).roles.clear();
        self.principal(name).must_sign = false;
        if self.forgets_rules && !issuers.is_empty() {
            issuers[0].revision = None;
            client.change_access(AccessChange { issuers, ..AccessChange::default() }).await.unwrap();
        }
    }

    fn shut_out(&mut self, name: &str) {
        self.rules.iter_mut().for_each(|rule| *rule = rule.filter(|own| *own != name));
        self.holders.iter_mut().filter(|holder| holder.name == name).for_each(|holder| {
            holder.standing = if holder.is_login && holder.standing == Standing::Lapsed {
                Standing::Lapsed
            } else {
                Standing::Revoked
            };
        });
    }

    fn restore(&mut self) {
        ok(&operator(&self.cluster), "backup create --out backup");
        self.cluster = restore(&self.cluster, &[]);
        self.is_issuer_disabled = self.rules.iter().any(Option::is_some);
        let valid = self.holders.iter_mut().filter(|holder| holder.standing == Standing::Valid);
        valid.for_each(|holder| holder.standing = Standing::Lapsed);
    }

    /// Everything in which the cluster differs from the model.
    async fn differences(&self) -> Vec<String> {
        let keys =
            join_all(self.holders.iter().enumerate().map(|(number, holder)| self.try_key(number, holder)));
        let logins = join_all(self.rules.iter().enumerate().map(async |(subject, rule)| {
            let may =
                rule.is_some_and(|name| !self.is_issuer_disabled && !self.principals[name].roles.is_empty());
            difference(&format!("subject {subject} logs in"), may, self.log_in(subject).await.is_some())
        }));
        let (keys, logins) = tokio::join!(keys, logins);
        keys.into_iter().flatten().chain(logins).flatten().collect()
    }

    async fn try_key(&self, number: usize, holder: &Holder) -> [Option<String>; 2] {
        let (principal, ledger) = (&self.principals[holder.name], self.client(&holder.key).ledger("default"));
        let has = |role| {
            holder.standing == Standing::Valid
                && principal.roles.iter().any(|own| [role, "notary"].contains(own))
        };
        let may_write = has("writer") && (holder.key.is_signing_key() || !principal.must_sign);
        let (read, written) = tokio::join!(
            ledger.get("k", ReadOptions::new()),
            ledger.commit(Transaction::new().put("k", "v"))
        );
        let who = format!("key {number} of {} ({:?})", holder.name, holder.standing);
        [
            difference(&format!("{who} reads"), has("reader"), is_allowed(read)),
            difference(&format!("{who} writes"), may_write, is_allowed(written)),
        ]
    }
}

fn is_allowed<T>(result: Result<T, Error>) -> bool {
    match result {
        Ok(_) => true,
        Err(Error::Denied { .. }) => false,
        Err(error) => panic!("neither allowed nor denied: {error}"),
    }
}

fn difference(what: &str, expected: bool, found: bool) -> Option<String> {
    (expected != found).then(|| {
        format!(
            "{what}: {}",
            if found { "allowed, but the model denies it" } else { "denied, but the model allows it" }
        )
    })
}

/// The differences after the first step that has any.
async fn first_differences(seed: u64, rounds: usize, forgets_rules: bool) -> Vec<String> {
    let mut world = World::new(seed, forgets_rules);
    for _ in 0..rounds {
        let steps: Vec<Step> = ROUND.sample(&mut world.random, ROUND.len()).copied().collect();
        for step in steps {
            world.step(step).await;
            let differences = world.differences().await;
            if !differences.is_empty() {
                return differences;
            }
        }
    }
    Vec::new()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nobody_has_access_that_the_model_denies() {
    let seed = std::env::var("QUORATE_TEST_SEED").map_or(1, |seed| seed.parse().unwrap());
    assert_eq!(first_differences(seed, 3, false).await, [""; 0], "seed {seed}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_model_finds_rules_that_outlive_a_revocation() {
    let differences = first_differences(2, 3, true).await;
    assert!(
        differences.iter().any(|found| found.ends_with("logs in: allowed, but the model denies it")),
        "{differences:?}"
    );
}
