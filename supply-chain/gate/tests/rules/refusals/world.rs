//! Executes operations with the real applications on an in-memory cluster.

use std::collections::BTreeMap;
use std::error::Error;
use std::fs;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use futures::TryStreamExt as _;
use quorate_admin::retention::{self, Selection};
use quorate_base::time::clock;
use quorate_client::{
    Client, HistoryEntry, Ledger, LogIndex, LogRecord, Mark, Micros, OpKind, PutOptions, ReadOptions,
    Transaction,
};
use quorate_import::table::{self, Wrapper, WriteMode};
use quorate_import::{Source, import};
use quorate_keys::registry::{EVENT, RETRACTIONS};
use quorate_memory::MemoryCluster;
use quorate_notary::{Claim, NotarizeOptions, Notary, Retractable, Verdict};
use quorate_sigstore::{
    Attestations, Document, Log, PublicKey, Rule, SecretKey, Sequencer, Setup, Submission,
};
use rcgen::{KeyPair, PublicKeyData as _, SigningKey as _};
use serde_json::json;

use super::content::{Files, record};
use super::operation::{Age, Before, Execution, Marking, Operation, Step, Value};
use super::universe::{Actor, Key, Level, Name, SIGNERS, Sbom, View};

pub(super) const LEDGER: &str = "default";
/// Long, so that a busy machine causes no failure.
const TIMEOUT: Duration = Duration::from_secs(60);

pub(super) type Attempt = Result<(), Box<dyn Error>>;

pub(super) struct World {
    pub(super) files: Files,
    /// The client that observes. It writes nothing.
    pub(super) client: Client,
    cluster: MemoryCluster,
    is_hardened: bool,
    awaits_acceptance: bool,
    pub(super) clients: BTreeMap<Actor, Client>,
    sequencer: Sequencer,
    signing_keys: Vec<(Actor, KeyPair)>,
    /// The author of each step, and the index and time of its transactions.
    steps: Vec<(Actor, Vec<(LogIndex, Micros)>)>,
    unread: LogIndex,
    /// How far block time is ahead of the wall clock.
    advanced: Duration,
}

impl World {
    pub(super) async fn new(is_hardened: bool) -> Self {
        let cluster = MemoryCluster::new();
        let clients = BTreeMap::from(Actor::ALL.map(|actor| (actor, connect(&cluster, actor))));
        let files = Files::new();
        let directory = files.0.path().join("log");
        let setup = Setup { url: "https://log.example".to_owned(), directory, ..Setup::default() };
        let log = setup.run(&clients[&Actor::Administrator], Log::DEFAULT_LEDGER).await.unwrap();
        let signing_keys = Vec::from(
            SIGNERS.map(|party| (party, KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap())),
        );
        let register = |signers: &mut quorate_sigstore::Signers| {
            signing_keys.iter().try_for_each(|(party, key)| signers.allow(&party.principal(), &rule(key)))
        };
        log.change_signers(register).await.unwrap();
        let log_key = SecretKey::from_pem(&fs::read(setup.directory.join(Setup::KEY)).unwrap()).unwrap();
        for actor in Actor::ALL {
            actor.roles().into_iter().for_each(|role| cluster.grant(&actor.principal(), role));
        }
        cluster.close();
        if is_hardened {
            cluster.harden();
        }
        Self {
            files,
            client: clients[&Actor::Reader].clone(),
            cluster,
            is_hardened,
            awaits_acceptance: false,
            clients,
            sequencer: Sequencer::start(log, log_key).unwrap(),
            signing_keys,
            steps: Vec::new(),
            unread: LogIndex::default(),
            advanced: Duration::ZERO,
        }
    }

    /// Returns `None` if there is nothing to act on, such as a value to delete.
    pub(super) async fn step(&mut self, Step(actor, operation): &Step) -> Option<Execution> {
        self.begin(*actor);
        let before = self.before(operation).await;
        let result = self.execute(*actor, operation, before).await;
        let written = self.read_log().await;
        let result = result.map(|attempt| attempt.map_err(|error| error.to_string()))?;
        Some(Execution { before, result, written })
    }

    /// Starts a step, which [`Self::read_log`] ends.
    pub(super) fn begin(&mut self, actor: Actor) {
        self.steps.push((actor, Vec::new()));
    }

