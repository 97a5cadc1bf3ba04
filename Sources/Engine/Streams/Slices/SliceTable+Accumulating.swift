internal import FluentSyntax
internal import JobPlan

/// The state of an `accumulate` aggregate: a sequence of totals and of values that have not been added yet.
///
/// Each entry is a u8 ``Kind``, a u32 length and its bytes. Appending to a log runs no function. A log that has grown
/// is replaced by its total, so that one machine and one decoding of the total serve many records.
struct AccumulatorLog {
    enum Kind: UInt8 {
        case value
        case total
        /// The message of an error, which is raised when the window fires.
        case failure
        /// The same for an error that does not depend on the data, and which `:on-error` therefore cannot skip.
        case programFault

        var isError: Bool { self == .failure || self == .programFault }
    }

    static let headerBytes: Int = 5

    let bytes: Bytes
    private var offset: Int = 0

    /// Returns the log of a state, or nil if it is empty.
    init?(_ words: UnsafePointer<UInt64>) {
        guard let start = unsafe UnsafePointer<UInt8>(bitPattern: UInt(words[0])) else { return nil }
        self.bytes = unsafe Bytes(start: start, count: Int(words[1]))
    }

    init(validating bytes: Bytes) throws(ValueDecodingError) {
        var reader = StateReader(bytes)
        while reader.remainingCount > 0 {
            guard Kind(rawValue: try reader.number(UInt8.self)) != nil else { throw .impossible(offset: reader.offset) }
            _ = try reader.bytes()
        }
        self.bytes = bytes
    }

    mutating func next() -> (kind: Kind, bytes: Bytes)? {
        guard self.offset < self.bytes.count, let kind = Kind(rawValue: self.bytes[self.offset]) else { return nil }
        let start: Int = self.offset + Self.headerBytes
        self.offset = start + Int(self.bytes.littleEndian(UInt32.self, at: self.offset + 1))
        return (kind, self.bytes.slice(start, self.offset))
    }
}

extension SliceTable {
    /// The size of the entries after the first at which a log is replaced by its total.
    ///
    /// It grows with the total, because a larger total takes longer to decode.
    private static func pendingBytesLimit(after totalBytes: Int) -> Int {
        max(1 << 10, min(totalBytes, 64 << 10), totalBytes / 4)
    }

    /// Appends an entry to a log, and replaces the log with its total if it has grown large.
    mutating func log(
        _ kind: AccumulatorLog.Kind,
        _ bytes: Bytes,
        in words: UnsafeMutablePointer<UInt64>,
        accumulator: Int
    ) {
        var before: AccumulatorLog? = unsafe AccumulatorLog(words)
        guard let first = before?.next() else { return unsafe self.append(kind, bytes, to: words) }
        guard !first.kind.isError else { return }
        unsafe self.append(kind, bytes, to: words)
        let limit: Int = Self.pendingBytesLimit(after: first.bytes.count)
        guard unsafe Int(words[1]) - first.bytes.count >= limit else { return }
        var total = ByteBuffer()
        let entries: AccumulatorLog? = unsafe AccumulatorLog(words)
        guard let outcome = self.layout.accumulators[accumulator].combine(entries, into: &total) else { return }
        unsafe words[1] = 0
        unsafe self.append(outcome, total.bytes, to: words)
    }

    private mutating func append(_ kind: AccumulatorLog.Kind, _ bytes: Bytes, to words: UnsafeMutablePointer<UInt64>) {
        let used: Int = unsafe Int(words[1])
        let needed: Int = used + AccumulatorLog.headerBytes + bytes.count
        if unsafe needed > Int(words[2]) {
            // The table frees nothing, so doubling limits the abandoned space to the size of the log.
            let capacity: Int = unsafe max(needed, 2 * Int(words[2]))
            let space = unsafe self.store.reserve(capacity)
            if let old = unsafe UnsafeRawPointer(bitPattern: UInt(words[0])) {
                unsafe space.copyMemory(from: old, byteCount: used)
            }
            unsafe words[0] = UInt64(UInt(bitPattern: space))
            unsafe words[2] = UInt64(capacity)
        }
        let target = unsafe UnsafeMutableRawPointer(bitPattern: UInt(words[0])).unsafelyUnwrapped + used
        unsafe target.storeBytes(of: kind.rawValue, as: UInt8.self)
        unsafe target.storeBytes(of: UInt32(bytes.count).littleEndian, toByteOffset: 1, as: UInt32.self)
        unsafe (target + AccumulatorLog.headerBytes).copyMemory(from: bytes.start, byteCount: bytes.count)
        unsafe words[1] = UInt64(needed)
    }
}

/// The functions of an `accumulate` aggregate.
///
/// Tables move between threads, so each evaluation uses a machine of its own.
struct CompiledAccumulator: Sendable {
    private struct Host: MachineHost {
        mutating func emit(key: Value, value: Value) throws(EvaluationError) {
            throw EvaluationError(.host(message: "an aggregate cannot emit"), at: SourceRange(start: 0, end: 0))
        }
    }

