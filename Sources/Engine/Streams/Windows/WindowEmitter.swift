internal import ConnectorKit
internal import FluentSyntax
internal import JobPlan
internal import Pieces
internal import WireFormat

/// The calling convention of a stream's reduce function.
enum WindowCall: Sendable {
    /// The function takes the key and the sequence of its values, which are collected in the layout's only column.
    case general(FunctionIndex)
    /// The function takes the key and the result of each column.
    case aggregates(FunctionIndex)
}

/// An evaluator that runs a stream's reduce function for each key of each fired window.
struct WindowEmitter: ~Copyable {
    private let call: WindowCall
    private let layout: WindowLayout
    private let policy: RecordPolicy
    var machine: Machine<WindowHost>
    private(set) var firingCount = 0
    private(set) var rejectedCount = 0
    private var examples = RejectedExamples()

    /// A buffer for one key's aggregate results from the rolling window.
    private var results: [Value] = []

    /// The fast path for the reduce function, or nil if the virtual machine must run it.
    private let template: RecordTemplate?

    /// The fast writer that produces the records of a window in bulk.
    private var lines: RecordLines

    /// The offset of the word that is zero in the rows that ``lines`` may write, or nil if it may write all rows.
    private var gapOffset: Int?

    /// The pending lines for the dead-letter sink, or nil if there is no such sink.
    let deadLetters: OutputBlock?

    init(
        call: WindowCall,
        template: RecordTemplate?,
        layout: WindowLayout,
        policy: RecordPolicy,
        machine: consuming Machine<WindowHost>,
        deadLetters: OutputBlock?
    ) {
        self.deadLetters = deadLetters
        self.call = call
        self.template = machine.host.takesTemplates ? template : nil
        self.lines = RecordLines(machine.host.takesLines ? template : nil)
        self.layout = layout
        self.policy = policy
        self.machine = machine
    }

    /// The first few groups for which the reduce function failed, kept as examples.
    var rejectedExamples: [RejectedRecord] { self.examples.records }

    /// Prepares to write a window's records in bulk, reading each key's results from the given locations.
    ///
    /// - Returns: Whether ``writeLine(of:)`` can be used for this window.
    mutating func beginLines(of window: FiredWindow, _ numbers: [WholeNumber]?, gapOffset: Int?) -> Bool {
        guard let numbers else { return false }
        self.gapOffset = gapOffset
        return self.lines.begin(window, numbers)
    }

    /// Buffers the output record for one key, which is appended to the output when ``endLines()`` is called.
    ///
    /// - Returns: False, without writing anything, if the reduce function must be run instead.
    @inline(__always)
    mutating func writeLine(of row: KeyedRow) -> Bool {
        let words = unsafe row.payload.assumingMemoryBound(to: UInt64.self)
        if let offset = self.gapOffset, unsafe words[offset] != 0 { return false }
        guard unsafe self.lines.append(row.key, words) else { return false }
        self.firingCount += 1
        return true
    }

    mutating func endLines() { self.lines.flush(to: self.machine.host.output) }

    /// Runs the reduce function for the key and states in a row.
    mutating func reduce(_ row: KeyedRow, of table: borrowing SliceTable, in window: FiredWindow) throws(EngineError) {
        let key = try self.begin(row, in: window)
        let states = unsafe row.payload.assumingMemoryBound(to: UInt64.self)
        var gaps: UInt64 = 0
        if let offset = self.layout.gaps?.offset { gaps = unsafe states[offset] }
        if gaps == 0, self.machine.host.correction == nil, let template = self.template,
            unsafe self.write(template, states, of: table)
        {
            return
        }
        let mark = self.mark
        do {
            switch self.call {
            case .general(let function):
                self.machine.host.setValues(unsafe CollectedValues(ValueChain(address: UInt(states[0]))))
                _ = try self.machine.call(function, key, Value(.stream, bits: 0))
            case .aggregates(let function):
                var arguments = [key]
                arguments.reserveCapacity(self.layout.columns.count + 1)
                for column in self.layout.results {
                    guard gaps == 0 || gaps & AggregateChange.gap(of: arguments.count - 1) == 0 else {
                        arguments.append(.nil)
                        continue
                    }
                    arguments.append(try unsafe table.result(of: column, states, in: &self.machine.workspace.arena))
                }
                _ = try self.machine.call(function, arguments)
            }
        } catch {
            try self.reject(key, error, mark)
        }
    }

