package import Columns
package import ConnectorKit
package import Engine
internal import FluentSyntax
package import JobPlan
package import StreamQuery

/// The records of a stream dataflow as a table, with one column for their event time.
package final class RecordColumns: StreamTable {
    package let summary: String
    package let fields: [Field]
    package let streaming: StreamProperties
    package var statistics: TableStatistics { TableStatistics(rowCount: 1) }

    fileprivate let outputs: [RecordOutput]

    /// The position of the output that has the event time instead of a value of the record.
    fileprivate let timeOutput: Int
    fileprivate let skipsErrors: Bool
    fileprivate let recordBytesLimit: Int

    /// Creates the table, and adds a last column for the event time if `timeOutput` is nil.
    init(_ input: DataflowQuery.Input, _ outputs: [RecordOutput], timeOutput: Int?, _ lowering: DataflowLowering) {
        let time = RecordValue.field("event-time", at: lowering.definition.range)
        self.outputs = outputs + (timeOutput == nil ? [RecordOutput(time, .sql(.timestamptz), for: ":time")] : [])
        self.timeOutput = timeOutput ?? outputs.count
        self.summary = input.name
        self.fields = self.outputs.flatMap(\.fields)
        self.skipsErrors = lowering.definition.settings.onError != .fail
        self.recordBytesLimit = lowering.environment.limits.memoryBytes
        var streaming = StreamProperties(name: input.name, isBounded: input.isBounded)
        streaming.watermark = .init(field: outputs.prefix(self.timeOutput).flatMap(\.fields).count, delay: 0)
        self.streaming = streaming
    }

    /// The values of each record that the edges into the table must send.
    package var values: [RecordValue] {
        self.outputs.indices.filter { $0 != self.timeOutput }.map { self.outputs[$0].value }
    }

    package func splits(for request: ScanRequest) throws(QueryError) -> [TableSplit] { throw self.notFinite }
    package func makeReader(for request: ScanRequest) throws(QueryError) -> any TableReader { throw self.notFinite }

    private var notFinite: QueryError {
        QueryError("internal", "cannot read the stream \(self.summary) in a batch job")
    }

    /// Creates the converter of one subtask of the named stage.
    package func makeIntake(stage: String, deadLetters: OutputBlock?) -> RecordIntake {
        RecordIntake(self, stage: stage, deadLetters: deadLetters)
    }
}

/// A converter of the ``RecordColumns/values`` of records to rows.
///
/// Isolation: one thread.
package final class RecordIntake {
    private let table: RecordColumns
    private let stage: String
    private let deadLetters: OutputBlock?
    private let rows: RowBuilder
    private var arena: Arena

    fileprivate init(_ table: RecordColumns, stage: String, deadLetters: OutputBlock?) {
        self.table = table
        self.stage = stage
        self.deadLetters = deadLetters
        self.rows = RowBuilder(table.fields.map(\.type))
        self.arena = Arena(limitBytes: table.recordBytesLimit)
    }

    /// Returns the rows of the records, and the records that were skipped because a value does not fit its column.
    package func convert(
        _ records: EmittedRecords
    ) throws(EngineError) -> (batches: [ColumnBatch], rejected: [RejectedRecord]) {
        var (batches, rejected) = ([ColumnBatch](), [RejectedRecord]())
        for index in 0..<records.count {
            self.arena.reset()
            let values: Value
            do { values = try ValueCodec.decode(records.record(index), in: &self.arena, text: .borrowed) } catch {
                throw .corrupt("cannot decode a record for \(self.stage): \(error)")
            }
            do { try self.append(values, time: records.time(index)) } catch {
                self.rows.truncate(to: self.rows.count)
                let place = RecordPlace(resource: self.stage, offset: Int64(index))
                guard self.table.skipsErrors else { throw .evaluation(error, place) }
                let record = RejectedRecord(
                    place: place,
                    bytes: Self.json(values),
                    reason: error.code.message,
                    range: error.range
                )
                self.deadLetters?.append(record)
                rejected.append(record)
            }
            if self.rows.isFull { batches.append(self.rows.take()) }
        }
        if self.rows.count > 0 { batches.append(self.rows.take()) }
        return (batches, rejected)
    }

    private func append(_ values: Value, time: Int64) throws(EvaluationError) {
        let (outputs, timeOutput) = (self.table.outputs, self.table.timeOutput)
        for index in outputs.indices {
            let value =
                index == timeOutput
                ? Value(time) : outputs.count == 2 ? values : values.elements[index < timeOutput ? index : index - 1]
            try outputs[index].append(value, to: self.rows)
        }
        self.rows.endRow()
    }

    private static func json(_ value: Value) -> [UInt8] {
        var buffer = ByteBuffer()
        var json = ValueJSON()
        return (try? json.append(value, to: &buffer)) == nil ? [] : buffer.bytes.array
    }
}
