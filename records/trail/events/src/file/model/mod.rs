//! A seeded model test. A program writes numbered lines while its log is rotated one file operation at a time. Between any two
//! operations the follower may take steps, be killed, meet an outage, or have its events erased or their ledger dropped.
//!
//! * The events are whole lines, each once and in order. If the rest of a line was destroyed, its start is appended and reported.
//! * Each run of missing lines is reported.
//! * Late lines in a renamed file arrive at most once and in order, and arrive wherever the manual promises it.
//! * Nothing is reported unless evidence was destroyed, in one of the ways that `Run::is_excused` lists.
//!
//! `QUORATE_FOLLOWER_SEEDS=FROM..TO` selects the seeds. A failure prints its history.

mod disk;
mod logrotate;
mod old_worker;
mod rotator;
mod store;

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use rand::rngs::SmallRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};

use self::disk::Disk;
use self::old_worker::OldWorker;
use self::rotator::{Compress, Extension, Method, Mode, Operation};
use self::store::{Fault, Store};
use super::follower::{Follower, Step};
use super::rotation::Rotation;
use crate::options::{FileOptions, UnfinishedLine};

const SEEDS: u64 = 150;
/// These once found a bug.
const REGRESSIONS: &[u64] =
    &[258, 375, 793, 1_518, 1_587, 1_961, 4_575, 10_062, 10_739, 11_063, 14_877, 15_547, 19_551];
const LATE_REGRESSIONS: &[u64] = &[34, 62, 709, 1_382];
const ACTIONS: usize = 150;

struct Run {
    random: SmallRng,
    disk: Disk,
    store: Store,
    options: FileOptions,
    follower: Option<Follower>,
    now: Duration,
    is_unavailable: bool,
    /// The rest of the rotation in progress.
    operations: VecDeque<Operation>,
    /// How likely a write is, in percent.
    activity: u32,
    has_fixed_width: bool,
    lines: Vec<String>,
    /// The rest of a line that is half written.
    unwritten: String,
    /// The lines that were written between a copy and its truncation.
    doomed: BTreeSet<usize>,
    has_live_lines: bool,
    old_worker: Option<OldWorker>,
    /// How many times the program has opened its log again.
    reloads: usize,
    since: SinceSettled,
    reports: usize,
    /// How many of the reports are about a line without an ending.
    cuts: usize,
    history: Vec<String>,
}

/// What has happened since the follower last committed all there was.
#[derive(Default)]
struct SinceSettled {
    /// The number of the newest file that it had then read or seen rotated.
    anchor: Option<usize>,
    had_live_lines: bool,
    has_rotated: bool,
    is_anchor_removed: bool,
    has_doomed_lines: bool,
    /// It has restarted with only line lengths, and those were all the same.
    was_blind: bool,
}

fn choose_mode(random: &mut SmallRng) -> Mode {
    use Method::{Copy, CopyTruncate, Create, Dated, Kubelet, NoCreate, RenameCopy};
    let method = *[Create, NoCreate, CopyTruncate, Copy, RenameCopy, Kubelet, Dated].choose(random).unwrap();
    let is_logrotate = !matches!(method, Kubelet | Dated);
    let compress = *[Compress::No, Compress::Now, Compress::Delayed].choose(random).unwrap();
    let extension =
        *[Extension::None, Extension::None, Extension::Kept, Extension::Added].choose(random).unwrap();
    Mode {
        method,
        compress: if method == Kubelet { Compress::Delayed } else { compress },
        extension: if is_logrotate { extension } else { Extension::None },
        start: *[Some(1), Some(1), Some(0), Some(9), None].choose(random).unwrap(),
        has_olddir: is_logrotate && random.random_ratio(1, 5),
        keep: *[1, 2, 3, 99, 99].choose(random).unwrap(),
        is_linked: method != RenameCopy && random.random_ratio(1, 3),
    }
}

