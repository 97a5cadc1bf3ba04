internal import FluentSyntax

/// What a call has read from one stream.
///
/// The first value and the count are kept, because a loop that asks for them would otherwise rewind its stream each time.
struct StreamProgress {
    var position: Int = 0
    var first: Value?
    var count: Value?
}

/// Iteration over sequences, including streams that the host supplies.
extension Machine where Host: ~Copyable {
    /// Stores the sequence in register a, and the index of its next element in register a + 1.
    mutating func beginIteration(_ i: Instruction, _ registers: Registers) throws(Code) {
        let sequence = registers[i.b]
        guard Workspace.isSequence(sequence) else {
            throw .typeMismatch(
                operation: OperationCode.name(i.extra),
                expected: TypeName.sequence,
                found: sequence.typeName
            )
        }
        // A set has the same memory layout as a list.
        registers[i.a] = sequence.has(.set) ? Value(.list, of: sequence.elements) : sequence
        registers[i.a, 1] = Value(Int64(0))
    }

    /// Loads the next element of a sequence that is not a list.
    ///
    /// Returns false at the end of any sequence.
    @inline(never)
    mutating func nextElementSlowly(_ i: Instruction, _ registers: Registers) throws(Code) -> Bool {
        let sequence = registers[i.a]
        let index = Int(registers[i.a, 1].integer)
        if sequence.has(.map) {
            guard index < sequence.count else { return false }
            let entry = try self.workspace.makeElements(2)
            entry.copy(sequence.pairs.slice(2 * index, 2 * index + 2))
            registers[i.b] = Value(.list, of: entry)
        } else if sequence.has(.stream) {
            guard let value = try self.pull(Int(sequence.bits), index) else { return false }
            registers[i.b] = value
        } else {
            return false
        }
        registers[i.a, 1] = Value(Int64(index + 1))
        return true
    }

    /// Returns the value at `index` in a stream, or nil if the stream has ended.
    mutating func pull(_ stream: Int, _ index: Int) throws(Code) -> Value? {
        self.open(stream)
        if self.streams[stream].position != index {
            // Another loop has read the same stream in the meantime.
            do throws(EvaluationError) {
                try self.host.rewind(stream)
            } catch {
                throw error.code
            }
            self.streams[stream].position = 0
            while self.streams[stream].position < index {
                try self.workspace.count(1)
                guard try self.pullNext(stream) != nil else { return nil }
            }
        }
        return try self.pullNext(stream)
    }

    @inline(__always)
    private mutating func open(_ stream: Int) {
        while self.streams.count <= stream { self.streams.append(StreamProgress()) }
    }

    private mutating func first(of stream: Int) throws(Code) -> Value? {
        self.open(stream)
        let first: Value? = if let known = self.streams[stream].first { known } else { try self.pull(stream, 0) }
        self.streams[stream].first = first
        return first
    }

    private mutating func count(_ arguments: Elements) throws(Code) -> Value {
        let stream = Int(arguments[0].bits)
        self.open(stream)
        let count: Value =
            if let known = self.streams[stream].count { known } else { try self.aggregate(.count, arguments) }
        self.streams[stream].count = count
        return count
    }

    @inline(__always)
    private mutating func pullNext(_ stream: Int) throws(Code) -> Value? {
        do throws(EvaluationError) {
            // Reaching the end also advances the position, so that a finished stream is rewound before it is read
            // again.
            self.streams[stream].position &+= 1
            return try self.host.next(of: stream, in: &self.workspace.arena)
        } catch {
            throw error.code
        }
    }

    /// Returns all values of a stream as a list.
    mutating func materialise(_ stream: Value) throws(Code) -> Value {
        var list = Value.emptyBuilder
        var index = 0
        while let value = try self.pull(Int(stream.bits), index) {
            try self.workspace.count(1)
            list = try self.workspace.appending(value, to: list)
            index += 1
        }
        return list.finishedBuilder
    }

    /// Materialises the given value as a list if it is a stream, so that it can be stored, compared or passed on.
    @inline(__always)
    mutating func settled(_ value: Value) throws(Code) -> Value {
        value.has(.stream) ? try self.materialise(value) : value
    }

    /// Converts any streams in the given registers to lists, in place.
    mutating func settle(_ registers: Elements) throws(Code) -> Elements {
        for index in 0..<registers.count where registers[index].has(.stream) {
            registers[index] = try self.materialise(registers[index])
        }
        return registers
    }

