internal import ConnectorKit
internal import Engine
internal import JobPlan
internal import Synchronization

/// The tables that functions of a batch job look up: read when the first subtask of a process needs them, and once.
package final class JobTables: Sendable {
    private let tables: [TableSource]
    private let bytesLimit: Int64
    private let outcome = Mutex<Result<[LookupTable], ConnectorError>?>(nil)

    /// `bytesLimit`: What all of them may take together that don't say.
    package init(_ tables: [TableSource], bytesLimit: Int64) {
        self.tables = tables
        self.bytesLimit = bytesLimit
    }

    /// Waits for whoever reads them.
    func read() throws(ConnectorError) -> [LookupTable] {
        try self.outcome.withLock { outcome in
            let known = outcome ?? self.readNow()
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