impl Run {
    fn new(seed: u64, fault: Option<Fault>) -> Self {
        let mut random = SmallRng::seed_from_u64(seed);
        let mode = choose_mode(&mut random);
        let disk = Disk::new(mode);
        let pattern = match mode.extension {
            _ if mode.has_olddir => Some("old/*"),
            Extension::Kept if random.random() => Some("app?*.log*"),
            Extension::Added if random.random() => Some("app.log*.old*"),
            _ => None,
        };
        let options = FileOptions {
            path: disk.followed(),
            rotated: pattern.map(|pattern| disk.directory().join(pattern).display().to_string()),
            follow: random.random_ratio(2, 3),
            unfinished_line: UnfinishedLine::Hold,
            ..FileOptions::default()
        };
        let (activity, has_fixed_width) =
            (*[1, 5, 25].choose(&mut random).unwrap(), random.random_ratio(1, 3));
        Self {
            history: vec![format!("seed {seed}: {mode:?} {options:?}")],
            random,
            disk,
            store: Store { fault, ..Store::default() },
            options,
            follower: None,
            now: Duration::ZERO,
            is_unavailable: false,
            operations: VecDeque::new(),
            activity,
            has_fixed_width,
            lines: Vec::new(),
            unwritten: String::new(),
            doomed: BTreeSet::new(),
            has_live_lines: false,
            old_worker: None,
            reloads: 0,
            since: SinceSettled::default(),
            reports: 0,
            cuts: 0,
        }
    }

    fn with_old_worker(seed: u64, fault: Option<Fault>) -> Self {
        Self { old_worker: Some(OldWorker::new(seed)), ..Self::new(seed, fault) }
    }

    fn run(&mut self) -> Result<(), String> {
        // Files that were rotated before the first run are not read, except for those that a pattern names.
        let is_series = self.disk.rotator.mode.method == Method::Dated && !self.disk.rotator.mode.is_linked;
        for _ in 0..self.random.random_range(0..3) {
            if !is_series && self.disk.rotator.mode.method != Method::Copy {
                self.disk.write("earlier\n");
            }
            self.disk.write("");
            self.disk.rotator.rotate().iter().for_each(|operation| self.disk.apply(operation));
        }
        self.disk.write("");
        self.disk.old_log = None;
        self.settle()?;
        let is_lazy = self.random.random_ratio(1, 2);
        for _ in 0..ACTIONS {
            self.act(is_lazy)?;
        }
        while !self.operations.is_empty() {
            self.rotate();
        }
        self.finish_line();
        self.settle()?;
        self.check()
    }

    fn act(&mut self, is_lazy: bool) -> Result<(), String> {
        if self.random.random_ratio(self.activity, 100) {
            self.write();
        }
        self.write_late()?;
        match self.random.random_range(0..100) {
            0..45 if !self.operations.is_empty() => self.rotate(),
            0..12 => {
                self.now += Duration::from_secs(60);
                if self.random.random_ratio(1, if is_lazy { 5 } else { 2 }) {
                    self.settle()?;
                }
                // Logrotate skips a file that is missing.
                if self.disk.rotator.live().exists() {
                    self.disk.write("");
                    self.operations = self.disk.rotator.rotate().into();
                }
            }
            45..75 if !is_lazy => drop(self.step(Duration::from_millis(10))?),
            75..85 if !self.is_unavailable => self.store.commit(self.random.random_range(1..4)),
            85..88 => self.is_unavailable = !self.is_unavailable,
            88..92 => self.kill("killed"),
            92..94 => self.store.erase(*[1, usize::MAX].choose(&mut self.random).unwrap()),
            94 => {
                self.kill("trail rotated, and its ledger dropped");
                self.store.drop_ledger();
            }
            _ => {}
        }
        Ok(())
    }

    fn write(&mut self) {
        let is_doomed = matches!(self.operations.front(), Some(Operation::Truncate));
        if is_doomed && !self.random.random_ratio(1, 4) {
            return;
        }
        let mut text = std::mem::take(&mut self.unwritten);
        for _ in 0..self.random.random_range(1..12) {
            let padding = if self.has_fixed_width { 0 } else { self.random.random_range(0..200) };
            self.doomed.extend(is_doomed.then_some(self.lines.len()));
            self.lines.push(format!("{:05}{}", self.lines.len(), "x".repeat(padding)));
            text.extend([self.lines.last().unwrap(), "\n"]);
        }
        if !is_doomed && self.random.random_ratio(1, 4) {
            self.unwritten = text.split_off(text.len() - 3);
        }
        self.history.push(format!("write up to line {}, without {:?}", self.lines.len() - 1, self.unwritten));
        self.disk.write(&text);
        self.has_live_lines = true;
        self.since.has_doomed_lines |= is_doomed;
    }

