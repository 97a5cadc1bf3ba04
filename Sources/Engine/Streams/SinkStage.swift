package import ConnectorKit
internal import FluentSyntax
internal import JobPlan

/// The final stage before a sink.
///
/// It runs the last map function and formats the output for the sink.
package struct SinkStage: ~Copyable {
    private var machine: Machine<SinkHost>
    private let function: FunctionIndex
    private let edge: Int32
    private let policy: RecordPolicy
    private let name: String
    private let deadLetters: OutputBlock?
    private var examples = RejectedExamples()
    package private(set) var rejectedCount = 0
    package private(set) var filteredCount = 0
    private let usesSource: Bool
    private let writesTombstones: Bool
    private var probe: RecordProbe
    private var receivedCount = 0
    private var writtenCount = 0
    private let unformatted = EmittedRecords()

    init(
        machine: consuming Machine<SinkHost>,
        function: FunctionIndex,
        edge: Int,
        probe: ProbeFunctions,
        messages: MessageOptions,
        policy: RecordPolicy,
        name: String,
        deadLetters: OutputBlock?
    ) {
        self.deadLetters = deadLetters
        self.machine = machine
        (self.function, self.edge) = (function, Int32(edge))
        self.probe = RecordProbe(probe)
        (self.usesSource, self.writesTombstones) = (messages.usesSource, messages.tombstones != .skip)
        self.policy = policy
        self.name = name
    }

    package mutating func setNotes(_ notes: FunctionNotes?) { self.machine.notes = notes }

    /// Makes the stage append its values to `records`, instead of formatting them.
    mutating func divert(to records: EmittedRecords, notes: FunctionNotes?) {
        (self.machine.host.diverted, self.machine.notes) = (records, notes)
    }

    /// The pending records for the sink.
    package var output: OutputBlock { self.machine.host.output }

    package var rejectedExamples: [RejectedRecord] { self.examples.records }

    package var flow: StepFlow { self.probe.flow(received: self.receivedCount, passed: self.writtenCount) }

    /// Applies the map function to the given records and formats the results for the sink.
    package mutating func write(_ records: EmittedRecords) throws(EngineError) {
        self.probe.refill(afterRecords: records.count)
        self.receivedCount += records.count
        for index in 0..<records.count where records.isTaken(index, by: self.edge) {
            self.machine.beginRecord()
            let mark = self.output.count
            let record: Value
            do {
                let bytes = records.record(index)
                record = try ValueCodec.decode(bytes, in: &self.machine.workspace.arena, text: .borrowed)
                self.machine.host.groupKey =
                    try records.key(index).map { bytes throws(ValueDecodingError) in
                        try ValueCodec.decode(bytes, in: &self.machine.workspace.arena, text: .borrowed)
                    } ?? .nil
            } catch {
                throw .corrupt("cannot decode a record for the sink: \(error)")
            }
            (self.machine.host.time, self.machine.host.pane) = (records.time(index), records.pane(index))
            self.machine.host.context.time = records.time(index)
            // Another branch may need the tombstones that this sink does not.
            let source = records.metadata(index).flatMap { MessageMetadata($0) }
            if self.usesSource { self.machine.host.source = source }
            do throws(EvaluationError) {
                if source?.isTombstone == true {
                    if self.writesTombstones { try self.machine.host.emitTombstone() } else { self.filteredCount += 1 }
                    self.writtenCount += self.output.count - mark
                    continue
                }
                _ = try self.machine.call(self.function, record)
                if self.probe.isDue(pairs: self.writtenCount) {
                    self.probe.examine(record, isDropped: self.output.count == mark, with: &self.machine)
                }
                self.writtenCount += self.output.count - mark
                if self.output.count == mark { self.filteredCount += 1 }
            } catch {
                try self.reject(error, mark, records, index)
            }
        }
    }

    /// Writes records that need no further step.
    package mutating func write(_ records: FormattedRecords) throws(EngineError) {
        let (output, other) = (self.output, self.unformatted)
        var lineCount = 0
        defer {
            (self.receivedCount, self.writtenCount) = (self.receivedCount + lineCount, self.writtenCount + lineCount)
        }
        try records.forEach { _, time, content, isLine throws(EngineError) in
            guard isLine else {
                other.removeAll()
                other.append(content, time: time, key: nil)
                return try self.write(other)
            }
            unsafe output.append(key: nil, value: UnsafeRawBufferPointer(content.buffer), timestamp: time)
            lineCount &+= 1
        }
    }

    private mutating func reject(
        _ error: EvaluationError,
        _ mark: Int,
        _ records: EmittedRecords,
        _ index: Int
    ) throws(EngineError) {
        let place = RecordPlace(resource: self.name, offset: -1)
        guard self.policy.passes(over: error) else { throw .evaluation(error, place) }
        self.output.truncate(to: mark)
        self.machine.notes?.rollBack()
        self.rejectedCount += 1
        self.examples.add(RejectedRecord(place: place, bytes: [], reason: error.code.message, range: error.range))
        guard let deadLetters = self.deadLetters else { return }
        let key = self.machine.host.source?.key.map { Value(.string, text: $0) } ?? self.machine.host.groupKey
        StageDeadLetter(
            key: key.has(.nil) ? nil : key,
            time: records.time(index),
            records: [records.record(index)],
            reason: error.code.message
        )
        .append(to: deadLetters)
    }
}

/// The virtual machine host for the map function of an edge that leads to a sink.
struct SinkHost: ~Copyable, RecordHost {
    let output = OutputBlock()
    private var formatter: MessageFormatter
    var source: MessageMetadata?
    var time: Int64 = 0
    /// The pane of a correction, which is written as a header if the sink is a topic.
    var pane: Int64 = 0
    private let marksCorrections: Bool
    var diverted: EmittedRecords?

    /// The record's key in the preceding keyed stage.
    ///
    /// It is passed to sinks that support keys.
    var groupKey = Value.nil

    /// The per-record context, such as lookup tables, that user functions can access.
    let context: RecordContext

    init(formatter: consuming MessageFormatter, marksCorrections: Bool, context: RecordContext) {
        self.formatter = formatter
        self.marksCorrections = marksCorrections
        self.context = context
    }

    /// Deletes the key of the source message, whatever the format would write for nil.
    mutating func emitTombstone() throws(EvaluationError) {
        let before = exchange(&self.formatter.formatter.writesTombstones, with: true)
        defer { self.formatter.formatter.writesTombstones = before }
        try self.emit(key: .nil, value: .nil)
    }

    mutating func emit(key: Value, value: Value) throws(EvaluationError) {
        if let diverted { return (try? diverted.append(value, time: self.time, key: nil)) ?? () }
        do {
            try self.formatter.append(
                key: key,
                value: value,
                groupKey: self.groupKey,
                source: self.source,
                timestamp: self.time,
                to: self.output
            )
            if self.marksCorrections { CorrectionHeader.add(self.pane, to: self.output) }
        } catch {
            let code = error.code(operation: "emit", expected: "a value that can be written")
            throw EvaluationError(code, at: SourceRange(start: 0, end: 0))
        }
    }
}
