//! Which process holds the lock of an archive, and whether it still runs.
//!
//! The lock object contains the holder, in the lines that earlier releases read, and then its lease as JSON.
//! Times are seconds since the Unix epoch, by the clock of the store.

use std::{
    fs, process,
    sync::atomic::{AtomicU64, Ordering},
};

use serde::{Deserialize, Serialize};

/// A process, described so that another one on the same machine can tell whether it still runs.
#[derive(Debug, Clone, PartialEq, Eq, derive_more::Display)]
#[display("process {process} on {host}")]
pub(crate) struct Holder {
    host: String,
    /// Changes with every boot.
    boot: String,
    /// The namespace in which process ids are counted: containers have their own.
    space: String,
    process: u32,
    /// When it was started, in ticks after boot, because process ids are used again.
    started: String,
    /// Which of its locks this is.
    number: u64,
}

/// How many locks this process has asked for.
static LOCKS: AtomicU64 = AtomicU64::new(0);

impl Holder {
    /// This process.
    pub(crate) fn this() -> Self {
        let read = |name| read_proc(name).unwrap_or_default().trim().to_owned();
        let space = proc_path("self/ns/pid").and_then(|path| fs::read_link(path).ok());
        Self {
            host: read("sys/kernel/hostname"),
            boot: read("sys/kernel/random/boot_id"),
            space: space.unwrap_or_default().display().to_string(),
            process: process::id(),
            started: started(process::id()).unwrap_or_default(),
            number: LOCKS.fetch_add(1, Ordering::Relaxed),
        }
    }

    pub(crate) fn to_text(&self) -> String {
        let Self { host, boot, space, process, started, number } = self;
        format!(
            "host {host}\nboot {boot}\nspace {space}\nprocess {process}\nstarted {started}\nnumber {number}\n"
        )
    }

    pub(crate) fn parse(text: &str) -> Option<Self> {
        let mut lines = text.lines();
        let mut field = |name: &str| lines.next()?.strip_prefix(name)?.strip_prefix(' ').map(str::to_owned);
        Some(Self {
            host: field("host")?,
            boot: field("boot")?,
            space: field("space")?,
            process: field("process")?.parse().ok()?,
            started: field("started")?,
            number: field("number")?.parse().ok()?,
        })
    }

    /// Whether this process is known to have ended, as seen from `here`.
    pub(crate) fn ended_on(&self, here: &Self) -> bool {
        // A host name alone proves nothing: a Pod keeps its name on another machine.
        let is_visible = (&self.host, &self.boot, &self.space) == (&here.host, &here.boot, &here.space);
        is_visible && !self.boot.is_empty() && started(self.process).as_ref() != Some(&self.started)
    }
}

/// When a process was started, in ticks after boot; `None` if there is none. The field is the 22nd of proc(5)'s `stat`, the
/// 20th behind the name in parentheses.
fn started(process: u32) -> Option<String> {
    let stat = read_proc(&format!("{process}/stat"))?;
    let (_, fields) = stat.rsplit_once(')')?;
    fields.split_whitespace().nth(19).map(str::to_owned)
}

fn read_proc(name: &str) -> Option<String> {
    fs::read_to_string(proc_path(name)?).ok()
}

/// On systems other than Linux a holder has no boot id, so it is never known to have ended.
fn proc_path(name: &str) -> Option<String> {
    cfg!(target_os = "linux").then(|| format!("/proc/{name}"))
}

const LEASE: &str = "lease ";

/// The store's times are rounded to seconds.
const ROUNDING: u64 = 2;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Terms {
    /// Identifies one acquisition of the lock.
    pub(crate) token: u64,
    /// How long after this write the lease lapses.
    pub(crate) seconds: u64,
    /// Makes each write differ from the previous one.
    pub(crate) renewal: u64,
    /// When the version that this one replaces was written.
    pub(crate) follows: Option<u64>,
    /// When the request expires with which the holder is about to remove an object.
    pub(crate) removes_until: Option<u64>,
    /// The manifest that the holder is about to write.
    pub(crate) publishes: Option<Publication>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Publication {
    /// The ETag of the present manifest, if there is one.
    pub(crate) replaces: Option<String>,
    pub(crate) manifest: String,
}

impl Terms {
    /// `None` for the lock of an earlier release, which has no lease.
    pub(crate) fn parse(lock: &[u8]) -> Option<Self> {
        serde_json::from_str(str::from_utf8(lock).ok()?.lines().find_map(|line| line.strip_prefix(LEASE))?)
            .ok()
    }

    pub(crate) fn encode(&self, holder: &Holder) -> serde_json::Result<Vec<u8>> {
        Ok(format!("{}{LEASE}{}\n", holder.to_text(), serde_json::to_string(self)?).into_bytes())
    }

    /// Whether this version was written before the previous one lapsed. A later renewal is void even if the store accepted
    /// it: some stores ignore `If-Match` for a missing object, so another run may have come and gone in between.
    pub(crate) fn is_timely(&self, written: u64) -> bool {
        self.follows.is_none_or(|previous| written.saturating_sub(previous) + ROUNDING <= self.seconds)
    }
}

#[cfg(target_os = "linux")]
#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_process_is_known_to_have_ended_only_where_that_can_be_known() {
        let here = Holder::this();
        assert_eq!(Holder::parse(&here.to_text()).as_ref(), Some(&here));
        assert!(!here.ended_on(&here), "this process runs");
        let other = |change: fn(&mut Holder)| {
            let mut other = here.clone();
            change(&mut other);
            other
        };
        assert!(other(|other| other.started = "1".to_owned()).ended_on(&here), "its id was used again");
        assert!(other(|other| other.process = u32::MAX).ended_on(&here), "there is no such process");
        let foreign: [fn(&mut Holder); 3] = [
            |other| other.boot = "another machine of the same name".to_owned(),
            |other| other.host = "elsewhere".to_owned(),
            |other| {
                other.space = "pid:[1]".to_owned();
                other.process = u32::MAX;
            },
        ];
        assert!(foreign.into_iter().all(|change| !other(change).ended_on(&here)), "nobody can know");
    }
}