    fn write_late(&mut self) -> Result<(), String> {
        let Some(worker) = self.old_worker.as_mut().filter(|_| self.disk.old_log.is_some()) else {
            return Ok(());
        };
        if let Some(line) = worker.next_line(self.reloads) {
            self.history.push(format!("write {line:?}"));
            self.disk.write_late(&line);
        }
        if self.operations.is_empty() && worker.lingers() {
            self.write();
            self.settle()?;
        }
        Ok(())
    }

    fn finish_line(&mut self) {
        if !self.unwritten.is_empty() {
            self.disk.write(&std::mem::take(&mut self.unwritten));
        }
    }

    fn rotate(&mut self) {
        let operation = self.operations.pop_front().unwrap();
        let is_truncating = matches!(self.operations.front(), Some(Operation::Truncate));
        if is_truncating || matches!(operation, Operation::Reopen(_)) {
            self.finish_line();
        }
        match operation {
            Operation::Reopen(_) | Operation::Truncate => self.has_live_lines = false,
            Operation::Discard(_, number) => {
                self.since.is_anchor_removed |= self.since.anchor.is_none_or(|it| it <= number)
            }
            _ => {}
        }
        self.reloads += usize::from(matches!(operation, Operation::Reopen(_)));
        self.since.has_rotated = true;
        self.history.push(format!("{operation:?}").replace(self.disk.directory().to_str().unwrap(), ""));
        self.disk.apply(&operation);
    }

    fn kill(&mut self, why: &str) {
        self.history.push(why.to_owned());
        self.follower = None;
        self.store.pending.clear();
    }

    fn step(&mut self, pause: Duration) -> Result<Step, String> {
        self.now += pause;
        if self.store.pending.len() >= 8 {
            return Ok(Step::Later);
        }
        let follower = self.follower.get_or_insert_with(|| {
            let saved = self.store.load();
            self.old_worker.iter_mut().for_each(OldWorker::follower_has_started);
            self.history
                .push(format!("start from {:?}", saved.as_ref().map(|it| (it.position, it.events.last()))));
            self.since.was_blind |= saved.as_ref().is_some_and(|saved| {
                let lengths =
                    BTreeSet::from_iter(saved.position.lengths.into_iter().filter(|length| *length > 0));
                lengths.len() == 1 && saved.events.iter().all(|event| event.value.is_none())
            });
            let rotation = Rotation::new(&self.options.path, self.options.rotated.as_deref()).unwrap();
            Follower::new(rotation, self.options.clone(), false, saved)
        });
        let result = follower.step(self.now);
        let output = std::mem::take(&mut follower.output);
        self.history.extend(
            output.chunks.iter().map(|it| format!("read {} lines: {:?}", it.events.len(), it.position)),
        );
        self.store.pending.extend(output.chunks);
        for report in output.warnings.into_iter().chain(result.as_ref().err().map(ToString::to_string)) {
            self.history.push(format!("report: {report}"));
            self.reports += 1;
            self.cuts += usize::from(report.contains("may be part of a record"));
            if !self.is_excused(&report) {
                return Err("false report".to_owned());
            }
        }
        if matches!(result, Err(_) | Ok(Step::Never)) {
            self.commit_all();
            self.follower = None;
        }
        // The operator accepts the loss.
        self.options.allow_gap |= result.is_err();
        Ok(result.unwrap_or(Step::Now))
    }

    fn is_excused(&self, report: &str) -> bool {
        let since = &self.since;
        let has_unknown_names =
            self.disk.rotator.mode.extension != Extension::None && self.options.rotated.is_none();
        !report.contains("cannot read")
            && (since.is_anchor_removed
                || since.has_doomed_lines
                || (since.has_rotated && since.was_blind)
                || (since.has_rotated && since.anchor.is_none() && report.contains("had no rotated files"))
                || (has_unknown_names && !since.had_live_lines && report.contains("may be a rotated file")))
    }

    fn commit_all(&mut self) {
        while !self.store.pending.is_empty() {
            self.store.commit(3);
        }
    }