    /// The block time after this duration.
    pub(super) fn after(&self, duration: Duration) -> Micros {
        Micros::new(clock::now().get() + u64::try_from((self.advanced + duration).as_micros()).unwrap())
    }

    pub(super) fn advance(&mut self, by: Duration) {
        self.cluster.advance(by);
        self.advanced += by;
    }

    /// Moves block time forward to that of a world that has performed more steps.
    pub(super) fn catch_up(&mut self, later: &Self) {
        self.advance(later.advanced - self.advanced);
    }

    pub(super) async fn execute(
        &mut self,
        actor: Actor,
        operation: &Operation,
        before: Before,
    ) -> Option<Attempt> {
        let client = self.clients[&actor].clone();
        let ledger = client.ledger(LEDGER);
        let notary = Notary::new(ledger.clone());
        let plain = PutOptions::new();
        Some(match *operation {
            Operation::Notarize(view) => self.notarize(&notary, view, false, &[]).await,
            Operation::Retrust(view) => self.notarize(&notary, view, true, &[]).await,
            Operation::Attach(view, ref sboms) => self.notarize(&notary, view, false, sboms).await,
            Operation::Attest(name, sbom) => attest(ledger, Key::Attestation(name, sbom)).await,
            Operation::Withdraw(view, level) => self.withdraw(&notary, view, level).await,
            Operation::PutRecord(view, level, marking) => {
                let value = record(&self.files.artifact(view), level);
                self.put(&ledger, Key::Record(view.own()), value, plain, marking).await
            }
            Operation::Put(key, value, marking) => {
                self.put(&ledger, key, value.bytes(key), plain, marking).await
            }
            Operation::Amend(key, value, marking) => {
                self.put(&ledger, key, value.bytes(key), plain.amendment(), marking).await
            }
            Operation::Expire(key, value) => self.expire(&ledger, key, value).await,
            Operation::Delete(_) if !before.has_value => return None,
            Operation::Delete(key) => commit(&ledger, Transaction::new().delete(key.in_ledger())).await,
            Operation::Erase(key, age) => {
                let (write, _) = self.select(key.in_ledger(), age).await?;
                commit(&ledger, Transaction::new().erase(key.in_ledger(), write.revision)).await
            }
            Operation::Retention => self.retention(&ledger).await,
            Operation::Migrate => notary.migrate(false).await.map(drop).map_err(Into::into),
            Operation::Import(name) => self.import(&client, name).await?,
            Operation::Seal(_) | Operation::Unseal(_) if !before.was_written => return None,
            Operation::Seal(name) => commit(&ledger, Transaction::new().seal(name.artifact().key())).await,
            Operation::Unseal(name) => unseal(&ledger, name).await?,
            Operation::RetractDocument(view, key) => {
                let documents =
                    Retractable::Documents(self.files.artifact(view), vec![key.document_digest()]);
                retract(&notary, [documents]).await
            }
            Operation::RetractErased(view) => {
                retract(&notary, [Retractable::Erased(self.files.artifact(view))]).await
            }
            Operation::RetractAuthor(first) => {
                let (_, since) =
                    self.steps[first..].iter().find_map(|(_, transactions)| transactions.first())?;
                retract(&notary, [Retractable::Author(self.steps[first].0.principal(), *since)]).await
            }
            Operation::RetractTransactions(step) => {
                let transactions = self.steps[step].1.iter().rev();
                retract(&notary, transactions.map(|(index, _)| Retractable::Transaction(*index))).await
            }
            Operation::ForgeRetraction => {
                let all = json!({"transactions": [[0, u32::MAX]], "facts": []}).to_string();
                commit(&ledger, Transaction::new().put_reserved(RETRACTIONS.root(), all, plain.amendment()))
                    .await
            }
            Operation::Rotate(party) => self.rotate(&client, party).await,
            Operation::Sign(party, name) => self.sign(party, name).await,
            Operation::Restore => self.restore().then_some(Ok(()))?,
            Operation::AcceptRestore => self.accept_restore().then_some(Ok(()))?,
        })
    }

    /// Returns whether that was possible. A restored cluster has a new identity, so the observer gets a new client.
    pub(super) fn restore(&mut self) -> bool {
        if self.is_hardened || std::mem::replace(&mut self.awaits_acceptance, true) {
            return false;
        }
        self.cluster.mark_restore_pending();
        self.client = connect(&self.cluster, Actor::Reader);
        true
    }

