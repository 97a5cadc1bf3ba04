internal import ConnectorKit
internal import FluentSyntax
internal import JobPlan

/// The window for which a reduce function is called.
struct FiredWindow: Equatable {
    /// The start in milliseconds since 1970.
    ///
    /// The end is exclusive.
    var start: Int64 = 0
    var end: Int64 = 0

    /// The pane index: 0 for the on-time firing, 1, 2, … for late firings, and negative for early firings.
    var pane: Int64 = 0
}

/// The virtual machine host for a stream's reduce function.
///
/// It supplies the current key's values and collects the function's output and alerts.
struct WindowHost: ~Copyable, MachineHost {
    let output = OutputBlock()
    let alerts = OutputBlock()

    /// The output records for the stage's outgoing edges, or nil if results are formatted directly into ``output``.
    let emitted: EmittedRecords?
    private var keyBytes = ByteBuffer(capacity: 64)
    private let keepsKeys: Bool
    private var messages: MessageFormatter
    private var texts = WindowTexts()
    private let jobName: String
    var window = FiredWindow()
    var groupKey = Value.nil

    /// The start of the group's values, for a reduce function that iterates over them.
    ///
    /// `nextValue` is the current position.
    private var firstValue = CollectedValues(ValueChain(address: 0))
    private var nextValue = CollectedValues(ValueChain(address: 0))

    /// The progress of a correction, which first repeats the earlier call to learn what it has written.
    struct Correction {
        var isRehearsal: Bool = true
        /// The pane with which the results are marked, or 0 if they replace nothing.
        var pane: Int64 = 0
        /// The calls of `alert` that the earlier call has made.
        var raised: [SourceRange] = []
    }

    var correction: Correction?
    /// Whether the sink is a topic, whose corrections have a header.
    private let marksCorrections: Bool

    /// Creates a host.
    ///
    /// `keepsKeys` is true if the records in `emitted` must carry the key of their group.
    init(
        formatter: consuming StreamFormatter,
        options: MessageOptions,
        jobName: String,
        emitted: EmittedRecords? = nil,
        keepsKeys: Bool = false,
        marksCorrections: Bool = false
    ) {
        self.marksCorrections = marksCorrections
        self.emitted = emitted
        self.keepsKeys = keepsKeys
        self.messages = MessageFormatter(formatter, options: options)
        self.jobName = jobName
    }

    /// Whether ``write(_:column:)`` produces the same output as the virtual machine.
    var takesTemplates: Bool {
        self.emitted == nil && self.messages.formatter.writesMapsAsJSON && !self.messages.writesHeaders
    }

    /// Whether the output format allows records to be written in bulk by ``RecordLines``.
    var takesLines: Bool { self.emitted == nil && self.messages.formatter.writesRecordLines }

    /// Writes the record of the current group, using `column` to get its results.
    ///
    /// - Throws: An error if the virtual machine must produce the record. Nothing is written in that case.
    @inline(__always)
    mutating func write(_ template: RecordTemplate, column: (Int) throws -> Value) throws {
        self.texts.set(self.window)
        let group = self.groupKey
        let window = self.window
        try self.messages.formatter.appendJSON(key: group, timestamp: window.end - 1, to: self.output) { buffer in
            try template.append(group: group, window: window, texts: self.texts, to: &buffer, column: column)
        }
    }

    mutating func setValues(_ values: CollectedValues) { (self.firstValue, self.nextValue) = (values, values) }

    mutating func emit(key: Value, value: Value) throws(EvaluationError) {
        do throws(InvalidMessage) {
            if let emitted = self.emitted {
                self.keyBytes.removeAll()
                do throws(ValueWalkError) {
                    if self.keepsKeys { try ValueCodec.encode(self.groupKey, into: &self.keyBytes) }
                    emitted.pane = self.correction?.pane ?? 0
                    return try emitted.append(value, time: self.window.end - 1, key: self.keyBytes.bytes)
                } catch {
                    throw .value(error)
                }
            }
            try self.messages.append(
                key: key,
                value: value,
                groupKey: self.groupKey,
                source: nil,
                timestamp: self.window.end - 1,
                to: self.output
            )
            if self.marksCorrections, let pane = self.correction?.pane { CorrectionHeader.add(pane, to: self.output) }
        } catch {
            let code = error.code(operation: "emit", expected: "a value that can be written")
            throw EvaluationError(code, at: SourceRange(start: 0, end: 0))
        }
    }

    mutating func next(of stream: Int, in arena: inout Arena) throws(EvaluationError) -> Value? {
        guard let bytes = self.nextValue.next() else { return nil }
        return try ValueChain.decode(bytes, in: &arena)
    }

    mutating func rewind(_ stream: Int) throws(EvaluationError) {
        self.nextValue = self.firstValue
    }

    mutating func perform(
        _ builtin: Builtin,
        _ arguments: UnsafeBufferPointer<Value>,
        at range: SourceRange,
        in arena: inout Arena
    ) throws(EvaluationError) -> Value {
        switch builtin {
        case .alert:
            if self.correction?.isRehearsal == true {
                self.correction?.raised.append(range)
            } else if let index = self.correction?.raised.firstIndex(of: range) {
                self.correction?.raised.remove(at: index)
                return .nil
            }
            try self.alert(unsafe Array(arguments), at: range)
            return .nil
        case .windowStart: return Value(self.window.start)
        case .windowEnd: return Value(self.window.end)
        case .pane: return Value(self.window.pane)
        default:
            throw EvaluationError(.host(message: "\(builtin.name) cannot be used inside a job's function"), at: range)
        }
    }

    /// Writes an alert as one JSON line with the fields `time` (the window's end), `job`, `window` and `arguments`.
    private func alert(_ arguments: [Value], at range: SourceRange) throws(EvaluationError) {
        let window = self.window
        try AlertLine.append(
            arguments,
            time: window.end,
            job: self.jobName,
            timestamp: window.end - 1,
            at: range,
            to: self.alerts
        ) { line throws(ValueWalkError) in
            line.append(",\"window\":{\"start\":")
            NumberText.append(window.start, to: &line)
            line.append(",\"end\":")
            NumberText.append(window.end, to: &line)
            line.append("}")
        }
    }
}
