//! The tables of the state database (column families), and its RocksDB options.
//!
//! Write-ahead log off, atomic flush: the disk always has all tables as of *one* block. All memtables together have one
//! bound and are flushed together; blocks, indexes and filters share one bounded cache. So memory is the sum of the
//! configured bounds, however much is stored.

use quorate_ledger::{features::Features, state_tree::BUCKET_BUDGET};
use quorate_runtime::host;
use rocksdb::{
    BlockBasedIndexType, BlockBasedOptions, Cache, ColumnFamilyDescriptor, DBCompactionStyle,
    DBCompressionType, Error, FlushOptions, LruCacheOptions, Options, ReadOptions, UniversalCompactOptions,
    WriteOptions,
};

use super::rows;

#[derive(Debug, Clone)]
pub struct StateOptions {
    /// Cache of RocksDB's blocks, indexes and filters.
    pub block_cache_bytes: usize,
    /// All memtables together; they are flushed when they are full, and take up to twice as much meanwhile.
    pub write_buffer_bytes: usize,
    pub state_tree_cache_bytes: usize,
    /// The number of buckets in memory from which they grow instead of being split.
    pub state_tree_buckets: u64,
    pub tile_cache_bytes: usize,
    /// Raft entries after which a flush is started, so that the Raft log can be purged and a restart replays a bounded number.
    pub flush_entries: u64,
    /// For a process that only fills the store: it leaves compaction to whoever opens the store next.
    pub bulk: bool,
    /// Those of this release. A state that may hold others is not opened.
    pub features: Features,
}

impl Default for StateOptions {
    fn default() -> Self {
        Self {
            block_cache_bytes: 32 << 20,
            write_buffer_bytes: 32 << 20,
            state_tree_cache_bytes: 128 << 20,
            state_tree_buckets: BUCKET_BUDGET,
            tile_cache_bytes: 8 << 20,
            flush_entries: 10_000,
            bulk: false,
            features: Features::KNOWN,
        }
    }
}

/// The tables. Every row but those of [`Table::Meta`] starts with the ledger's id, u32 big-endian.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Table {
    /// What was applied; the head of each ledger; the beginnings of epochs.
    Meta,
    /// Log leaves and operations, in chunks.
    Blocks,
    /// Values, attributes, meta and salts: everything that can be erased.
    Contents,
    /// Key → its newest write.
    Leaves,
    /// Key and revision, all but the newest → log index.
    Revisions,
    /// First key → bucket of the state tree.
    Buckets,
    /// Level and number → full tile of the log tree.
    Tiles,
    /// Request id → log index and until when it is known.
    Requests,
    /// Size → cosignatures of that checkpoint.
    Cosignatures,
}

impl Table {
    pub(crate) const ALL: [Self; 9] = [
        Self::Meta,
        Self::Blocks,
        Self::Contents,
        Self::Leaves,
        Self::Revisions,
        Self::Buckets,
        Self::Tiles,
        Self::Requests,
        Self::Cosignatures,
    ];

    /// Name of its column family.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Meta => "default",
            Self::Blocks => "blocks",
            Self::Contents => "contents",
            Self::Leaves => "leaves",
            Self::Revisions => "revisions",
            Self::Buckets => "buckets",
            Self::Tiles => "tiles",
            Self::Requests => "requests",
            Self::Cosignatures => "cosignatures",
        }
    }

    /// Whether lookups often find nothing.
    fn asks_for_absent(self) -> bool {
        matches!(self, Self::Leaves | Self::Revisions | Self::Requests | Self::Cosignatures)
    }

    /// Whether new rows are spread over the key range, rather than after the older ones. Tiles come after the older ones of their
    /// level only: each flush overlaps the newest file, which merging by levels would write again and again.
    pub(super) fn is_scattered(self) -> bool {
        matches!(self, Self::Leaves | Self::Revisions | Self::Buckets | Self::Requests | Self::Tiles)
    }

    /// Whether its rows are more than hashes and signatures. Those of `leaves` shrink by a third, and merging writes them several times.
    fn compresses(self) -> bool {
        matches!(self, Self::Blocks | Self::Contents | Self::Leaves | Self::Revisions | Self::Requests)
    }
}