    /// Returns whether there was a restore to accept.
    pub(super) fn accept_restore(&mut self) -> bool {
        std::mem::take(&mut self.awaits_acceptance).then(|| self.cluster.mark_restored()).is_some()
    }

    async fn put(
        &self,
        ledger: &Ledger,
        key: Key,
        value: Vec<u8>,
        options: PutOptions,
        marking: Marking,
    ) -> Attempt {
        let options = match marking {
            Marking::Approval => options.mark(Mark::Approval),
            Marking::Lift => options.mark(Mark::Lift),
            Marking::Unmarked | Marking::BeforeUpgrade => options,
        };
        self.cluster.set_before_upgrade(marking == Marking::BeforeUpgrade);
        let result = commit(ledger, Transaction::new().put_reserved(key.in_ledger(), value, options)).await;
        self.cluster.set_before_upgrade(false);
        result
    }

    async fn before(&self, operation: &Operation) -> Before {
        let Some(key) = operation.key() else { return Before::default() };
        let read = self.client.ledger(LEDGER).get(key.in_ledger(), ReadOptions::new()).await.unwrap();
        let value = read.value.as_ref().map(|value| &*value.value);
        let mut before = Before {
            was_written: read.written.is_some(),
            has_value: value.is_some(),
            holds_trusted_record: Verdict::of(key.in_ledger().as_ref(), value) == Verdict::Trusted,
            erased: None,
        };
        if let Operation::Erase(_, age) = operation
            && let Some((write, is_last)) = self.select(key.in_ledger(), *age).await
        {
            let writer =
                self.steps.iter().position(|(_, own)| own.iter().any(|(index, _)| *index == write.index));
            before.erased = Some((writer.unwrap(), is_last));
        }
        before
    }

    /// A value that is not erased yet, and whether it is the last one of its key.
    pub(super) async fn select(&self, key: quorate_keys::Key, age: Age) -> Option<(HistoryEntry, bool)> {
        let mut puts = self.client.ledger(LEDGER).history(key).oldest_first().all().await.unwrap();
        puts.retain(|write| write.kind == OpKind::Put);
        let last = puts.len().checked_sub(1)?;
        let position = if matches!(age, Age::Newest) { last } else { 0 };
        Some((puts.remove(position), position == last)).filter(|(write, _)| write.value.is_some())
    }

    /// Notes the transactions of the last step, and returns their keys.
    pub(super) async fn read_log(&mut self) -> Vec<String> {
        let mut keys = Vec::new();
        let ledger = self.client.ledger(LEDGER);
        let mut log = ledger.transactions(self.unread, None, false);
        while let Some(leaf) = log.try_next().await.unwrap() {
            let LogRecord::Transaction(transaction) = leaf else { continue };
            self.unread = transaction.index.next().unwrap();
            let written: Vec<_> =
                transaction.operations.iter().map(|it| it.key.escape_ascii().to_string()).collect();
            // The event that `retention` provides is not the actor's write.
            if !(written[0].starts_with(EVENT.prefix()) && transaction.operations[0].kind == OpKind::Put) {
                self.steps.last_mut().unwrap().1.push((transaction.index, transaction.time));
                keys.extend(written);
            }
        }
        keys
    }

    async fn notarize(&self, notary: &Notary, view: View, retrust: bool, sboms: &[Sbom]) -> Attempt {
        let write =
            |sbom: &Sbom| self.files.write(&format!("{sbom:?}.json"), &Key::SbomFile(*sbom).document_bytes());
        let sboms = sboms.iter().map(write).collect();
        let options = NotarizeOptions { sboms, retrust, ..NotarizeOptions::default() };
        notary.notarize(&vec![self.files.artifact(view)].into(), &options).await?;
        Ok(())
    }

    async fn withdraw(&self, notary: &Notary, view: View, level: Level) -> Attempt {
        let artifacts = vec![self.files.artifact(view)].into();
        match level {
            Level::Unsupported => notary.unsupport(&artifacts, &Claim::default()).await?,
            _ => notary.untrust(&artifacts, &Claim::default()).await?,
        };
        Ok(())
    }

