internal import Columns
internal import Locks
internal import Platform
internal import PythonProcess
internal import PythonProtocol

/// The rows that a Python source yields until its generators return.
final class PythonTable: Table {
    /// An instance of the class, which the readers of different splits can use in turn.
    // SAFETY: the instance is used only under the lock.
    private final class Shared: @unchecked Sendable {
        let lock = Mutex<Void>(())
        var instance: PythonInstance?
    }

    /// The object whose lifetime is that of a reader.
    private final class Token: Sendable {}

    private struct Lease: Sendable {
        weak var reader: Token?
        weak var shared: Shared?
        let split: String
    }

    /// The number of processes beyond which readers share them, because a stream may read all splits at once.
    private static var processLimit: Int { max(16, Processors.count) }

    private let leases = Mutex<[Lease]>([])
    private let source: PythonClass
    private let schema: RowSchema

    init(_ source: PythonClass, _ schema: RowSchema) { (self.source, self.schema) = (source, schema) }

    var summary: String { "python \(self.source.code.target)" }
    var fields: [Field] { self.schema.fields }
    var statistics: TableStatistics { TableStatistics(rowCount: 100_000) }

    func splits(for request: ScanRequest) throws(QueryError) -> [TableSplit] {
        let methods: Set<String> = try self.source.methods(needing: ["read"])
        guard !methods.contains("acknowledge") else {
            let message: String = "\(self.source.subject) is a queue, which only a stream can read"
            throw QueryError("unsupported", message, help: "set the option follow to true")
        }
        var names: [String] = ["0"]
        do throws(PythonFailure) {
            if methods.contains("splits") { names = try PythonInstance(self.source, schema: self.schema).splits() }
        } catch {
            throw error.queryError(in: self.source.subject)
        }
        return names.map { TableSplit(resource: $0, start: 0, end: nil, weightBytes: 1) }
    }

    func makeReader(for request: ScanRequest) -> any TableReader { Reader(self, request.columns) }

    /// Returns the instance with which a reader reads a split, which is preferably the one that it has.
    private func lease(for reader: Token, of split: String, keeping own: Shared?) -> Shared {
        self.leases.withLock { leases in
            leases.removeAll { $0.reader == nil || $0.reader === reader }
            // An instance has one position for each split.
            let free: [[Lease]] = Dictionary(grouping: leases) { $0.shared.map(ObjectIdentifier.init) }.values
                .filter { !$0.contains { $0.split == split } }
            let least: Shared? = free.count < Self.processLimit ? nil : free.min { $0.count < $1.count }?[0].shared
            let isAlone: Bool = !leases.contains { $0.shared === own }
            let shared: Shared = (isAlone ? own : nil) ?? least ?? Shared()
            leases.append(Lease(reader: reader, shared: shared, split: split))
            return shared
        }
    }

    private final class Reader: TableReader {
        private static let idleMilliseconds: Int64 = 20

        private let table: PythonTable
        private let columns: [Int]
        private let token = Token()
        private var shared: Shared?
        private var split: String = ""
        private var piece: PythonInstance.Piece?
        private(set) var consumedBytes: Int64 = 0
        let rejectedCount: Int64 = 0

        init(_ table: PythonTable, _ columns: [Int]) { (self.table, self.columns) = (table, columns) }

        func open(_ split: TableSplit) {
            (self.split, self.piece) = (split.resource, nil)
            self.shared = self.table.lease(for: self.token, of: split.resource, keeping: self.shared)
        }

        private func read() throws(PythonFailure) -> PythonInstance.Piece? {
            guard let shared = self.shared else { return nil }
            let (table, split, columns, restarts) = (self.table, self.split, self.columns, self.piece == nil)
            return try shared.lock.withLock { _ throws(PythonFailure) in
                if shared.instance == nil { shared.instance = try PythonInstance(table.source, schema: table.schema) }
                return try shared.instance?.read(split, from: 0, restarts: restarts, columns, of: table.fields)
            }
        }

        func advance() throws(QueryError) -> Int {
            do throws(PythonFailure) {
                while self.shared != nil, self.piece?.hasEnded != true {
                    if self.piece?.isIdle == true { Wakeup().wait(milliseconds: Self.idleMilliseconds) }
                    self.piece = try self.read()
                    if self.piece?.hasEnded == true { self.consumedBytes += 1 }
                    if let count = self.piece?.rows.count, count > 0 { return count }
                }
                return 0
            } catch {
                self.shared = nil
                throw error.queryError(in: self.table.source.subject)
            }
        }

        func column(_ position: Int, rows: Selection?) -> Column {
            guard let column = self.piece?.rows.columns[position] else { preconditionFailure("advance comes first") }
            return rows.map { column.gathered($0) } ?? column
        }

        func location(ofRow row: Int) -> String? {
            self.piece.map { "\(self.table.summary), split \(self.split), position \($0.positions[row])" }
        }
    }
}
