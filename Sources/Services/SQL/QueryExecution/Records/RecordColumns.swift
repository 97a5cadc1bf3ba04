package import Columns
package import ConnectorKit
package import Engine
internal import FluentSyntax
package import JobPlan
package import StreamQuery

/// A table view of a stream dataflow's records, with one column for their event time.
package final class RecordColumns: StreamTable {
    package let summary: String
    package let fields: [Field]
    package let streaming: StreamProperties
    package var statistics: TableStatistics { TableStatistics(rowCount: 1) }

    fileprivate let outputs: [RecordOutput]

    /// The index of the output that holds the event time rather than a value from the record.
    fileprivate let timeOutput: Int
    package let skipsErrors: Bool
    fileprivate let recordBytesLimit: Int

    /// The function whose result replaces the leading outputs.
    fileprivate let python: PythonStep?
    package var pythonLabel: String? { self.python.map { "call \($0.subject)" } }

    /// Creates the table, appending a column for the event time if `timeOutput` is nil.
    init(
        _ input: DataflowQuery.Input,
        _ outputs: [RecordOutput],
        timeOutput: Int?,
        _ lowering: DataflowLowering,
        python: PythonStep? = nil
    ) {
        let time = RecordValue.field("event-time", at: lowering.definition.range)
        self.outputs = outputs + (timeOutput == nil ? [RecordOutput(time, .sql(.timestamptz), for: ":time")] : [])
        self.timeOutput = timeOutput ?? outputs.count
        self.summary = input.name
        self.python = python
        let fields = self.outputs.flatMap(\.fields)
        self.fields = python.map { [$0.result] + fields.suffix(2) } ?? fields
        self.skipsErrors = lowering.definition.settings.onError != .fail
        self.recordBytesLimit = lowering.environment.limits.memoryBytes
        var streaming = StreamProperties(name: input.name, isBounded: input.isBounded)
        streaming.watermark = .init(field: outputs.prefix(self.timeOutput).flatMap(\.fields).count, delay: 0)
        self.streaming = streaming
    }

    /// The values that the table's incoming edges must send for each record.
    package var values: [RecordValue] {
        self.outputs.indices.filter { $0 != self.timeOutput }.map { self.outputs[$0].value }
    }

    package func splits(for request: ScanRequest) throws(QueryError) -> [TableSplit] { throw self.notFinite }
    package func makeReader(for request: ScanRequest) throws(QueryError) -> any TableReader { throw self.notFinite }

    private var notFinite: QueryError {
        QueryError("internal", "cannot read the stream \(self.summary) in a batch job")
    }

    /// Creates a record-to-row converter for one subtask of the named stage.
    package func makeIntake(stage: String, deadLetters: OutputBlock?) -> RecordIntake {
        RecordIntake(self, stage: stage, deadLetters: deadLetters)
    }
}

/// A converter that builds a row from the ``RecordColumns/values`` of each record.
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
        self.rows = RowBuilder(table.outputs.flatMap(\.fields).map(\.type))
        self.arena = Arena(limitBytes: table.recordBytesLimit)
    }

    /// Converts records to rows, and also returns the records that were skipped because a value does not fit its
    /// column.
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

    /// Applies the table's Python function, if it has one, and also returns the records that it has skipped.
    package func complete(_ batch: ColumnBatch) throws(QueryError) -> (rows: ColumnBatch, rejected: [RejectedRecord]) {
        guard let step = self.table.python else { return (batch, []) }
        let (rows, failed) = try step.apply(to: batch)
        if !self.table.skipsErrors, let first = failed.first {
            throw step.error(record: first.record, reason: first.reason)
        }
        let place = RecordPlace(resource: self.stage, offset: 0)
        let rejected = failed.map {
            RejectedRecord(place: place, bytes: $0.record, reason: $0.reason, range: step.range)
        }
        for record in rejected { self.deadLetters?.append(record) }
        return (rows, rejected)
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