    /// A document and its index entry keep their values, so that only the expiry damages them.
    async fn expire(&mut self, ledger: &Ledger, key: Key, value: Value) -> Attempt {
        let current =
            ledger.get(key.in_ledger(), ReadOptions::new()).await?.value.filter(|_| key.document().is_some());
        let bytes = current.map_or_else(|| value.bytes(key), |current| current.value.to_vec());
        let lifetime = Duration::from_secs(10);
        self.put(ledger, key, bytes, PutOptions::new().expires_at(self.after(lifetime)), Marking::Unmarked)
            .await?;
        self.advance(lifetime);
        Ok(())
    }

    async fn retention(&self, ledger: &Ledger) -> Attempt {
        let event =
            Transaction::new().put_reserved(EVENT.key("logins/1"), "personal data", PutOptions::new());
        self.clients[&Actor::Administrator].ledger(LEDGER).commit(event).await.unwrap();
        let everything =
            Selection { written: Some(Micros::new(0)..Micros::new(u64::MAX)), ..Selection::default() };
        let scope = retention::Scope::open(ledger, false).await?;
        let plan = retention::plan_trail(&scope, &everything, None).await?;
        plan.execute(std::future::pending(), drop).await?;
        Ok(())
    }

    /// Returns `None` if the import leaves the row out.
    async fn import(&self, client: &Client, name: Name) -> Option<Attempt> {
        let file = self.files.write("rows.jsonl", &record(&name.artifact(), Level::Trusted));
        let key = vec!["Hash".to_owned()];
        let table = table::Options { file, key, pad: None, write: WriteMode::Update, encoding: None };
        let source = Source::Jsonl(table, Wrapper::default());
        match import(client, &client.ledger(LEDGER), source, &quorate_import::Options::default(), |_| {})
            .await
        {
            Ok(report) => (report.written > 0).then_some(Ok(())),
            Err(error) => Some(Err(error.into())),
        }
    }

    async fn rotate(&mut self, client: &Client, party: Actor) -> Attempt {
        let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?;
        let log = Log::open(client.ledger(Log::DEFAULT_LEDGER)).await?;
        log.change_signers(|signers| signers.rotate(&party.principal(), &rule(&key))).await?;
        self.signing_keys.push((party, key));
        Ok(())
    }

    async fn sign(&self, party: Actor, name: Name) -> Attempt {
        for (_, key) in self.signing_keys.iter().filter(|(owner, _)| *owner == party) {
            let public_key = json!({"rawBytes": STANDARD.encode(key.subject_public_key_info())});
            let request = json!({"hashedRekordRequestV002": {
                "digest": name.digest().to_base64(),
                "signature": {
                    "content": STANDARD.encode(key.sign(&name.bytes())?),
                    "verifier": {"keyDetails": "PKIX_ECDSA_P256_SHA_256", "publicKey": public_key},
                },
            }});
            self.sequencer.submit(Submission::parse(request.to_string().as_bytes())?).await?;
        }
        Ok(())
    }
}

fn connect(cluster: &MemoryCluster, actor: Actor) -> Client {
    cluster.builder_as(&actor.principal()).timeout(TIMEOUT).build().unwrap()
}

fn rule(key: &KeyPair) -> Rule {
    Rule::key(&PublicKey::from_der(&key.subject_public_key_info()).unwrap())
}

pub(super) async fn commit(ledger: &Ledger, transaction: Transaction) -> Attempt {
    ledger.commit(transaction).await?;
    Ok(())
}

/// Returns `None` if there is no seal.
async fn unseal(ledger: &Ledger, name: Name) -> Option<Attempt> {
    let key = name.artifact().key();
    ledger.get(quorate_core::seal::seal_key(key.as_bytes()), ReadOptions::new()).await.unwrap().value?;
    Some(commit(ledger, Transaction::new().unseal(key)).await)
}

async fn attest(ledger: Ledger, key: Key) -> Attempt {
    let document = Document::parse_all(key.document_bytes())?.remove(0);
    let store = Attestations::open(ledger, None).await?;
    Ok(store.store(&store.verify(document, &[]).await?).await?)
}

/// It succeeds without a write if there is nothing to retract.
async fn retract(notary: &Notary, targets: impl IntoIterator<Item = Retractable>) -> Attempt {
    for target in targets {
        match notary.plan_retraction(&target).await {
            Ok(plan) if !plan.is_empty() => drop(notary.retract(&plan, "test").await?),
            Ok(_) | Err(quorate_notary::Error::NoSuchDocument { .. }) => {}
            Err(error) => return Err(error.into()),
        }
    }
    Ok(())
}