    private let program: CompiledProgram
    private let limits: MachineLimits
    private let initial: FunctionIndex
    private let add: FunctionIndex
    private let merge: FunctionIndex
    private let finish: FunctionIndex?
    private let range: SourceRange

    /// The garbage that the calls of one evaluation may leave, in addition to the size of the total.
    private static let garbageBytes: Int = 256 << 10

    init(_ accumulator: Accumulator, _ limits: MachineLimits, at range: SourceRange) throws(CompilationError) {
        var compiler = ProgramCompiler()
        self.initial = try compiler.add(accumulator.initial)
        self.add = try compiler.add(accumulator.add)
        self.merge = try compiler.add(accumulator.merge)
        self.finish = try accumulator.result.map { closure throws(CompilationError) in try compiler.add(closure) }
        self.program = compiler.finish()
        var limits = limits
        // Both would be set up again for each machine.
        (limits.nativeCode, limits.jobData) = (nil, nil)
        self.limits = limits
        self.range = range
    }

    /// Writes the entry that replaces a log, and returns its kind, or nil if the job is being cancelled.
    func combine(_ log: AccumulatorLog?, into buffer: inout ByteBuffer) -> AccumulatorLog.Kind? {
        var machine = Machine(program: self.program, limits: self.limits, host: Host())
        do throws(EvaluationError) {
            try self.encode(try self.total(of: log, &machine), into: &buffer)
            return .total
        } catch {
            if error.code == .cancelled { return nil }
            buffer.removeAll()
            for byte in error.code.message.utf8 { buffer.append(byte) }
            return error.code.isProgramFault ? .programFault : .failure
        }
    }

    /// Returns the result of the aggregate.
    func result(_ log: AccumulatorLog?, _ arena: inout Arena) throws(EvaluationError) -> Value {
        var machine = Machine(program: self.program, limits: self.limits, host: Host())
        var value: Value = try self.total(of: log, &machine)
        if let finish = self.finish {
            machine.beginConsumingCalls()
            value = try machine.call(finish, value)
        }
        var buffer = ByteBuffer()
        try self.encode(value, into: &buffer)
        return try self.decode(buffer.bytes, in: &arena)
    }

    private func total(of log: AccumulatorLog?, _ machine: inout Machine<Host>) throws(EvaluationError) -> Value {
        var log: AccumulatorLog? = log
        var total: Value?
        var liveBytes: Int = 0
        machine.beginRecord()
        while let entry = log?.next() {
            guard !entry.kind.isError else {
                let message: String = entry.bytes.string
                let isFault: Bool = entry.kind == .programFault
                throw EvaluationError(
                    isFault ? .lookupFailed(message: message) : .host(message: message),
                    at: self.range
                )
            }
            // A machine keeps the results of earlier calls until its next record.
            if let held = total, machine.workspace.arena.usedBytes > 2 * liveBytes + Self.garbageBytes {
                var buffer = ByteBuffer()
                try self.encode(held, into: &buffer)
                machine.beginRecord()
                total = try self.decode(buffer.bytes, in: &machine.workspace.arena)
                liveBytes = machine.workspace.arena.usedBytes
            }
            machine.beginConsumingCalls()
            if entry.kind == .value, total == nil { total = try machine.call(self.initial) }
            let value: Value = try self.decode(entry.bytes, in: &machine.workspace.arena)
            if let held = total {
                total = try machine.call(entry.kind == .value ? self.add : self.merge, held, value)
            } else {
                total = value
            }
        }
        if let total { return total }
        return try machine.call(self.initial)
    }

    private func encode(_ value: Value, into buffer: inout ByteBuffer) throws(EvaluationError) {
        do {
            try ValueCodec.encode(value, into: &buffer)
        } catch {
            let code = error.code(operation: "accumulate", expected: "a value that can be stored")
            throw EvaluationError(code, at: self.range)
        }
        guard buffer.count > ProcessLimits.stateBytes else { return }
        let reason =
            "the total of one group would take \(buffer.count) bytes, but the limit is \(ProcessLimits.stateBytes): "
            + "store less per group, or split the group"
        throw EvaluationError(.invalidArgument(operation: "accumulate", reason: reason), at: self.range)
    }

    private func decode(_ bytes: Bytes, in arena: inout Arena) throws(EvaluationError) -> Value {
        do {
            let value: Value = try ValueCodec.decode(bytes, in: &arena, text: .copied)
            return value.isCollection ? arena.indexed(value) : value
        } catch {
            let code: EvaluationError.Code =
                error == .outOfMemory
                ? .memoryLimit(bytes: Int64(arena.limitBytes)) : .host(message: "cannot decode a value: \(error)")
            throw EvaluationError(code, at: self.range)
        }
    }
}
