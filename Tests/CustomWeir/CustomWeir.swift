package import Columns
import ConnectorCatalog
import ConnectorKit
import CoreTypes
package import LogConnector
import ModelConnectors
import ObjectStorage
import Platform
package import TableKit
import WeirTool

/// Weir with two more connectors and optionally the models, for `test_connector_contract.py`.
@main
struct CustomWeir {
    static func main() {
        var connectors: [any ConnectorFactory] = [LogConnector(), TypedLogConnector()]
        if let home = ProcessEnvironment.value("WEIR_MODELS") {
            connectors.append(TopicConnector(ModelServer<Broker>(.directory(home))))
            connectors.append(DatabaseConnector(ModelServer<Database>(.directory(home))))
            let bucket = ModelServer<Bucket>(.directory(home))
            ConnectorCatalog.substituteStores { BucketStores(bucket, $0) }
        }
        Weir.main(adding: connectors)
    }
}

/// A connector that implements only `TableConnector`, and stores rows of `id` and `name` as lines.
private struct TypedLogConnector: TableConnector {
    static let fields = [Field("id", .bigint), Field("name", .text)]

    let declarations = [
        ConnectorDeclaration(
            "typed-log",
            as: ConnectorRole.allCases,
            arguments: ArgumentsDeclaration("a path", count: 1...1)
        )
        .with(ConnectorTraits(sqlNames: ["typed"]) { ($0.hasTypedRows, $0.argumentOption) = (true, "log") })
    ]

    func schema(of call: ConnectorSettings, declared: RowSchema?, isWritten: Bool) -> RowSchema {
        declared ?? RowSchema(fields: Self.fields)
    }

    func open(_ call: ConnectorSettings, as schema: RowSchema) -> (table: any Table, description: [UInt8]) {
        (LogTable(LineLog(call)), [])
    }

    func makeSink(_ call: ConnectorSettings, writing schema: RowSchema) -> any RowSink { LineLog(call) }
    func makeStreamSink(_ call: ConnectorSettings, writing schema: RowSchema) -> any RowStreamSink { LineLog(call) }
}

extension LineLog: RowSink, RowStreamSink {
    package func makeEncoder() -> any TableEncoder { LineEncoder() }
    package func makeEncoder() -> any RowEncoder { LineEncoder() }
}

private final class LineEncoder: TableEncoder, RowEncoder {
    private func line(_ row: Int, of batch: ColumnBatch) -> [UInt8] {
        Array("\(batch.columns[0].int64s[row]) \(batch.columns[1].texts.bytes(at: row).string)\n".utf8)
    }

    func encode(_ batch: ColumnBatch, to output: (Bytes) throws(QueryError) -> Void) throws(QueryError) {
        let text = Buffer(copying: (0..<batch.count).flatMap { self.line($0, of: batch) })
        defer { extendLifetime(text) }
        try output(text.bytes)
    }

    func finish(to output: (Bytes) throws(QueryError) -> Void) {}

    func encode(_ changes: ChangeBatch, to block: OutputBlock) {
        for row in 0..<changes.count {
            for _ in 0..<(changes.weights?.int64s[row] ?? 1) {
                unsafe self.line(row, of: changes.rows).withUnsafeBytes {
                    unsafe block.append(key: nil, value: $0, timestamp: nil)
                }
            }
        }
    }
}

/// A table with one split for each ten lines, each of which ends at the limit of the request.
private final class LogTable: Table {
    let summary: String
    let fields = TypedLogConnector.fields
    let statistics = TableStatistics(rowCount: 100)
    private let lines: [String]

    init(_ log: LineLog) {
        self.summary = log.summary
        self.lines = log.lines
    }

    func splits(for request: ScanRequest) -> [TableSplit] {
        stride(from: 0, to: Int64(self.lines.count), by: 10).map {
            TableSplit(resource: self.summary, start: $0, end: nil, weightBytes: 1)
        }
    }

    func makeReader(for request: ScanRequest) -> any TableReader { Reader(self.lines, request) }

    private final class Reader: TableReader {
        let consumedBytes: Int64 = 0
        let rejectedCount: Int64 = 0
        private let lines: [String]
        private let request: ScanRequest
        private var cells: [[Substring]] = []
        private var unreadCount = 0

        init(_ lines: [String], _ request: ScanRequest) {
            self.lines = lines
            self.request = request
        }

        func open(_ split: TableSplit) {
            let lines = self.lines[Int(split.start)...].prefix(min(self.request.limit ?? 10, 10))
            (self.cells, self.unreadCount) = (lines.map { $0.split(separator: " ", maxSplits: 1) }, lines.count)
        }

        func advance() -> Int { exchange(&self.unreadCount, with: 0) }
        func location(ofRow row: Int) -> String? { nil }

        func column(_ position: Int, rows: Selection?) throws(QueryError) -> Column {
            let field = self.request.columns[position]
            let text = Column(.bytes, self.cells.map { .text(String($0[field])) })
            let type = TypedLogConnector.fields[field].type
            return try TextConversion.parse(rows.map { text.gathered($0) } ?? text, as: type, isLenient: false)
        }
    }
}
