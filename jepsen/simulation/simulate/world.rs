//! A cluster and its clients under turmoil. Time passes only here, and after each step the invariants are checked.

use std::{
    collections::BTreeMap,
    fs,
    hash::{DefaultHasher, Hash as _},
    path::{Path, PathBuf},
    rc::Rc,
    time::Duration,
};

use futures::{FutureExt as _, future::LocalBoxFuture};
use quorate_client::{ApiKey, Client};
use quorate_config::{
    cluster::SettingsFile,
    provision::{Plan, provision_unhardened},
};
use quorate_core::policy::Policy;
use quorate_runtime::clock::Clock;
use quorate_simulation::Invariants;
use tokio::sync::{mpsc, oneshot};
use turmoil::{Result, Sim, net::TcpStream};

use crate::{
    disk::End,
    host::Turmoil,
    kernel,
    machine::{self, Machine, name},
};

/// A step. Messages arrive between two of them; timers keep their milliseconds.
const TICK: Duration = Duration::from_millis(10);
/// The longest way of a message in a healthy network.
pub(crate) const LATENCY: Duration = Duration::from_millis(30);
/// How long anything may take once nothing is wrong.
const PATIENCE: Duration = Duration::from_secs(120);

pub(crate) struct World {
    pub(crate) sim: Sim<'static>,
    pub(crate) machines: BTreeMap<u64, Rc<Machine>>,
    pub(crate) folder: PathBuf,
    /// Of everything that was observed, and when.
    pub(crate) digest: DefaultHasher,
    invariants: Invariants,
    /// The administrator's key, if the cluster is hardened.
    operator: Option<ApiKey>,
    /// To the host of all clients.
    tasks: mpsc::UnboundedSender<LocalBoxFuture<'static, ()>>,
}

/// Does what `init` does to harden a cluster, but with Ed25519 keys: ECDSA keys and signatures use randomness that is not simulated.
fn harden(nodes: u64, folder: &Path) -> Result<ApiKey> {
    let operator = ApiKey::generate()?;
    let digits = |key: &ApiKey| key.public_key().map(|key| format!("{:x}", quorate_client::Bytes::from(key)));
    let section = format!(
        "\n[hardening]\noperator_key = \"{}\"\nrecovery_key = \"{}\"\nsigned_writes = true\n",
        digits(&operator)?,
        digits(&ApiKey::generate()?)?
    );
    for id in 1..=nodes {
        let file = folder.join(format!("node-{id}/cluster.toml"));
        fs::write(&file, fs::read_to_string(&file)? + &section)?;
    }
    Ok(operator)
}

impl World {
    /// Starts the nodes of a new cluster. Once in a process, after [`kernel::start`].
    pub(crate) fn new(nodes: u64, hardened: bool, folder: &Path) -> Result<Self> {
        quorate_runtime::host::simulate(&Turmoil);
        let plan = Plan {
            name: "test.example/simulation".to_owned(),
            nodes: (1..=nodes).map(|id| machine::plan(id, id)).collect(),
            data_dir: "data".into(),
            settings: SettingsFile::default(),
            open: true,
        };
        provision_unhardened(&plan, folder, Clock::system().now())?;
        let operator = hardened.then(|| harden(nodes, folder)).transpose()?;
        let mut sim = turmoil::Builder::new()
            .rng_seed(kernel::random(0..u64::MAX))
            .simulation_duration(Duration::MAX)
            .tick_duration(TICK)
            .max_message_latency(LATENCY)
            .tcp_capacity(4_096)
            .enable_random_order()
            .build();
        let mut machines = BTreeMap::new();
        for id in 1..=nodes {
            let machine = Rc::new(Machine::new(machine::configuration(&folder.join(format!("node-{id}")))?));
            machine.prepare();
            machines.insert(id, Rc::clone(&machine));
            sim.host(name(id), move || Rc::clone(&machine).run());
        }
        let (tasks, mut given) = mpsc::unbounded_channel();
        sim.client("clients", async move {
            while let Some(task) = given.recv().await {
                tokio::task::spawn_local(task);
            }
            Ok(())
        });
        let (digest, invariants) = Default::default();
        Ok(Self { sim, machines, folder: folder.to_owned(), digest, invariants, operator, tasks })
    }

    pub(crate) fn all(&self) -> Vec<u64> {
        self.machines.keys().copied().collect()
    }

    pub(crate) fn leader(&self) -> Option<u64> {
        self.all()
            .into_iter()
            .find(|id| self.machines[id].observer.borrow().as_ref().is_some_and(|node| node.leads()))
    }

