//! Latency, reordering and limited bandwidth: the kernel hands packets to this process, which releases each when it is due.

use std::{
    collections::BTreeMap,
    process::Command,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    thread::{self, JoinHandle},
    time::{Duration, Instant},
};

use nfq::{Message, Queue, Verdict};
use quorate_tests::clock::now;
use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;

use crate::{
    link::{Bottleneck, Link},
    network::{Network, run},
};

/// How many packets are held back at most; further ones are lost.
const HELD: u32 = 65_536;
/// How often they are looked at.
const TICK: Duration = Duration::from_micros(500);
/// The kernel reports the length of a packet only if some of it is copied.
const COPIED_BYTES: u16 = 20;
/// The queues of links are numbered from here, above those of single nodes.
const LINK_QUEUES: u64 = 256;

/// Delays packets until this is dropped.
#[derive(Debug)]
pub struct Delayed {
    /// The iptables rules that select them.
    rules: Vec<String>,
    stop: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

impl Delayed {
    /// Each packet to the node takes `delay` longer, and up to `jitter` more.
    ///
    /// # Panics
    /// If the kernel has no NFQUEUE.
    pub fn begin(id: u64, delay: Duration, jitter: Duration) -> Self {
        let mut random = ChaCha8Rng::seed_from_u64(0);
        Self::hold(id, &[format!("POSTROUTING -o v{id}")], TICK, move |_| {
            Some(now() + delay + random.random_range(Duration::ZERO..=jitter))
        })
    }

    /// Connects each of `some` nodes with each of `all` by such a link, behind a tail-drop queue. Clients are not affected.
    ///
    /// # Panics
    /// If the kernel has no NFQUEUE.
    pub fn links(some: &[u64], all: &[u64], link: Link) -> Self {
        let hosts =
            |ids: &[u64]| ids.iter().map(|id| Network::host(*id).to_string()).collect::<Vec<_>>().join(",");
        let packets = [(some, all), (all, some)]
            .map(|(from, to)| format!("FORWARD -s {} -d {}", hosts(from), hosts(to)));
        let tick = (link.round_trip / 16).clamp(TICK, TICK * 4);
        // On average a packet waits half a tick to be seen, and half a tick to be released.
        let delay = (link.round_trip / 2).saturating_sub(tick);
        let mut queues = BTreeMap::new();
        Self::hold(LINK_QUEUES + some[0], &packets, tick, move |packet| {
            let (direction, now) = ((packet.get_indev(), packet.get_outdev()), now());
            let queue = queues.entry(direction).or_insert_with(|| Bottleneck::new(link, now));
            (!queue.is_full(now)).then(|| queue.send(packet.get_original_len(), now) + delay)
        })
    }

    /// Holds each matching packet until the time that `due` returns, and drops it if there is none.
    fn hold(
        number: u64,
        packets: &[String],
        tick: Duration,
        due: impl FnMut(&Message) -> Option<Instant> + Send + 'static,
    ) -> Self {
        let number = u16::try_from(number).expect("a small cluster");
        let mut queue = Queue::open().expect("a netlink socket");
        queue.bind(number).expect("the kernel has NFQUEUE");
        queue.set_queue_max_len(number, HELD).expect("a queue");
        queue.set_copy_range(number, COPIED_BYTES).expect("a queue");
        // Single segments would overflow the netlink socket at high rates.
        queue.set_recv_gso(number, true).expect("a queue");
        queue.set_nonblocking(true);
        let stop = Arc::new(AtomicBool::new(false));
        let stopped = Arc::clone(&stop);
        let thread = thread::spawn(move || pass_late(&mut queue, tick, due, &stopped));
        let rule = |packets| format!("{packets} -j NFQUEUE --queue-num {number} --queue-bypass");
        let rules: Vec<String> = packets.iter().map(rule).collect();
        iptables("-A", &rules);
        Self { rules, stop, thread: Some(thread) }
    }
}

impl Drop for Delayed {
    fn drop(&mut self) {
        iptables("-D", &self.rules);
        self.stop.store(true, Ordering::Relaxed);
        self.thread.take().and_then(|thread| thread.join().ok());
    }
}

fn iptables(action: &str, rules: &[String]) {
    for rule in rules {
        run(Command::new("iptables-legacy").args(["-w", "-t", "mangle", action]).args(rule.split(' ')));
    }
}

/// Lets packets pass when they are due; all of them at the end.
fn pass_late(
    queue: &mut Queue,
    tick: Duration,
    mut due: impl FnMut(&Message) -> Option<Instant>,
    stop: &AtomicBool,
) {
    // Waiting for a CPU would add latency and loss. On Linux this applies to the calling thread alone.
    rustix::process::setpriority_process(None, -15).ok();
    let mut held: BTreeMap<(Instant, u64), Message> = BTreeMap::new();
    let mut count = 0;
    loop {
        let is_last = stop.load(Ordering::Relaxed);
        while let Ok(mut packet) = queue.recv() {
            if let Some(due) = due(&packet) {
                count += 1;
                held.insert((due, count), packet);
            } else {
                packet.set_verdict(Verdict::Drop);
                queue.verdict(packet).ok();
            }
        }
        while let Some(next) = held.first_entry().filter(|next| is_last || next.key().0 <= now()) {
            let mut packet = next.remove();
            packet.set_verdict(Verdict::Accept);
            queue.verdict(packet).ok();
        }
        if is_last {
            return;
        }
        thread::sleep(tick);
    }
}
