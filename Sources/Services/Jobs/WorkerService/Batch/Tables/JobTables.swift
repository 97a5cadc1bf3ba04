package import ConnectorKit
package import Engine
internal import JobPlan
internal import Locks
internal import ObjectStorage

/// The lookup tables of a batch job.
///
/// They are loaded once per process, when the first subtask needs them.
package final class JobTables: Sendable {
    private let tables: [TableSource]
    private let bytesLimit: Int64
    private let outcome = Mutex<Result<[LookupTable], ConnectorError>?>(nil)

    /// Creates the set of tables without loading them.
    ///
    /// `bytesLimit` is the memory limit shared by all tables that have no limit of their own.
    package init(_ tables: [TableSource], bytesLimit: Int64) {
        self.tables = tables
        self.bytesLimit = bytesLimit
    }

    /// Returns the tables, loading them on first use.
    ///
    /// If another thread is already loading them, the call waits for it.
    package func read() throws(ConnectorError) -> [LookupTable] {
        try self.outcome.withLock { outcome in
            let known = outcome ?? self.readNow()
            // A cancelled attempt must not make the next one fail.
            if case .failure(let error) = known, error.objectFailure == .cancelled { return known }
            outcome = known
            return known
        }.get()
    }

    private func readNow() -> Result<[LookupTable], ConnectorError> {
        Result { () throws(ConnectorError) in
            var left = self.bytesLimit
            var read: [LookupTable] = []
            for table in self.tables {
                read += try TableSource.read([table], bytesLimit: left)
                if !table.hasOwnLimit { left -= Int64(read[read.count - 1].byteCount) }
            }
            return read
        }
    }
}
