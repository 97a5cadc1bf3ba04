internal import FluentSyntax
internal import JobPlan

/// A pattern whose functions have been compiled.
struct CompiledPattern: Sendable {
    struct Step: Sendable {
        let counts: ClosedRange<Int>
        /// The index of the step's condition, and those of the records that must not follow the step.
        let condition: Int
        var forbidden: [Int] = []
    }

    let within: Int64
    let isConsecutive: Bool
    private(set) var steps: [Step] = []
    private(set) var conditions: [(function: FunctionIndex, takesMatch: Bool)] = []
    /// The function that takes the record or the records of each step, and returns the match as a map.
    let result: FunctionIndex

    init(_ pattern: StreamPattern, _ compiler: inout ProgramCompiler) throws(CompilationError) {
        (self.within, self.isConsecutive) = (pattern.within, pattern.isConsecutive)
        self.result = try compiler.add(pattern.result)
        for (index, clause) in pattern.clauses.enumerated() {
            self.conditions.append((try compiler.add(clause.condition), clause.condition.lambda.parameters.count == 2))
            if clause.name == nil {
                self.steps[self.steps.count - 1].forbidden.append(index)
            } else {
                self.steps.append(Step(counts: clause.counts, condition: index))
            }
        }
    }

    /// Whether a match is complete only when its time limit has passed.
    var endsWithAbsence: Bool { self.steps.last?.forbidden.isEmpty == false }

    /// Whether two partial matches with the same progress must have the same future.
    var hasEquivalentMatches: Bool { !self.endsWithAbsence && !self.conditions.contains(where: \.takesMatch) }
}

/// The partial matches of the current key, oldest first.
///
/// | bytes of | fields, little-endian                                                                          |
/// | -------- | ---------------------------------------------------------------------------------------------- |
/// | a state  | u32 number of the key's last record, then the matches                                          |
/// | a match  | i64 start; u32 each: step, its records, all records, first and last number, length; records    |
/// | a record | u32 step, u32 length, the encoded value                                                        |
struct PartialMatches: ~Copyable {
    struct Match {
        let start: Int64
        var step: Int
        /// The number of records of the current step, and of all steps.
        var count: Int
        var total: Int
        /// The numbers of the first and the last record among those of the key.
        let firstNumber: UInt32
        var lastNumber: UInt32
        /// The stored records, which the current record follows if `isExtended` is true.
        let records: Bytes
        var isExtended: Bool = false
    }

    /// The maximum number of partial matches of one key.
    static let countLimit: Int = 1_000

    var all: [Match] = []
    var lastNumber: UInt32 = 0
    /// The results of the conditions that have been evaluated for the current record, as bit sets.
    var known: (tested: UInt64, passed: UInt64) = (0, 0)
    private var buffer = ByteBuffer()

    mutating func load(_ state: Bytes?, stepCount: Int) throws(ValueDecodingError) {
        self.all.removeAll(keepingCapacity: true)
        (self.lastNumber, self.known) = (0, (0, 0))
        guard let state else { return }
        var reader = StateReader(state)
        self.lastNumber = try reader.number(UInt32.self)
        while reader.remainingCount > 0 {
            let match = Match(
                start: try reader.number(Int64.self),
                step: Int(try reader.number(UInt32.self)),
                count: Int(try reader.number(UInt32.self)),
                total: Int(try reader.number(UInt32.self)),
                firstNumber: try reader.number(UInt32.self),
                lastNumber: try reader.number(UInt32.self),
                records: try reader.bytes()
            )
            guard match.step < stepCount, match.start.magnitude <= SliceGrid.timeLimit else {
                throw .impossible(offset: reader.offset)
            }
            self.all.append(match)
        }
    }

    /// Adds the current record to a match.
    mutating func extend(_ index: Int, inStep step: Int) {
        self.all[index].count = step == self.all[index].step ? self.all[index].count + 1 : 1
        self.all[index].total += 1
        (self.all[index].step, self.all[index].lastNumber, self.all[index].isExtended) = (step, self.lastNumber, true)
    }

    /// Removes each match that has made the same progress as the next one, which expires later.
    mutating func removeEquivalent() {
        var kept: Int = 0
        for index in self.all.indices {
            let match: Match = self.all[index]
            if index + 1 < self.all.count, case let next = self.all[index + 1],
                (match.step, match.count, match.total) == (next.step, next.count, next.total)
            {
                continue
            }
            self.all[kept] = match
            kept += 1
        }
        self.all.removeLast(self.all.count - kept)
    }

    /// Returns the state, or nil if it would be too large.
    ///
    /// `record` is the current record.
    mutating func encode(with record: Bytes?) -> Bytes? {
        let added: Int = 8 + (record?.count ?? 0)
        guard
            self.all.reduce(4, { $0 + 32 + $1.records.count + ($1.isExtended ? added : 0) }) <= ProcessLimits.stateBytes
        else { return nil }
        self.buffer.removeAll(capacityLimit: 1 << 20)
        self.buffer.append(littleEndian: self.lastNumber)
        for match in self.all {
            self.buffer.append(littleEndian: match.start)
            self.buffer.append(littleEndian: UInt32(match.step))
            self.buffer.append(littleEndian: UInt32(match.count))
            self.buffer.append(littleEndian: UInt32(match.total))
            self.buffer.append(littleEndian: match.firstNumber)
            self.buffer.append(littleEndian: match.lastNumber)
            self.buffer.append(littleEndian: UInt32(match.records.count + (match.isExtended ? added : 0)))
            self.buffer.append(match.records)
            guard match.isExtended, let record else { continue }
            self.buffer.append(littleEndian: UInt32(match.step))
            self.buffer.append(littleEndian: UInt32(record.count))
            self.buffer.append(record)
        }
        return self.buffer.bytes
    }
}

extension CompiledStream {
    /// Decodes and encodes the partial matches of a key, or returns nil if they are invalid.
    package static func recoded(partialMatches state: [UInt8]) -> [UInt8]? {
        state.withBytes { bytes in
            var matches = PartialMatches()
            guard (try? matches.load(bytes, stepCount: ProcessorForm.patternClauseLimit)) != nil else { return nil }
            return matches.encode(with: nil)?.array
        }
    }
}