    /// Writes a record from the template, or returns false if the virtual machine must produce it.
    @inline(__always)
    private mutating func write(
        _ template: RecordTemplate,
        _ states: UnsafePointer<UInt64>,
        of table: borrowing SliceTable
    ) -> Bool {
        do {
            try self.machine.host.write(template) { index in
                unsafe try table.result(of: self.layout.columns[index], states, in: &self.machine.workspace.arena)
            }
            return true
        } catch {
            return false
        }
    }

    /// Runs the reduce function for a key of the rolling window.
    mutating func reduce(
        _ row: KeyedRow,
        of windows: borrowing SlicedWindows,
        in window: FiredWindow
    ) throws(EngineError) {
        guard case .aggregates(let function) = self.call else {
            preconditionFailure("a rolling window requires aggregates")
        }
        let key = try self.begin(row, in: window)
        self.results.removeAll(keepingCapacity: true)
        var gathered: SliceBox?
        defer { withExtendedLifetime(gathered) {} }
        do {
            gathered = try windows.rolling.results(
                of: row,
                in: &self.machine.workspace.arena,
                into: &self.results
            ) {
                unsafe windows.gathered(row.key, longKey: row.longKey, windowEnding: window.end)
            }
        } catch {
            return try self.reject(key, error, self.mark)
        }
        if let template = self.template, self.writeResults(template) { return }
        let mark = self.mark
        do {
            _ = try self.machine.call(function, [key] + self.results)
        } catch {
            try self.reject(key, error, mark)
        }
    }

    /// Writes a record from the template and `results`, or returns false if the virtual machine must produce it.
    private mutating func writeResults(_ template: RecordTemplate) -> Bool {
        do {
            try self.machine.host.write(template) { self.results[$0] }
            return true
        } catch {
            return false
        }
    }

    private mutating func begin(_ row: KeyedRow, in window: FiredWindow) throws(EngineError) -> Value {
        self.machine.beginRecord()
        let key: Value
        do {
            key = try row.value(in: &self.machine.workspace.arena)
        } catch {
            throw .corrupt("cannot decode a key: \(error)")
        }
        self.machine.host.window = window
        self.machine.host.groupKey = key
        if self.machine.host.correction?.isRehearsal != true { self.firingCount += 1 }
        return key
    }

    /// The sizes of the pending output, to which it can be truncated.
    struct Mark {
        let outputCount: Int
        let emittedCount: Int
        let alertCount: Int
    }

    var mark: Mark {
        Mark(
            outputCount: self.machine.host.output.count,
            emittedCount: self.machine.host.emitted?.count ?? 0,
            alertCount: self.machine.host.alerts.count
        )
    }

    func discardResults(since mark: Mark) {
        self.machine.host.output.truncate(to: mark.outputCount)
        self.machine.host.emitted?.truncate(to: mark.emittedCount)
    }

    func discard(since mark: Mark) {
        self.discardResults(since: mark)
        self.machine.host.alerts.truncate(to: mark.alertCount)
    }

    /// Discards the output of a failed group, then throws or continues according to the error policy.
    private mutating func reject(_ key: Value, _ error: EvaluationError, _ mark: Mark) throws(EngineError) {
        self.discard(since: mark)
        guard self.machine.host.correction?.isRehearsal != true else { return }
        let letter = StageDeadLetter(key: key, window: self.machine.host.window, reason: error.code.message)
        try self.reject(letter, error)
    }

