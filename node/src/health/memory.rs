//! How long this node stood still for want of memory, by Linux's pressure stall information.
//!
//! A node that swaps, or reads the same pages again and again, stalls in many short pauses: no single sync or wake-up is late
//! enough to be noticed.

use std::{
    fs,
    path::{Path, PathBuf},
    time::Duration,
};

use crate::host;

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
        let groups = fs::read_to_string(root.join("proc/self/cgroup")).unwrap_or_default();
        let group = groups.lines().find_map(|line| line.strip_prefix("0::/"));
        let own = group.map(|group| root.join("sys/fs/cgroup").join(group).join("memory.pressure"));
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

    #[test]
    fn stalls_count_from_the_start_and_are_those_of_the_own_group() {
        let root = tempfile::tempdir().unwrap();
        let write = |name: &str, text: &str| {
            fs::create_dir_all(root.path().join(name).parent().unwrap()).unwrap();
            fs::write(root.path().join(name), text).unwrap();
        };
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
