internal import ConnectorKit
internal import FluentSyntax
internal import JobPlan

/// The input and output record counts of one subtask's processing steps, together with the results of sampling those
/// records.
package struct StepFlow: Hashable, Sendable {
    package var received: Int64 = 0
    package var passed: Int64 = 0

    /// The number of sampled records that are maps.
    ///
    /// `seenFields` is a bit mask of the ``StepProbe/fields`` that were found in at least one of them.
    package var examined: Int64 = 0
    package var seenFields: UInt64 = 0

    /// The fields of the first sampled record, separated by commas.
    package var exampleFields = ""

    /// A bit mask of the ``StepProbe/steps`` that have filtered out a sampled record.
    package var droppingSteps: UInt64 = 0

    /// The flows of the operator's other sources or outgoing edges.
    package var siblings: [StepFlow] = []

    package init() {}

    /// Combines the flows of an operator's sources or outgoing edges.
    package init(_ flows: [StepFlow]) {
        self = flows.first ?? StepFlow()
        self.siblings = flows.flatMap { [$0] + $0.siblings }.dropFirst().map { flow in
            var single = flow
            single.siblings = []
            return single
        }
    }

    /// Merges in the counts and sampling results of another subtask.
    package mutating func add(_ other: StepFlow) {
        self.received &+= other.received
        self.passed &+= other.passed
        self.examined &+= other.examined
        self.seenFields |= other.seenFields
        self.droppingSteps |= other.droppingSteps
        if self.exampleFields.isEmpty { self.exampleFields = other.exampleFields }
        for (index, sibling) in other.siblings.enumerated() {
            if index == self.siblings.count { self.siblings.append(StepFlow()) }
            self.siblings[index].add(sibling)
        }
    }
}

/// A compiled ``StepProbe``.
struct ProbeFunctions: Sendable {
    var fields: [[UInt8]] = []
    var timeFields: [String] = []
    var time: (parameter: String, body: String)?
    var timeRange: SourceRange?
    var trace: FunctionIndex?

    /// The fields without a fallback, with their indices in ``fields``.
    var required: [(index: Int, name: String, range: SourceRange, isKey: Bool)] = []

    /// The names of the fields that the program reads, which are therefore not misspellings of another.
    var readNames: Set<String> = []

    init() {}

    init(_ probe: StepProbe?, _ compiler: inout ProgramCompiler) throws(CompilationError) {
        self.fields = probe?.fields.map { Array($0.name.utf8) } ?? []
        self.timeFields = probe?.timeFields ?? []
        (self.time, self.timeRange) = (probe?.time, probe?.timeRange)
        self.trace = try probe?.trace.map { closure throws(CompilationError) in try compiler.add(closure) }
        guard let probe else { return }
        self.required = probe.requiredFields.map { index in
            let field = probe.fields[index]
            return (index, field.name, field.range, probe.uses.keys.contains(field.name))
        }
        self.readNames = probe.uses.guarded.union(probe.fields.map(\.name))
    }
}

/// A sampler that inspects records until every expected field has been found and at least one record has passed all
/// steps.
///
/// A healthy stream stops sampling after its first few records.
struct RecordProbe {
    /// The initial sampling budget, in records.
    ///
    /// `refillBudget` is the budget after each refill.
    private static let initialBudget = 1_000
    private static let refillBudget = 32

    /// The interval, in records, between budget refills in an operator that receives no clock ticks.
    private static let refillRecords = 16_384

    private let functions: ProbeFunctions
    private var budget = Self.initialBudget
    private var recordsSinceRefill = 0
    private var unseenCount: Int
    private var sample = StepFlow()

    init(_ functions: ProbeFunctions) {
        self.functions = functions
        self.unseenCount = functions.fields.count
    }

    /// Returns whether the next record should be examined.
    ///
    /// `pairs` is the number of pairs emitted so far.
    @inline(__always)
    func isDue(pairs: Int) -> Bool {
        self.budget > 0 && (self.unseenCount > 0 || (pairs == 0 && self.functions.trace != nil))
    }

    mutating func refill() { self.budget = max(self.budget, Self.refillBudget) }

    /// Refills the sampling budget often enough that every record of a low-volume stream is examined.
    mutating func refill(afterRecords count: Int) {
        self.recordsSinceRefill += count
        guard count < Self.refillBudget || self.recordsSinceRefill >= Self.refillRecords else { return }
        self.recordsSinceRefill = 0
        self.budget = max(self.budget, min(count, Self.refillBudget))
    }

