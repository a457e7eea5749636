//! Makes jemalloc the allocator of the whole process, RocksDB included, so that a node's memory use stays close to its live data.
//!
//! Link it with `use quorate_allocator as _;`. The settings are part of the source, so every way of building the program applies
//! them. The environment variable `MALLOC_CONF` overrides them.

use tikv_jemallocator::Jemalloc;

#[global_allocator]
static ALLOCATOR: Jemalloc = Jemalloc;

/// Returns freed pages to the kernel within one second instead of ten. Each flush frees a whole write buffer, so a busy node would
/// otherwise hold tens of megabytes that it does not use. The cost is more page faults, mainly with large batches.
///
/// Huge pages stay off: they save no time, and take 20 to 40 MiB more.
// SAFETY: jemalloc declares the weak symbol `const char *malloc_conf` for applications to define. A reference to an array has the
// layout of that pointer, and the array ends with NUL.
#[expect(unsafe_code, reason = "jemalloc finds its settings by the name of the symbol")]
#[unsafe(export_name = "malloc_conf")]
#[used]
static SETTINGS: &[u8; 20] = b"dirty_decay_ms:1000\0";