    /// Lets the follower commit all there is.
    fn settle(&mut self) -> Result<(), String> {
        let (mut idle_steps, mut steps) = (0, 0);
        self.commit_all();
        while idle_steps < 4 {
            let step = self.step(Duration::from_millis(600))?;
            idle_steps = match step {
                Step::Never => break,
                Step::Later if self.options.follow && self.store.pending.is_empty() => idle_steps + 1,
                _ => 0,
            };
            self.commit_all();
            steps += 1;
            if steps > 300 {
                return Err("no progress".to_owned());
            }
        }
        self.history.push("settled".to_owned());
        self.options.allow_gap = false;
        let rotator = &self.disk.rotator;
        let had_live_lines =
            self.has_live_lines && self.store.load().is_some_and(|it| it.position.finished.is_none());
        // Late lines wait for the first line of the new file.
        if let Some(worker) = &mut self.old_worker
            && had_live_lines
            && self.store.load().is_some_and(|it| it.position.end > 0)
        {
            worker.follower_has_settled(self.disk.old_log.as_ref().map(|_| self.reloads));
        }
        let anchor = match rotator.mode.method {
            Method::Copy if had_live_lines => Some(usize::MAX),
            _ if had_live_lines => Some(rotator.number),
            _ => rotator.rotated.front().map(|(number, _)| *number),
        };
        self.since = SinceSettled { anchor, had_live_lines, ..SinceSettled::default() };
        Ok(())
    }

    fn check(&self) -> Result<(), String> {
        let (mut next, mut gaps) = (0, Vec::new());
        let mut count_gap = |from, to| gaps.extend((from..to).find(|line| !self.doomed.contains(line)));
        let mut cuts = 0;
        self.old_worker.iter().try_for_each(|worker| worker.check(&self.store.events, self.reports > 0))?;
        for event in self.store.events.iter().filter(|it| !it.starts_with(old_worker::PREFIX.as_bytes())) {
            let skipped = self.lines[next..].iter().position(|line| line.as_bytes().starts_with(event));
            cuts +=
                usize::from(skipped.is_some_and(|skipped| self.lines[next + skipped].len() > event.len()));
            let Some(skipped) = skipped.filter(|_| cuts <= self.cuts) else {
                return Err(format!("repeated, reordered or cut: {event:?}"));
            };
            count_gap(next, next + skipped);
            next += skipped + 1;
        }
        count_gap(next, self.lines.len());
        if gaps.len() > self.reports {
            Err(format!("silent loss from one of the lines {gaps:?}"))
        } else {
            Ok(())
        }
    }
}

#[test]
fn each_line_arrives_once_or_a_gap_is_reported() {
    run_seeds(Run::new, REGRESSIONS);
}

#[test]
fn late_lines_arrive_once_and_disturb_no_others() {
    run_seeds(Run::with_old_worker, LATE_REGRESSIONS);
}

fn run_seeds(new: fn(u64, Option<Fault>) -> Run, regressions: &[u64]) {
    let seeds = std::env::var("QUORATE_FOLLOWER_SEEDS").map(|range| {
        let (from, to) = range.split_once("..").unwrap();
        Vec::from_iter(from.parse().unwrap()..to.parse().unwrap())
    });
    let is_slow = Run::new(0, None).disk.is_slow;
    let usual = (0..if is_slow { SEEDS / 10 } else { SEEDS }).chain(regressions.iter().copied());
    let mut failures = Vec::new();
    let (mut runs, mut silent_runs, mut lines) = (0, 0, 0);
    for seed in seeds.unwrap_or(usual.collect()) {
        let mut run = new(seed, None);
        if let Err(problem) = run.run() {
            let history = if failures.is_empty() { run.history.join("\n") } else { String::new() };
            failures.push(format!("{history}\nseed {seed}: {problem} in {:?}", run.disk.rotator.mode));
        }
        runs += 1;
        silent_runs += usize::from(run.reports == 0);
        lines += run.store.events.len();
    }
    println!("{runs} runs appended {lines} lines; {silent_runs} had no report");
    assert!(failures.is_empty(), "{}", failures.concat());
    // A report excuses a loss, so most runs must do without.
    assert!(runs < 20 || silent_runs * 2 > runs);
}

#[test]
fn planted_faults_are_found() {
    for (fault, finding) in [
        (Fault::StalePosition, "repeated"),
        (Fault::LostEvents, "silent loss"),
        (Fault::WrongOffset, "false report"),
    ] {
        let mut problems = (0..200).filter_map(|seed| Run::new(seed, Some(fault)).run().err());
        assert!(problems.any(|problem| problem.starts_with(finding)), "{fault:?}");
    }
    for (fault, finding) in
        [(Fault::LostLateLines, "silent loss of"), (Fault::ForgottenLateLines, "repeated")]
    {
        let mut problems = (0..200).filter_map(|seed| Run::with_old_worker(seed, Some(fault)).run().err());
        assert!(problems.any(|problem| problem.starts_with(finding)), "{fault:?}");
    }
}
