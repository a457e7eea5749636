//! Takes the place of the C library's clocks, random numbers and syncs in the program that links it, for all libraries in that
//! program: tokio's order of `select!`, openraft's timeouts and the seeds of hash maps follow, and RocksDB's syncs are seen.
//!
//! The crate mad-turmoil has one wall clock for all hosts, stops the clocks of other threads, and knows no files.

use std::{os::fd::BorrowedFd, sync::OnceLock, time::Duration};

use libc::{c_int, c_uint, clockid_t, off_t, timespec};

static KERNEL: OnceLock<&dyn Kernel> = OnceLock::new();

/// Answers in place of the kernel.
pub trait Kernel: Sync {
    /// Whether the calling thread is the simulated one. Others get the machine's clocks and random numbers.
    fn is_simulated(&self) -> bool;
    fn monotonic(&self) -> Duration;
    /// Since the Unix epoch.
    fn wall(&self) -> Duration;
    fn random_byte(&self) -> u8;
    /// Called by any thread. Nothing is synced in truth.
    fn sync(&self, file: BorrowedFd<'_>);
}

/// From now on `kernel` answers. The first one counts.
pub fn replace(kernel: &'static dyn Kernel) {
    KERNEL.get_or_init(|| kernel);
}

fn simulated() -> Option<&'static dyn Kernel> {
    KERNEL.get().copied().filter(|kernel| kernel.is_simulated())
}

#[unsafe(no_mangle)]
unsafe extern "C" fn clock_gettime(clock: clockid_t, time: *mut timespec) -> c_int {
    let now = match simulated() {
        Some(kernel) if clock == libc::CLOCK_REALTIME => kernel.wall(),
        Some(kernel) => kernel.monotonic(),
        // SAFETY: the caller's arguments go to the call that it meant.
        None => return unsafe { libc::syscall(libc::SYS_clock_gettime, clock, time) } as c_int,
    };
    // SAFETY: clock_gettime(2) requires room for a time there.
    unsafe { time.write(timespec { tv_sec: now.as_secs() as _, tv_nsec: now.subsec_nanos().into() }) };
    0
}

#[unsafe(no_mangle)]
unsafe extern "C" fn getrandom(bytes: *mut u8, length: usize, flags: c_uint) -> isize {
    let Some(kernel) = simulated() else {
        // SAFETY: the caller's arguments go to the call that it meant.
        return unsafe { libc::syscall(libc::SYS_getrandom, bytes, length, flags) } as isize;
    };
    for place in 0..length {
        // SAFETY: getrandom(2) requires room for `length` bytes there.
        unsafe { bytes.add(place).write(kernel.random_byte()) };
    }
    length as isize
}

#[unsafe(no_mangle)]
unsafe extern "C" fn fsync(file: c_int) -> c_int {
    if let Some(kernel) = KERNEL.get() {
        // SAFETY: whoever syncs a file keeps it open meanwhile.
        kernel.sync(unsafe { BorrowedFd::borrow_raw(file) });
    }
    0
}

#[unsafe(no_mangle)]
unsafe extern "C" fn fdatasync(file: c_int) -> c_int {
    // SAFETY: the same is required of the caller.
    unsafe { fsync(file) }
}

/// RocksDB reserves tens of megabytes for each log, which a file system in memory would really take.
#[unsafe(no_mangle)]
extern "C" fn fallocate(_file: c_int, _mode: c_int, _offset: off_t, _length: off_t) -> c_int {
    0
}