    /// Appends all elements of a sequence to the list under construction.
    mutating func appendAll(_ i: Instruction, _ registers: Registers) throws(Code) {
        let sequence = try self.settled(registers[i.b])
        let elements = try self.workspace.elements(sequence, .flatMap)
        for index in 0..<elements.count { try self.append(elements[index], to: i.a, registers) }
    }

    /// Performs a builtin without holding all values of a stream in memory.
    ///
    /// Returns nil if the stream must be converted to a list.
    mutating func performOnStream(
        _ builtin: Builtin,
        _ arguments: Elements,
        streamIndex: Int
    ) throws(Code) -> Value? {
        switch builtin {
        case .isNil, .isString, .isNumber, .isInteger, .isFloat, .isBoolean, .isMap, .isSet, .isKeyword, .isSymbol,
            .isFunction, .not:
            return .false
        case .isList: return .true
        case .count: return try self.count(arguments)
        case .sum, .mean, .min, .max, .countDistinct, .standardDeviation, .variance:
            guard arguments.count == 1 else { return nil }
            return try self.aggregate(builtin, arguments)
        case .first: return try self.first(of: Int(arguments[0].bits)) ?? .nil
        case .second: return try self.pull(Int(arguments[0].bits), 1) ?? .nil
        case .isEmpty: return Value(try self.first(of: Int(arguments[0].bits)) == nil)
        case .quantile, .median:
            // The numeric argument may come before or after the sequence.
            guard streamIndex == 0 || arguments[0].isNumber else { return nil }
            return try self.quantile(builtin, arguments, streamIndex: streamIndex)
        case .take where streamIndex == 1: return try self.take(arguments[0], of: Int(arguments[1].bits))
        default: return nil
        }
    }

    private mutating func take(_ count: Value, of stream: Int) throws(Code) -> Value {
        let limit = try self.workspace.integer(count, .take)
        var list = Value.emptyBuilder
        var index = 0
        while Int64(index) < limit, let value = try self.pull(stream, index) {
            try self.workspace.count(1)
            list = try self.workspace.appending(value, to: list)
            index += 1
        }
        return list.finishedBuilder
    }

    /// Aggregates the stream in the first argument.
    ///
    /// A value that must survive garbage collection is kept on the stack, above the registers.
    private mutating func aggregate(_ builtin: Builtin, _ arguments: Elements) throws(Code) -> Value {
        let stream = Int(arguments[0].bits)
        var aggregate = Aggregate(builtin)
        let slot = self.extent
        precondition(slot < self.stackCapacity, "the stack always has a free slot after the registers")
        unsafe self.stack[slot] = .nil
        self.extent += 1
        defer { self.extent -= 1 }
        var index = 0
        while let value = try self.pull(stream, index) {
            index += 1
            try self.workspace.count(1)
            aggregate.kept = unsafe self.stack[slot]
            try self.workspace.add(value, to: &aggregate)
            if aggregate.distinct.byteCount > self.distinctBytesLimit { try self.spillKeys(of: &aggregate) }
            unsafe self.stack[slot] = aggregate.kept
            if self.workspace.arena.usedBytes > self.collectionThreshold { try self.collectGarbage() }
        }
        aggregate.kept = unsafe self.stack[slot]
        guard aggregate.hasSpilled == true else { return try self.workspace.result(of: aggregate) }
        try self.spillKeys(of: &aggregate)
        do throws(EvaluationError) {
            return Value(try self.host.countSpilledKeys())
        } catch {
            throw error.code
        }
    }

    /// The memory threshold in bytes above which distinct keys are spilled to the host.
    private var distinctBytesLimit: Int { Swift.min(4 << 20, self.workspace.limits.memoryBytes / 2) }

    @inline(never)
    private mutating func spillKeys(of aggregate: inout Aggregate) throws(Code) {
        guard let hasSpilled = aggregate.hasSpilled else { return }
        do throws(EvaluationError) {
            guard try self.host.spill(distinct: aggregate.distinct, isFirst: !hasSpilled) else {
                aggregate.hasSpilled = nil
                return
            }
        } catch {
            throw error.code
        }
        aggregate.hasSpilled = true
        aggregate.distinct = EncodedKeySet()
    }
}