    mutating func reject(_ late: LateRecord, _ error: EvaluationError) throws(EngineError) {
        self.machine.beginRecord()
        let key: Value = (try? late.key.value(in: &self.machine.workspace.arena)) ?? .nil
        try self.reject(
            StageDeadLetter(key: key, time: late.time, original: late.text, reason: error.code.message),
            error
        )
    }

    private mutating func reject(_ letter: StageDeadLetter, _ error: EvaluationError) throws(EngineError) {
        let place = ReduceEmitter.place(letter.key ?? .nil)
        guard self.policy.passes(over: error) else { throw .evaluation(error, place) }
        self.machine.notes?.rollBack()
        self.rejectedCount += 1
        self.examples.add(RejectedRecord(place: place, bytes: [], reason: error.code.message, range: error.range))
        if let deadLetters = self.deadLetters { letter.append(to: deadLetters) }
    }
}

extension SliceTable {
    /// Returns the final value of a column's aggregate.
    func result(
        of column: WindowLayout.Column,
        _ states: UnsafePointer<UInt64>,
        in arena: inout Arena
    ) throws(EvaluationError) -> Value {
        let words = unsafe states + column.offset
        switch column.storage {
        case .counter, .distinct: return unsafe Value(Int64(bitPattern: words[0]))
        case .sketch:
            guard let registers = unsafe UnsafePointer<UInt8>(bitPattern: UInt(words[0])) else {
                return Value(Int64(0))
            }
            return unsafe Value(ValueSketch.estimate(registers))
        case .ordered:
            guard let node = unsafe UnsafeRawPointer(bitPattern: UInt(words[1])) else { return .nil }
            return unsafe try Self.decoded(Self.value(at: node), column, in: &arena)
        case .number: return try unsafe Self.number(words, column, in: &arena)
        case .chain, .ranked: return try unsafe Self.list(words, column, in: &arena)
        case .log(let number): return try unsafe self.layout.accumulators[number].result(AccumulatorLog(words), &arena)
        case .gaps, .span: return .nil
        }
    }

    private static func decoded(
        _ bytes: Bytes,
        _ column: WindowLayout.Column,
        in arena: inout Arena
    ) throws(EvaluationError) -> Value {
        do {
            return try ValueCodec.decode(bytes, in: &arena, text: .borrowed)
        } catch {
            let code: EvaluationError.Code =
                error == .outOfMemory
                ? .memoryLimit(bytes: Int64(arena.limitBytes)) : .host(message: "cannot decode a value: \(error)")
            throw EvaluationError(code, at: column.aggregate.range)
        }
    }

    private static func number(
        _ words: UnsafePointer<UInt64>,
        _ column: WindowLayout.Column,
        in arena: inout Arena
    ) throws(EvaluationError) -> Value {
        let function = column.aggregate.function
        let kind: AggregateKind =
            switch function {
            case .min: .min
            case .max: .max
            case .mean: .mean
            default: .sum
            }
        let state = unsafe Self.numberState(words, column)
        switch state.result(of: kind) {
        case .value(let value):
            if value.has(.string) { try state.checkOrder(of: value, kind, at: column.aggregate.range) }
            return value
        case .long(let sum):
            if let value = WideInteger(sum).value(in: &arena) { return value }
            throw EvaluationError(.memoryLimit(bytes: Int64(arena.limitBytes)), at: column.aggregate.range)
        case .overflow: throw EvaluationError(.integerOverflow(operation: kind.rawValue), at: column.aggregate.range)
        case .wrongType(let expected, let found):
            let code = EvaluationError.Code.typeMismatch(
                operation: kind.rawValue,
                expected: expected,
                found: found.typeName
            )
            throw EvaluationError(code, at: column.aggregate.range)
        }
    }

