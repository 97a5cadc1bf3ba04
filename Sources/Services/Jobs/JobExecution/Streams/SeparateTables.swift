internal import ConnectorKit
internal import CoreTypes
internal import JobsCore
internal import Locks
internal import Platform
internal import Storage
internal import WorkerService

/// The tables of one run of a capture, which join it and fail without the others.
///
/// Isolation: any thread.
struct SeparateTables: Sendable {
    private final class Table: SeparateTable {
        let number: Int

        /// The start of the name of the table's split.
        let prefix: String
        let state = Mutex<(failure: String?, changeCount: Int64)>((nil, 0))
        private let wakeup: Wakeup

        init(number: Int, source: String, wakeup: Wakeup) {
            (self.number, self.prefix, self.wakeup) = (number, source + ":", wakeup)
        }

        var failure: String? { self.state.withLock { $0.failure } }

        func fail(because cause: String) {
            self.state.withLock { $0.failure = $0.failure ?? cause }
            self.noteChange()
        }

        func noteChange() {
            self.state.withLock { $0.changeCount += 1 }
            self.wakeup.signal()
        }
    }

    private let tables: [Table]

    init(of job: StreamJob) {
        self.tables = zip(job.options.view?.tableNumbers ?? [], job.endpoints.sources.parts).map { number, part in
            let table = Table(number: number, source: part.name, wakeup: job.wakeup)
            part.source.capabilities.transactions?.separate(as: table)
            return table
        }
    }

    /// A number that rises when a table has joined the others or has failed.
    var changeCount: Int64 { self.tables.reduce(0) { sum, table in sum + table.state.withLock { $0.changeCount } } }

    /// Returns the value of ``ViewInput/unreadTables`` for a checkpoint's splits.
    func unread(in splits: [SplitProgress]) -> [Int: String] {
        var unread: [Int: String] = [:]
        for table in self.tables {
            let hasPosition: Bool = splits.contains { $0.position > 0 && $0.name.hasPrefix(table.prefix) }
            unread[table.number] = table.failure ?? (hasPosition ? nil : "")
        }
        return unread
    }
}
