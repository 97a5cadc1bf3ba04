internal import Columns
internal import Platform
internal import PythonProcess
internal import PythonProtocol

/// The rows that a Python source yields until its generators return.
final class PythonTable: Table {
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

    private final class Reader: TableReader {
        private static let idleMilliseconds: Int64 = 20

        private let table: PythonTable
        private let columns: [Int]
        private var instance: PythonInstance?
        private var split: String = ""
        private var piece: PythonInstance.Piece?
        private(set) var consumedBytes: Int64 = 0
        let rejectedCount: Int64 = 0

        init(_ table: PythonTable, _ columns: [Int]) { (self.table, self.columns) = (table, columns) }

        func open(_ split: TableSplit) { (self.split, self.piece) = (split.resource, nil) }

        func advance() throws(QueryError) -> Int {
            do throws(PythonFailure) {
                while self.piece?.hasEnded != true {
                    if self.piece?.isIdle == true { Wakeup().wait(milliseconds: Self.idleMilliseconds) }
                    if self.instance == nil {
                        self.instance = try PythonInstance(self.table.source, schema: self.table.schema)
                    }
                    self.piece = try self.instance?.read(
                        self.split,
                        from: 0,
                        restarts: self.piece == nil,
                        self.columns,
                        of: self.table.fields
                    )
                    if self.piece?.hasEnded == true { self.consumedBytes += 1 }
                    if let count = self.piece?.rows.count, count > 0 { return count }
                }
                return 0
            } catch {
                self.instance = nil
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