/// Size of the files that merging makes.
pub(super) const FILE_BYTES: u64 = 64 << 20;
/// Bits per key of a bloom filter: about one in a hundred lookups of an absent row reads a block.
const BLOOM_BITS: f64 = 10.0;
/// A batch's rows of a table are in key order, so the memtable is searched from the previous row of the same ledger on.
const IN_KEY_ORDER: &str = "memtable_insert_with_hint_prefix_extractor=fixed:4";
/// For a table that is read only when the store is opened: rows are appended as they come, and sorted by the flush.
const UNSORTED: &str = "memtable=vector";
/// A file goes to the disk in such pieces while it is written, each when the one before is there. A sync of the log waits behind all
/// that the disk has been given, and merging makes files faster than most disks take them.
const WRITE_OUT_BYTES: u64 = 256 << 10;
/// The first level of a table that grows at its end. A flush with rows of two ledgers overlaps all that the second one has in that
/// level, which is then written again. One write to `_system` is enough for that.
const FIRST_LEVEL_BYTES: u64 = 64 << 20;
/// From this number of files on, those of a table that is merged by size are merged.
const MERGE_FILES: i32 = 8;
/// A hash table has a slot for so many bytes of the write buffer. No transaction takes less.
const SLOT_BYTES: usize = 512;
/// Memtables take their memory in this many pieces, and each table's newest counts as full. With RocksDB's own size of 1 MiB, the
/// nine tables alone would fill a buffer of 8 MiB, which would then be flushed after nearly every block.
const ARENA_BLOCKS: usize = 256;
const BULK_BLOCK_BYTES: usize = 16 << 10;
/// The block cache is divided into shards, each with its own lock: the smallest size of one, and the most of them.
const MIN_SHARD_BYTES: usize = 8 << 20;
const MAX_SHARDS: usize = 16;
/// Size and number of RocksDB's info log files (`LOG`).
const INFO_LOG_BYTES: usize = 1 << 20;
const INFO_LOG_FILES: usize = 2;

pub(crate) fn database(options: &StateOptions) -> Result<Options, Error> {
    let mut db = Options::default()
        // Otherwise a scan of a table that is [`hashed`] would see only the rows in the slot where it begins.
        .get_options_from_string("prefix_seek_opt_in_only=true")?
        // See `WRITE_OUT_BYTES`.
        .get_options_from_string("strict_bytes_per_sync=true")?;
    db.create_if_missing(false);
    db.create_missing_column_families(false);
    db.set_atomic_flush(true);
    db.set_paranoid_checks(true);
    // There is one writer of blocks, and not every kind of memtable allows more.
    db.set_allow_concurrent_memtable_write(false);
    db.set_bytes_per_sync(WRITE_OUT_BYTES);
    db.set_writable_file_max_buffer_size(WRITE_OUT_BYTES);
    db.set_db_write_buffer_size(options.write_buffer_bytes);
    db.set_max_background_jobs(2);
    // Otherwise the last reader of replaced files removes them, which may be a call or the apply thread.
    db.set_avoid_unnecessary_blocking_io(!host::is_simulated());
    // By default it starts 15 threads for each table, also to look into a snapshot.
    db.set_max_file_opening_threads(1);
    db.set_max_log_file_size(INFO_LOG_BYTES);
    db.set_keep_log_file_num(INFO_LOG_FILES);
    db.set_stats_dump_period_sec(0);
    Ok(db)
}

/// The tables with their options, sharing one block cache.
pub(crate) fn tables(options: &StateOptions) -> Result<Vec<ColumnFamilyDescriptor>, Error> {
    let cache = cache(options.block_cache_bytes);
    let table =
        |table: Table| Ok(ColumnFamilyDescriptor::new(table.name(), table_options(table, options, &cache)?));
    Table::ALL.into_iter().map(table).collect()
}

/// The cache of blocks. By default RocksDB uses shards of 512 KiB, and what is larger than a shard is not cached: an
/// index or filter that is one piece (in files of earlier versions) would be read as a whole for every row.
fn cache(bytes: usize) -> Cache {
    let mut lru = LruCacheOptions::default();
    lru.set_capacity(bytes);
    let shards = (bytes / MIN_SHARD_BYTES).clamp(1, MAX_SHARDS);
    lru.set_num_shard_bits(i32::try_from(shards.ilog2()).unwrap_or_default());
    Cache::new_lru_cache_opts(&lru)
}

