import Columns
import ConnectorKit
import PythonProtocol
import TableKit
import Testing

@testable import PythonConnector

@Suite struct ChangeRecordsTests {
    private let schema = RowSchema(fields: [Field("n", .bigint)], primaryKey: [])

    private func block(of numbers: [Int64]) throws -> OutputBlock {
        let (column, block) = (Column(.int64, count: numbers.count), OutputBlock())
        for (row, number) in numbers.enumerated() { column.int64s[row] = number }
        let changes = ChangeBatch(ColumnBatch([column], count: numbers.count))
        try ChangeRecordEncoder(ChangeRecords(self.schema)).encode(changes, to: block)
        return block
    }

    @Test func `stored records become the columns of a request`() throws {
        let writer = try ChangeRecords(self.schema).body(1..<3, of: try self.block(of: [5, .min, 7]))

        var reader = ArrowReader(Buffer(copying: writer.output.bytes.array))
        let (additions, numbers) = (try reader.column(.boolean, count: 2), try reader.column(.bigint, count: 2))

        #expect([additions.flags[0], additions.flags[1]] == [1, 1])
        #expect([numbers.int64s[0], numbers.int64s[1]] == [.min, 7])
        extendLifetime((writer, additions, numbers))
    }

    @Test func `records of other columns are refused`() throws {
        let changed = ChangeRecords(RowSchema(fields: [Field("n", .double)], primaryKey: []))
        let block = try self.block(of: [5])

        #expect(throws: PythonFailure.self) { _ = try changed.body(0..<1, of: block) }
    }
}
