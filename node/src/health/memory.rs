//! How much memory this node may have, and how long it stood still for want of memory, by Linux's pressure stall information.
//!
//! A node that swaps, or reads the same pages again and again, stalls in many short pauses: no single sync or wake-up is late
//! enough to be noticed.

use std::{
    fs,
    path::{Path, PathBuf},
    time::Duration,
};

use crate::host;

const GROUPS: &str = "sys/fs/cgroup";

/// Bytes of the machine's memory, or the limit of this process's control group if that is less. `None`: the kernel does not tell.
pub(crate) fn memory_limit() -> Option<u64> {
    let machine = machine_memory().filter(|_| !host::is_simulated())?;
    Some(machine.min(group_limit(Path::new("/"))))
}

/// Not from `/proc/meminfo`, which the shipped systemd unit hides.
#[cfg(target_os = "linux")]
fn machine_memory() -> Option<u64> {
    let info = rustix::system::sysinfo();
    u64::try_from(u128::from(info.totalram) * u128::from(info.mem_unit)).ok()
}

#[cfg(not(target_os = "linux"))]
fn machine_memory() -> Option<u64> {
    None
}

fn group_limit(root: &Path) -> u64 {
    let mut least = u64::MAX;
    // Versions 2 and 1. The groups above limit too, and a container may see its own as the topmost one.
    for (controller, file) in [("", "memory.max"), ("memory", "memory.limit_in_bytes")] {
        for group in own_group(root, controller).unwrap_or_default().ancestors() {
            let limit = fs::read_to_string(root.join(GROUPS).join(controller).join(group).join(file));
            least = least.min(limit.unwrap_or_default().trim().parse().unwrap_or(u64::MAX));
        }
    }
    least
}

/// This process's control group, as a path below the topmost one. In version 2 the controller has no name.
fn own_group(root: &Path, controller: &str) -> Option<PathBuf> {
    let groups = fs::read_to_string(root.join("proc/self/cgroup")).ok()?;
    groups
        .lines()
        .find_map(|line| Some(line.split_once(':')?.1.strip_prefix(controller)?.strip_prefix(":/")?.into()))
}

/// Where the kernel counts the stalls, and what it said last.
#[derive(Debug)]
pub struct MemoryStalls(Option<(PathBuf, Duration)>);

impl MemoryStalls {
    /// Those of this process's control group, or else of the machine; none where the kernel does not tell.
    #[must_use]
    pub fn of_process() -> Self {
        if host::is_simulated() { Self(None) } else { Self::under(Path::new("/")) }
    }

    fn under(root: &Path) -> Self {
        let own = own_group(root, "").map(|group| root.join(GROUPS).join(group).join("memory.pressure"));
        let mut files = own.into_iter().chain([root.join("proc/pressure/memory")]);
        Self(files.find_map(|file| total(&file).map(|total| (file, total))))
    }

    /// For how long no thread could work, since the last call.
    pub fn take(&mut self) -> Duration {
        let Some((file, before)) = &mut self.0 else { return Duration::ZERO };
        let now = total(file).unwrap_or(*before);
        now.saturating_sub(std::mem::replace(before, now))
    }
}

fn total(file: &Path) -> Option<Duration> {
    let text = fs::read_to_string(file).ok()?;
    let mut fields = text.lines().find_map(|line| line.strip_prefix("full "))?.split(' ');
    fields.find_map(|field| field.strip_prefix("total="))?.parse().ok().map(Duration::from_micros)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn write(root: &Path, name: &str, text: &str) {
        fs::create_dir_all(root.join(name).parent().unwrap()).unwrap();
        fs::write(root.join(name), text).unwrap();
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn the_machine_has_at_least_what_meminfo_says() {
        // In some containers that file has the container's limit.
        let meminfo = fs::read_to_string("/proc/meminfo").unwrap();
        let kib: u64 = meminfo.split_whitespace().nth(1).unwrap().parse().unwrap();
        assert!((kib << 10..kib << 20).contains(&machine_memory().unwrap()));
    }

    #[test]
    fn the_limit_is_the_least_of_all_groups_above_the_process() {
        let root = tempfile::tempdir().unwrap();
        let groups = "4:memory:/docker/abc\n1:cpu:/other\n0::/system.slice/quorate.service\n";
        for (name, text, limit) in [
            ("proc/self/cgroup", groups, u64::MAX),
            ("sys/fs/cgroup/system.slice/quorate.service/memory.max", "max\n", u64::MAX),
            ("sys/fs/cgroup/other/memory.max", "1\n", u64::MAX),
            ("sys/fs/cgroup/system.slice/quorate.service/memory.max", "7000\n", 7_000),
            ("sys/fs/cgroup/memory/memory.limit_in_bytes", "9223372036854771712\n", 7_000),
            ("sys/fs/cgroup/system.slice/memory.max", "6000\n", 6_000),
            ("sys/fs/cgroup/memory.max", "5000\n", 5_000),
            ("sys/fs/cgroup/memory/docker/abc/memory.limit_in_bytes", "4000\n", 4_000),
            ("sys/fs/cgroup/memory/memory.limit_in_bytes", "3000\n", 3_000),
        ] {
            write(root.path(), name, text);
            assert_eq!(group_limit(root.path()), limit, "{name}");
        }
    }

    #[test]
    fn stalls_count_from_the_start_and_are_those_of_the_own_group() {
        let root = tempfile::tempdir().unwrap();
        let write = |name: &str, text: &str| write(root.path(), name, text);
        let stall = |name, millis: u64| {
            let averages = "avg10=0.00 avg60=0.00 avg300=0.04";
            write(name, &format!("some {averages} total=2239766\nfull {averages} total={millis}000\n"));
        };
        let (machine, group) =
            ("proc/pressure/memory", "sys/fs/cgroup/system.slice/quorate.service/memory.pressure");
        let none = MemoryStalls::under(root.path());
        write("proc/self/cgroup", "1:cpu:/\n0::/system.slice/quorate.service\n");
        stall(machine, 100);
        let of_machine = MemoryStalls::under(root.path());
        stall(group, 50);
        let mut all = [none, of_machine, MemoryStalls::under(root.path())];
        stall(machine, 300);
        stall(group, 750);
        assert_eq!(all.each_mut().map(|stalls| stalls.take().as_millis()), [0, 200, 700]);
        assert_eq!(all.each_mut().map(MemoryStalls::take), [Duration::ZERO; 3]);
    }
}
