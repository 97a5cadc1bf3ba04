internal import FluentSyntax
package import JobPlan

/// The compiled form of a job's combiner.
package struct CombineStep: Sendable {
    package enum Method: Sendable {
        /// A sum, minimum or maximum, which is computed natively rather than on the register machine.
        case aggregate(AggregateKind)
        case function(FunctionIndex)
    }

    let method: Method
    let program: CompiledProgram
    let limits: MachineLimits
    let policy: RecordPolicy

    /// The memory limit in bytes for each map subtask's combine table.
    let tableBytes: Int
}

/// An executor that applies a job's combiner to the values of one key.
struct GroupCombiner: ~Copyable {
    private let aggregate: AggregateKind?
    private var function: CombinerFunction?
    private let policy: RecordPolicy
    private var arena = Arena(limitBytes: 64 << 20)

    /// The output of the last call to ``combine(_:of:)``.
    private(set) var results = EncodedValues()

    init(_ step: CombineStep) {
        self.policy = step.policy
        switch step.method {
        case .aggregate(let kind):
            self.aggregate = kind
            self.function = nil
        case .function(let function):
            self.aggregate = nil
            self.function = CombinerFunction(function, of: step.program, limits: step.limits)
        }
    }

    /// Combines the values of a row into ``results``.
    ///
    /// Returns false if the values must be sent unchanged, because there is only one or because the function failed and
    /// the error policy skips failures. Under the `fail` policy, the function's error is thrown.
    mutating func combine(_ values: ValueChain, of row: KeyedRow) throws(EngineError) -> Bool {
        guard values.hasSeveral else { return false }
        self.results.removeAll()
        if let kind = self.aggregate {
            self.combine(values, kind)
            return true
        }
        do throws(EvaluationError) {
            guard let result = try self.function?.combine(values) else { return false }
            self.results.append(result)
            return true
        } catch {
            guard self.policy == .fail else { return false }
            throw .evaluation(error, self.place(of: row))
        }
    }

    /// Combines values with a builtin aggregate.
    ///
    /// Values of the wrong type are passed through unchanged, in addition to the result.
    private mutating func combine(_ values: ValueChain, _ kind: AggregateKind) {
        var values = values
        var numbers = AggregateState()
        var texts = AggregateState()
        while let bytes = values.next() {
            let value = Value(simple: bytes)
            switch CombinableType(value ?? .nil, under: kind) {
            case .number: numbers.add(value ?? .nil)
            case .text: texts.add(value ?? .nil)
            case .other: self.results.append(bytes)
            }
        }
        if numbers.count > 0 { numbers.appendStandIns(for: kind, to: &self.results) }
        if texts.count > 0 { texts.appendStandIns(for: kind, to: &self.results) }
    }

    private mutating func place(of row: KeyedRow) -> RecordPlace {
        self.arena.reset()
        // If the key cannot be decoded, the error still reports the position in the program.
        return ReduceEmitter.place((try? row.value(in: &self.arena)) ?? .nil)
    }
}

/// The category of a value for a builtin combiner.
///
/// Only values of the same category are combined with each other.
enum CombinableType: Hashable {
    case number
    /// A string, which supports minimum and maximum but not sum.
    case text
    /// Any other value, including an integer that cannot be summed exactly.
    case other

    @inline(__always)
    init(_ value: Value, under kind: AggregateKind) {
        if value.isNumber {
            let isSummand = kind != .sum || !value.has(.longInteger) || LongInteger.summand(value.text) != nil
            self = isSummand ? .number : .other
        } else {
            // The reduce function must see the strings that spell numbers, to tell whether their order is in doubt.
            self = value.has(.string) && kind != .sum && TextWidths(value.text).bits == 0 ? .text : .other
        }
    }
}

extension Value {
    /// Decodes a number or a string, without copying a string's contents out of `bytes`.
    ///
    /// Returns nil for any other value.
    init?(simple bytes: Bytes) {
        switch bytes.count > 0 ? bytes[0] : 0 {
        case ValueCodec.Mark.integer where bytes.count == 9:
            self.init(Int64(bitPattern: bytes.littleEndian(UInt64.self, at: 1)))
        case ValueCodec.Mark.float where bytes.count == 9:
            self.init(Double(bitPattern: bytes.littleEndian(UInt64.self, at: 1)))
        case ValueCodec.Mark.string:
            self.init(.string, text: bytes.slice(1, bytes.count))
        case ValueCodec.Mark.longInteger where bytes.count > 1:
            self.init(.longInteger, text: bytes.slice(1, bytes.count))
        default: return nil
        }
    }
}