fn table_options(table: Table, options: &StateOptions, cache: &Cache) -> Result<Options, Error> {
    let mut blocks = BlockBasedOptions::default();
    blocks.set_block_cache(cache);
    blocks.set_cache_index_and_filter_blocks(true);
    blocks.set_pin_l0_filter_and_index_blocks_in_cache(true);
    // Indexes and filters are in blocks too, so a row is found by reading a few blocks, however large the file is.
    blocks.set_index_type(BlockBasedIndexType::TwoLevelIndexSearch);
    blocks.set_partition_filters(true);
    blocks.set_pin_top_level_index_and_filter(true);
    if table.asks_for_absent() {
        blocks.set_bloom_filter(BLOOM_BITS, false);
        blocks.set_optimize_filters_for_memory(true);
    }
    let memtable = match table {
        Table::Requests => &hashed(options),
        // In bulk each ledger is opened as soon as it is written, and each read would sort them all.
        Table::Buckets if !options.bulk => UNSORTED,
        _ => IN_KEY_ORDER,
    };
    let mut own = Options::default().get_options_from_string(memtable)?;
    if table.is_scattered() {
        merge_by_size(&mut own);
    } else {
        own.set_max_bytes_for_level_base(FIRST_LEVEL_BYTES);
    }
    own.set_target_file_size_base(FILE_BYTES);
    // Contents keep RocksDB's 4 KiB: a get or a scan reads a whole block for each value.
    if table == Table::Blocks {
        blocks.set_block_size(BULK_BLOCK_BYTES);
    }
    own.set_compression_type(if table.compresses() {
        DBCompressionType::Lz4
    } else {
        DBCompressionType::None
    });
    own.set_block_based_table_factory(&blocks);
    own.set_write_buffer_size(options.write_buffer_bytes);
    own.set_arena_block_size(options.write_buffer_bytes / ARENA_BLOCKS);
    own.set_disable_auto_compactions(options.bulk || host::is_simulated());
    // One being filled and one being flushed: writers wait rather than take more memory.
    own.set_max_write_buffer_number(2);
    Ok(own)
}

/// The memtable of `requests`: a hash table over whole keys. Request ids are hashes, so in a sorted memtable each would take a search
/// through memory that is in no cache. The flush sorts them in one go, and so does each scan.
fn hashed(options: &StateOptions) -> String {
    let slots = (options.write_buffer_bytes / SLOT_BYTES).max(1);
    format!("prefix_extractor=capped:{};memtable=hash_linkedlist:{slots}", rows::REQUEST_LEN)
}

/// Merges files of similar size (universal compaction). With levels, scattered rows would be merged with everything
/// stored every few flushes, and so be written ten times or more. The number of files in which a row is looked up is
/// bounded as with levels.
fn merge_by_size(own: &mut Options) {
    own.set_compaction_style(DBCompactionStyle::Universal);
    own.set_universal_compaction_options(&UniversalCompactOptions::default());
    own.set_level_zero_file_num_compaction_trigger(MERGE_FILES);
    own.set_level_zero_slowdown_writes_trigger(4 * MERGE_FILES);
    own.set_level_zero_stop_writes_trigger(8 * MERGE_FILES);
}

pub(crate) fn writes() -> WriteOptions {
    let mut writes = WriteOptions::default();
    writes.disable_wal(true);
    writes
}

/// Writes that fail instead of waiting.
pub(crate) fn writes_at_once() -> WriteOptions {
    let mut writes = writes();
    writes.set_no_slowdown(true);
    writes
}

/// Reads of what a crash would leave: they skip memtables.
pub(crate) fn persisted_reads() -> ReadOptions {
    let mut reads = ReadOptions::default();
    reads.set_read_tier(rocksdb::ReadTier::Persisted);
    reads
}

pub(crate) fn flushes(wait: bool) -> FlushOptions {
    let mut flushes = FlushOptions::default();
    flushes.set_wait(wait || host::is_simulated());
    flushes
}
