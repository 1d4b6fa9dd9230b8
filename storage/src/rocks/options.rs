//! RocksDB's options, for the log and for the state, with the reason for each.

use rocksdb::{BlockBasedOptions, Cache, DBCompressionType, DBRecoveryMode, LogLevel, Options, WriteOptions};

use crate::engine::Kind;

/// The size of the state's block cache, shared by the databases that succeed each other through snapshot
/// installs. The kernel caches the files too, so a miss usually costs a decompression and no disk read.
pub(crate) const STATE_CACHE_BYTES: usize = 32 << 20;
/// The log is read only for members that lag, and then in order.
const LOG_CACHE_BYTES: usize = 1 << 20;

/// Options of the whole database.
pub(crate) fn database(kind: Kind, create: bool) -> Options {
    let mut options = Options::default();
    options.create_if_missing(create);
    options.create_missing_column_families(create);
    options.set_error_if_exists(create);
    // Two cores are shared with Raft: few background jobs, and never all the disk for a compaction.
    options.set_max_background_jobs(2);
    options.set_ratelimiter(128 << 20, 50_000, 10);
    options.set_bytes_per_sync(1 << 20);
    options.set_max_open_files(512);
    // Readers run on the runtime: they must not delete obsolete files when they let go of an iterator.
    options.set_avoid_unnecessary_blocking_io(true);
    options.set_log_level(LogLevel::Warn);
    options.set_keep_log_file_num(2);
    options.set_max_log_file_size(4 << 20);
    options.set_stats_dump_period_sec(0);
    options.set_stats_persist_period_sec(0);
    match kind {
        Kind::Log => {
            // A torn record at the end was never acknowledged. `wal` and `watermark` detect damage that looks
            // like one.
            options.set_wal_recovery_mode(DBRecoveryMode::TolerateCorruptedTailRecords);
            // A recycled file's old records could pass for new ones behind a torn tail.
            options.set_recycle_log_file_num(0);
            options.set_max_total_wal_size(256 << 20);
            // One thread writes: the simple path through the memtable, with its hint for ascending keys.
            options.set_allow_concurrent_memtable_write(false);
        }
        // There is no write-ahead log to replay, so families must reach the disk together or not at all.
        Kind::State => options.set_atomic_flush(true),
    }
    options
}

/// Options of one family.
pub(crate) fn family(kind: Kind, cache: &Cache) -> Result<Options, rocksdb::Error> {
    let mut options = Options::default();
    let mut table = BlockBasedOptions::default();
    match kind {
        Kind::Log => {
            // Entries are short-lived: no compression. Each purge flushes the memtable, so a larger one would
            // save no I/O.
            options.set_compression_type(DBCompressionType::None);
            options.set_write_buffer_size(8 << 20);
            options.set_max_write_buffer_number(4);
            options.set_level_zero_file_num_compaction_trigger(8);
            table.set_block_cache(&Cache::new_lru_cache(LOG_CACHE_BYTES));
        }
        Kind::State => {
            // Most new keys are near the last one of their table or index, so an insert starts its search
            // there. This option has no setter.
            options =
                options.get_options_from_string("memtable_insert_with_hint_prefix_extractor=capped:2")?;
            // Level 0 is rewritten soon, so it is not worth compressing. The others must be alike, because
            // their sizes are compared.
            options.set_compression_per_level(&[DBCompressionType::None, DBCompressionType::Lz4]);
            options.set_bottommost_compression_type(DBCompressionType::Lz4);
            // Most lookups during apply are for absent keys, which the filter rules out without searching the
            // memtable.
            options.set_memtable_prefix_bloom_ratio(0.025);
            options.set_memtable_whole_key_filtering(true);
            // Half this size would double the number of compactions.
            options.set_write_buffer_size(32 << 20);
            options.set_max_write_buffer_number(3);
            // Only size triggers a compaction. Operations delete so many index rows that a trigger on
            // deletions would rewrite the whole state after every flush.
            options.set_level_compaction_dynamic_level_bytes(true);
            // Every flush spans all tables, so compacting level 0 rewrites the whole next level. These make
            // that rare, and let deeper compactions skip the files of old objects. Level 0 is also compacted
            // when it reaches the base size.
            options.set_level_zero_file_num_compaction_trigger(8);
            options.set_max_bytes_for_level_base(256 << 20);
            options.set_max_bytes_for_level_multiplier(4.0);
            options.set_target_file_size_base(16 << 20);
            table.set_block_cache(cache);
            // Twice the default, which halves the indexes.
            table.set_block_size(8 << 10);
            table.set_bloom_filter(10.0, false);
            // Indexes and filters (a few bytes per row) stay in memory while their file is open. In the block
            // cache, those of a large file would overflow their shard and be re-read on every lookup: with
            // 300,000 templates, apply was ten times slower.
            table.set_cache_index_and_filter_blocks(false);
        }
    }
    table.set_format_version(5);
    options.set_block_based_table_factory(&table);
    Ok(options)
}

/// Options of a write.
pub(crate) fn write(kind: Kind, sync: bool) -> WriteOptions {
    let mut options = WriteOptions::default();
    match kind {
        Kind::Log => options.set_sync(sync),
        Kind::State => options.disable_wal(true),
    }
    options
}