    /// A new client that knows these machines, and the policy of the founders.
    pub(crate) fn client(&mut self, machines: &[u64]) -> Result<Client> {
        let policy = Policy::parse(&fs::read_to_string(self.folder.join("client/_system.policy"))?)?;
        let client =
            Client::builder().endpoints(machines.iter().copied().map(machine::endpoint)).policy(policy);
        // Without TLS, no key can approve a removal. In a hardened cluster, every client has the key that does.
        let client = if self.operator.is_none() { client.accept_weaker_sets() } else { client };
        let mut client = client.connect_with(|host, port| TcpStream::connect(format!("{host}:{port}")));
        if let Some(key) = &self.operator {
            // Connections stay in plaintext, but a client takes the key that signs from its TLS settings.
            client = client.ca_pem(fs::read(self.folder.join("client/authority.crt"))?).api_key(key.clone());
        }
        Ok(self.call("a client", async { client.build() })??)
    }

    /// Starts the node on a machine, unless it runs.
    pub(crate) fn start(&mut self, id: u64) {
        if self.machines[&id].process.borrow().is_none() {
            self.machines[&id].prepare();
            self.sim.bounce(name(id));
        }
    }

    /// Ends the node on a machine now, if it runs.
    pub(crate) fn end(&mut self, id: u64, end: End) {
        let machine = &self.machines[&id];
        machine.troubles().doom = None;
        let Some(process) = machine.process.take() else { return };
        process.end_now(end);
        match end {
            End::Killed => self.sim.bounce(name(id)),
            End::PowerCut { .. } => self.sim.crash(name(id)),
        }
        machine.clear(&process);
    }

    fn step(&mut self) -> Result {
        kernel::advance(TICK);
        self.sim.step()?;
        for id in self.all() {
            let end =
                self.machines[&id].process.borrow().as_ref().and_then(|process| process.end.get().copied());
            match end {
                Some(end) => self.end(id, end),
                None => self.check(id).map_err(|wrong| format!("{}: {wrong}", name(id)))?,
            }
        }
        Ok(())
    }

    fn check(&mut self, id: u64) -> Result {
        let machine = &self.machines[&id];
        if let Some(fault) = machine.fault().filter(|_| !machine.is_excused.get()) {
            return Err(format!("the node has stopped: {fault}").into());
        }
        if let Some(observer) = machine.observer.borrow_mut().as_mut()
            && let Some(seen) = observer.observe()?
        {
            tracing::debug!(?seen);
            (kernel::elapsed(), &seen).hash(&mut self.digest);
            self.invariants.check(&seen)?;
        }
        Ok(())
    }

    pub(crate) fn pass(&mut self, time: Duration) -> Result {
        let end = kernel::elapsed() + time;
        while kernel::elapsed() < end {
            self.step()?;
        }
        Ok(())
    }

    /// Lets time pass until `found` gives something. It is an error if that takes minutes.
    pub(crate) fn wait_for<T>(&mut self, what: &str, mut found: impl FnMut(&Self) -> Option<T>) -> Result<T> {
        let end = kernel::elapsed() + PATIENCE;
        while kernel::elapsed() < end {
            if let Some(found) = found(self) {
                return Ok(found);
            }
            self.step()?;
        }
        Err(format!("waited {PATIENCE:?} for {what}").into())
    }

    /// Begins a task on the host of the clients.
    pub(crate) fn spawn<T: 'static>(&self, task: impl Future<Output = T> + 'static) -> oneshot::Receiver<T> {
        let (done, result) = oneshot::channel();
        self.tasks
            .send(task.map(|result| drop(done.send(result))).boxed_local())
            .expect("that host never ends");
        result
    }

    /// Lets time pass until such a task has ended.
    pub(crate) fn call<T: 'static>(
        &mut self,
        what: &str,
        task: impl Future<Output = T> + 'static,
    ) -> Result<T> {
        let mut result = self.spawn(task);
        self.wait_for(what, |_| result.try_recv().ok())
    }

    /// Makes a call again while the cluster is unavailable or refuses.
    pub(crate) fn insist<T: 'static>(
        &mut self,
        what: &str,
        call: impl AsyncFn() -> std::result::Result<T, quorate_client::Error> + 'static,
    ) -> Result<T> {
        let end = kernel::elapsed() + PATIENCE * 3 / 4;
        let insisting = async move {
            loop {
                match call().await {
                    Err(quorate_client::Error::Unavailable { .. } | quorate_client::Error::Rejected(_))
                        if kernel::elapsed() < end =>
                    {
                        tokio::time::sleep(Duration::from_millis(500)).await;
                    }
                    ended => return ended,
                }
            }
        };
        Ok(self.call(what, insisting)?.map_err(|error| format!("{what}: {error}"))?)
    }
}
