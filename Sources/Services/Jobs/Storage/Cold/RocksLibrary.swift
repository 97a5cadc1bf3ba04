internal import CRocksdb
internal import Engine

/// The dynamically loaded functions of RocksDB.
///
/// The library is loaded when state is first moved to disk. For the cost that linking it would add to every run, see
/// `docs/decisions/0013-keyed-state-spills-to-rocksdb.md`.
// SAFETY: pointers to functions that are loaded once and never unloaded; they may be called from any thread.
@safe
struct RocksLibrary: @unchecked Sendable {
    let functions: weir_rocksdb

    static func load() throws(SpillError) -> RocksLibrary {
        let functions = UnsafeMutablePointer<weir_rocksdb>.allocate(capacity: 1)
        defer { unsafe functions.deallocate() }
        var problem: UnsafePointer<CChar>?
        guard unsafe weir_rocksdb_load(functions, &problem) == 1 else {
            let reason = unsafe problem.map { unsafe String(cString: $0) } ?? "the library was not found"
            throw SpillError(
                .failed,
                "cannot move keyed state to disk: RocksDB cannot be loaded: \(reason); install its package (Debian 12: "
                    + "librocksdb7.8, Debian 13: librocksdb9.10, Ubuntu 24.04: librocksdb8.9, elsewhere: rocksdb), or "
                    + "give the stream more --memory"
            )
        }
        return unsafe RocksLibrary(functions: functions.pointee)
    }
}

/// A converter from RocksDB errors to spill errors, which state what was attempted, what happened and what to do.
struct RocksFailure {
    let attempt: String
    let path: String

    /// Calls a library function and throws the error that it reports.
    func check<Result>(
        _ library: RocksLibrary,
        _ body: (UnsafeMutablePointer<UnsafeMutablePointer<CChar>?>) -> Result
    ) throws(SpillError) -> Result {
        var message: UnsafeMutablePointer<CChar>?
        let result = unsafe body(&message)
        guard let message = unsafe message else { return result }
        defer { unsafe library.functions.free(message) }
        throw unsafe self.error(String(cString: message))
    }

    func error(_ message: String) -> SpillError {
        // Match the string representations of RocksDB's `Status` codes.
        let (reason, advice): (SpillError.Reason, String) =
            if message.contains("No space left") || message.hasPrefix("IO error: No space") {
                (.noSpace, "free some space there, choose another disk with TMPDIR, or give the stream more --memory")
            } else if message.hasPrefix("Corruption") {
                (.corrupt, "check the disk, and run the job again")
            } else {
                (.failed, "check the path and the system log, or choose another directory with TMPDIR")
            }
        return SpillError(reason, "cannot \(self.attempt) the keyed state in '\(self.path)': \(message); \(advice)")
    }
}