    private static func list(
        _ words: UnsafePointer<UInt64>,
        _ column: WindowLayout.Column,
        in arena: inout Arena
    ) throws(EvaluationError) -> Value {
        let count = unsafe Int(words[2])
        guard let elements = arena.makeElements(count) else {
            throw EvaluationError(.memoryLimit(bytes: Int64(arena.limitBytes)), at: column.aggregate.range)
        }
        var values = unsafe CollectedValues(ValueChain(address: UInt(words[0])))
        for index in 0..<count {
            guard let bytes = values.next() else { break }
            elements[index] = try Self.decoded(bytes, column, in: &arena)
        }
        switch column.aggregate.function {
        case .top(let limit) where Self.sortFewIntegers(elements, count):
            return unsafe Value(.list, of: Elements(start: elements.start, count: min(limit, count)))
        case .top(let limit):
            let sorted = try Self.sorted(elements, column, isDescending: true)
            try Self.checkOrder(of: sorted, column)
            let kept = min(limit, count)
            for index in 0..<kept { elements[index] = sorted[index] }
            return unsafe Value(.list, of: Elements(start: elements.start, count: kept))
        case .leading(let limit, let descending):
            let order = RecordOrder(descending: descending)
            let entries = (0..<count).map { elements[$0] }
            guard let ranking = try? order.ranking(entries) else {
                let reason = "a value is too large to compare"
                throw EvaluationError(.invalidArgument(operation: "top", reason: reason), at: column.aggregate.range)
            }
            try Self.checkOrder(of: ranking.map { order.key(of: entries[$0]) }, column)
            for (place, index) in ranking.prefix(limit).enumerated() {
                elements[place] = order.record(of: entries[index])
            }
            return unsafe Value(.list, of: Elements(start: elements.start, count: min(limit, count)))
        case .quantile(let share):
            for index in 0..<count where !elements[index].isNumber {
                let found = elements[index].tag.typeName
                let code = EvaluationError.Code.typeMismatch(operation: "quantile", expected: "a number", found: found)
                throw EvaluationError(code, at: column.aggregate.range)
            }
            guard count > 0 else { return .nil }
            let rank = Int((share * Double(count)).rounded(.up))
            return try Self.sorted(elements, column, isDescending: false)[min(max(rank, 1), count) - 1]
        default:
            return Value(.list, of: elements)
        }
    }

    /// Throws if ranked values are numbers that were compared as strings.
    private static func checkOrder(of ranked: [Value], _ column: WindowLayout.Column) throws(EvaluationError) {
        guard ranked.count > 1, ranked[0].has(.string) else { return }
        do { try TextWidths(among: ranked).check(ranked[0], of: "top") } catch {
            throw EvaluationError(error, at: column.aggregate.range)
        }
    }

    /// Sorts a short list of integers in descending order.
    ///
    /// Returns false if the list is too long or contains non-integers.
    private static func sortFewIntegers(_ elements: Elements, _ count: Int) -> Bool {
        guard count <= 64, (0..<count).allSatisfy({ elements[$0].has(.integer) }) else { return false }
        for place in 0..<count {
            let value = elements[place]
            var free = place
            while free > 0, elements[free - 1].integer < value.integer {
                elements[free] = elements[free - 1]
                free -= 1
            }
            elements[free] = value
        }
        return true
    }

    /// Returns the values in the order of `sort`.
    private static func sorted(
        _ elements: Elements,
        _ column: WindowLayout.Column,
        isDescending: Bool
    ) throws(EvaluationError) -> [Value] {
        do {
            return try (0..<elements.count).map { elements[$0] }.sorted { left, right in
                var walk = ValueWalk()
                let order = try Value.compare(left, right, walk: &walk)
                return isDescending ? order > 0 : order < 0
            }
        } catch {
            let code = EvaluationError.Code.invalidArgument(
                operation: "sort",
                reason: "a value is too large to compare"
            )
            throw EvaluationError(code, at: column.aggregate.range)
        }
    }
}