    /// Examines a record that the map function has processed.
    ///
    /// `record` is nil if it cannot be examined.
    mutating func examine<Host: MachineHost & ~Copyable>(
        _ record: Value?,
        isDropped: Bool,
        with machine: inout Machine<Host>
    ) {
        self.budget -= 1
        guard let record else { return }
        if record.has(.map) { self.noteFields(of: record) }
        guard isDropped, let trace = self.functions.trace else { return }
        machine.beginCalls()
        machine.notes?.isMuted = true
        defer { machine.notes?.isMuted = false }
        // The map function has already reported any error in these steps.
        guard let count = try? machine.call(trace, record), count.has(.integer) else { return }
        self.sample.droppingSteps |= 1 << count.integer
    }

    /// The end of an error message that names the fields of the event time that no sampled record has.
    var missingTimeCause: String {
        let missing = self.functions.timeFields.enumerated().filter { self.sample.seenFields & 1 << $0.offset == 0 }
        guard self.sample.examined > 0 else { return "" }
        return MissingField.cause(missing.map(\.element), examples: self.sample.exampleFields)
    }

    mutating func noteFields(of record: Value) {
        if self.sample.examined == 0 {
            let keys = (0..<min(record.count, MissingField.candidateLimit)).map { record.pairs[2 * $0] }.filter(
                \.isText
            )
            let names = keys.map { $0.text.slice(0, min($0.text.count, MissingField.nameBytesLimit)).string }
            let missing = self.functions.fields.filter { record.field(named: $0) == nil }
            self.sample.exampleFields = MissingField.examples(
                names,
                missing: missing.map { String(decoding: $0, as: UTF8.self) }
            )
        }
        self.sample.examined += 1
        for (index, name) in self.functions.fields.enumerated() where self.sample.seenFields & 1 << index == 0 {
            guard record.field(named: name) != nil else { continue }
            self.noteSeen(index)
        }
    }

    /// Marks a field as present when its value comes from outside the record itself, such as from a directory name.
    mutating func noteField(named name: String) {
        for (index, field) in self.functions.fields.enumerated() where self.sample.seenFields & 1 << index == 0 {
            if field.elementsEqual(name.utf8) { self.noteSeen(index) }
        }
    }

    private mutating func noteSeen(_ index: Int) {
        self.sample.seenFields |= 1 << index
        self.unseenCount -= 1
    }

    func flow(received: Int, passed: Int) -> StepFlow {
        var flow = self.sample
        (flow.received, flow.passed) = (Int64(received), Int64(passed))
        return flow
    }
}

extension StreamMapStage {
    package var flow: StepFlow { self.probe.flow(received: self.metrics.records, passed: self.metrics.pairs) }

    /// Refills the sampling budget.
    ///
    /// This is called on every clock tick.
    package mutating func refillProbe() { self.probe.refill() }

    /// Processes up to `left` records one at a time while the probe is sampling, and decrements `left`.
    ///
    /// - Returns: False if the block is exhausted.
    mutating func examineRecords(_ left: inout Int) throws(EngineError) -> Bool {
        while left > 0, self.probe.isDue(pairs: self.metrics.pairs) {
            left -= 1
            let before = self.metrics
            guard try self.nextRecord() else {
                self.takePairs()
                self.input = .none
                return false
            }
            let isProcessed = self.metrics.records > before.records && self.metrics.rejected == before.rejected
            let record = isProcessed ? self.lastRecord() : nil
            self.probe.examine(record, isDropped: self.metrics.pairs == before.pairs, with: &self.machine)
        }
        return true
    }

    /// Samples a JSON record that a function has failed on, because a misspelt field can make every record fail.
    mutating func examineFailed(_ box: SplitDecoder) {
        guard self.probe.isDue(pairs: 1), case .json = self.decode.format else { return }
        if case .records = self.input { return }
        // The failed call may have freed the decoded record.
        if let record = self.decodeAgain(box), record.has(.map) { self.probe.noteFields(of: record) }
    }

    /// Returns the most recently processed record in full, or nil if it was a tombstone or only some columns were
    /// decoded.
    private mutating func lastRecord() -> Value? {
        var box = self.messageDecoder
        switch self.input {
        case .block(let split): box = self.decoders[split]
        case .messages(let block, let next): if unsafe block[next - 1].value == nil { return nil }
        case .none, .records: break
        }
        return box.hasFields ? self.decodeAgain(box) : box.record
    }

    private mutating func decodeAgain(_ box: SplitDecoder) -> Value? {
        for (index, field) in (self.decode.fields ?? []).enumerated() where box.hasFields && !field.isOptional {
            if !box.field(index).has(.nil) { self.probe.noteField(named: field.name) }
        }
        guard case .json = self.decode.format else { return nil }
        // A partially decoded record may be invalid in the parts that were skipped.
        return try? JSONReader.read(box.rawBytes, in: &self.machine.workspace.arena)
    }
}
