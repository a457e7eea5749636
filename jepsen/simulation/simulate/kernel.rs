//! The simulated operating system: time, chance, and the processes whose clocks and syncs go wrong.

use std::{
    cell::{Cell, RefCell},
    collections::HashMap,
    os::fd::BorrowedFd,
    path::PathBuf,
    sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError},
    time::Duration,
};

use rand::{
    RngExt as _, SeedableRng as _,
    distr::uniform::{SampleRange, SampleUniform},
};
use rand_chacha::ChaCha8Rng;
use tokio::runtime::{Handle, Id};

use crate::disk::{self, End};

/// The wall time at which each run begins: 2027-01-01.
const BEGINNING: Duration = Duration::from_secs(1_798_761_600);

thread_local! {
    /// `None` on all threads but the simulated one.
    static ELAPSED: Cell<Option<Duration>> = const { Cell::new(None) };
    static RANDOM: RefCell<ChaCha8Rng> = RefCell::new(ChaCha8Rng::seed_from_u64(0));
    /// Each process has a runtime of its own.
    static PROCESSES: RefCell<HashMap<Id, Arc<Process>>> = RefCell::default();
}

/// Makes this thread the simulated one. It must not have drawn random numbers yet, as it does for its first hash map.
pub(crate) fn start(seed: u64) {
    RANDOM.set(ChaCha8Rng::seed_from_u64(seed));
    ELAPSED.set(Some(Duration::ZERO));
    quorate_system_calls::replace(&Kernel);
}

pub(crate) fn elapsed() -> Duration {
    ELAPSED.get().unwrap_or_default()
}

pub(crate) fn advance(time: Duration) {
    ELAPSED.set(Some(elapsed() + time));
}

pub(crate) fn random<T: SampleUniform>(range: impl SampleRange<T>) -> T {
    RANDOM.with_borrow_mut(|random| random.random_range(range))
}

pub(crate) fn one_in(times: u32) -> bool {
    random(0..times) == 0
}

/// What is wrong with a machine.
#[derive(Debug, Default)]
pub(crate) struct Troubles {
    pub(crate) clock_ahead_us: i64,
    /// Since when the clock gains a tenth besides.
    pub(crate) drifts_since: Option<Duration>,
    pub(crate) sync_delay: Duration,
    /// Its process ends like this in a sync, after so many others.
    pub(crate) doom: Option<(End, u32)>,
}

/// A node from one start to its end.
#[derive(Debug)]
pub(crate) struct Process {
    pub(crate) data: PathBuf,
    /// Where the next process finds what is left of the data.
    pub(crate) remains: PathBuf,
    pub(crate) troubles: Arc<Mutex<Troubles>>,
    /// Once it is set, its tasks may run to the end of the step, but nothing that they do leaves the process.
    pub(crate) end: OnceLock<End>,
}

impl Process {
    /// The current runtime is that of this process.
    pub(crate) fn enter(self: &Arc<Self>) {
        PROCESSES.with_borrow_mut(|all| all.insert(Handle::current().id(), Arc::clone(self)));
    }

    /// `None` for clients.
    pub(crate) fn current() -> Option<Arc<Self>> {
        let runtime = Handle::try_current().ok()?.id();
        PROCESSES.with_borrow(|all| all.get(&runtime).cloned())
    }

    pub(crate) fn troubles(&self) -> MutexGuard<'_, Troubles> {
        self.troubles.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn end_now(&self, end: End) {
        self.troubles().doom = None;
        if self.end.set(end).is_ok() && self.data.exists() {
            disk::remains(&self.data, &self.remains, end).expect("room for a copy");
        }
    }

    fn before_sync(&self) {
        let doom = self.troubles().doom;
        match doom {
            Some((end, 0)) => self.end_now(end),
            Some((end, syncs)) => self.troubles().doom = Some((end, syncs - 1)),
            None => {}
        }
    }
}

struct Kernel;

impl quorate_system_calls::Kernel for Kernel {
    fn is_simulated(&self) -> bool {
        ELAPSED.get().is_some()
    }

    fn monotonic(&self) -> Duration {
        BEGINNING + elapsed()
    }

    fn wall(&self) -> Duration {
        let Some(process) = Process::current() else { return self.monotonic() };
        let Troubles { clock_ahead_us, drifts_since, .. } = *process.troubles();
        let time = self.monotonic() + drifts_since.map_or(Duration::ZERO, |since| (elapsed() - since) / 10);
        let error = Duration::from_micros(clock_ahead_us.unsigned_abs());
        if clock_ahead_us < 0 { time - error } else { time + error }
    }

    fn random_byte(&self) -> u8 {
        random(0..=u8::MAX)
    }

    fn sync(&self, file: BorrowedFd<'_>) {
        if let Some(process) = Process::current() {
            process.before_sync();
        }
        disk::sync(file);
    }
}
