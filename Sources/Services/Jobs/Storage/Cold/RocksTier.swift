package import Engine
package import Environment
private import Locks

/// A cold tier that stores keyed state in RocksDB, with one database per table in a scratch directory.
///
/// Writes are not synced and bypass the write-ahead log, because the databases are temporary and checkpoints provide
/// durability.
package final class RocksTier: ColdTier {
    private let scratch: any ScratchSpace
    package let directory: String
    private let library = Mutex<RocksLibrary?>(nil)

    /// Creates a tier that puts each database in its own subdirectory of `directory`.
    package init(scratch: any ScratchSpace, directory: String) {
        self.scratch = scratch
        self.directory = directory
    }

    package func makeTable(memoryBytes: Int) throws(SpillError) -> any ColdTable {
        let library = try self.library.withLock { held throws(SpillError) in
            if let loaded = held { return loaded }
            let loaded = try RocksLibrary.load()
            held = loaded
            return loaded
        }
        do {
            let place = try self.scratch.makeDirectory(in: self.directory)
            return try RocksTable(library, place, memoryBytes: memoryBytes)
        } catch let error as SpillError {
            throw error
        } catch let error as EnvironmentError {
            throw SpillError(error)
        } catch {
            throw SpillError(.failed, "\(error)")
        }
    }
}

/// The options of a database, tuned for a memory limit and for small values that are read individually and written in
/// batches.
struct RocksOptions {
    let memoryBytes: Int

    /// The size of a write buffer.
    ///
    /// Two may be full at the same time, as one is flushed while the other fills.
    private var writeBufferBytes: Int { max(self.memoryBytes / 4, 256 << 10) }

    private var cacheBytes: Int { max(self.memoryBytes / 2, 1 << 20) }

    /// The maximum number of open files.
    private static let openFileLimit = 256

    /// The options in the syntax of `GetOptionsFromString`.
    var text: String {
        let table = [
            "block_cache=\(self.cacheBytes)", "block_size=4096", "format_version=5",
            // The filters and indexes of all files may exceed the cache, so they are partitioned and cached in parts.
            "filter_policy=bloomfilter:10:false", "index_type=kTwoLevelIndexSearch", "partition_filters=true",
            "metadata_block_size=4096", "cache_index_and_filter_blocks=true",
            "cache_index_and_filter_blocks_with_high_priority=true",
            // Point lookups in a block are more frequent than scans.
            "data_block_index_type=kDataBlockBinaryAndHash", "data_block_hash_table_util_ratio=0.75",
        ]
        let options = [
            "create_if_missing=true", "error_if_exists=true",
            "write_buffer_size=\(self.writeBufferBytes)", "max_write_buffer_number=2",
            "arena_block_size=\(max(self.writeBufferBytes / 8, 4_096))",
            "memtable_whole_key_filtering=true", "memtable_prefix_bloom_size_ratio=0.05",
            "level_compaction_dynamic_level_bytes=true", "target_file_size_base=\(32 << 20)",
            "max_bytes_for_level_base=\(max(4 * self.writeBufferBytes, 32 << 20))",
            "compression=kNoCompression", "bottommost_compression=kLZ4Compression",
            "max_background_jobs=2", "max_open_files=\(Self.openFileLimit)",
            "avoid_flush_during_shutdown=true", "info_log_level=ERROR_LEVEL", "keep_log_file_num=1",
            "stats_dump_period_sec=0", "stats_persist_period_sec=0",
            "block_based_table_factory={\(table.joined(separator: ";"))}",
        ]
        return options.joined(separator: ";")
    }
}
