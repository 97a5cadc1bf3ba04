internal import JobPlan

/// A list of encoded values, stored contiguously.
struct EncodedValues: ~Copyable {
    private var buffer = ByteBuffer()
    private var ends: [Int] = []

    var count: Int { self.ends.count }

    /// Returns the encoding at `index`, which is valid until the next mutation.
    subscript(index: Int) -> Bytes {
        self.buffer.slice(index == 0 ? 0 : self.ends[index - 1], self.ends[index])
    }

    mutating func append(_ encoding: Bytes) {
        self.buffer.append(encoding)
        self.ends.append(self.buffer.count)
    }

    /// Appends a number or a string.
    ///
    /// Encoding these cannot fail.
    mutating func append(simple value: Value) {
        try? ValueCodec.encode(value, into: &self.buffer)
        self.ends.append(self.buffer.count)
    }

    mutating func removeAll() {
        self.buffer.removeAll()
        self.ends.removeAll(keepingCapacity: true)
    }
}

extension AggregateState {
    /// Appends substitute values whose aggregate equals the aggregate of all values that were added to this state.
    ///
    /// Usually there is one substitute. A sum that exceeds 64 bits needs several integers, but never more than were
    /// added. A sum of floats needs a second float if rounding to one would lose digits, and a third value for any
    /// integers among them. If the inputs included integers wider than 64 bits, so do the substitutes, so that the
    /// final
    /// sum may be that wide too.
    ///
    /// - Precondition: The kind is sum, min or max, and it accepts all values that were added.
    func appendStandIns(for kind: AggregateKind, to values: inout EncodedValues) {
        switch kind {
        case .sum: self.appendSums(to: &values)
        case .min, .max:
            guard case .value(let extremum) = self.result(of: kind) else {
                preconditionFailure("only values that can be ordered are combined")
            }
            values.append(simple: extremum)
        case .count, .mean, .countDistinct:
            preconditionFailure("the result of this aggregate cannot replace its input values")
        }
    }

    private func appendSums(to values: inout EncodedValues) {
        guard self.hasFloats else { return self.appendIntegerSum(to: &values) }
        guard self.floatHigh.isFinite else { return values.append(simple: Value(self.floatPlain)) }
        values.append(simple: Value(self.floatHigh))
        if self.floatLow != 0 { values.append(simple: Value(self.floatLow)) }
        if self.integerSum != 0 { self.appendIntegerSum(to: &values) }
    }

    private func appendIntegerSum(to values: inout EncodedValues) {
        guard !self.hasLongs else { return Self.appendLong(self.integerSum, to: &values) }
        var rest = self.integerSum
        repeat {
            let part = Int64(clamping: rest)
            values.append(simple: Value(part))
            rest -= Int128(part)
        } while rest != 0
    }

    private static func appendLong(_ sum: Int128, to values: inout EncodedValues) {
        // If the sum fits in 64 bits, split it into two long integers. A single value would not show that the inputs
        // included long integers.
        let isShort = Int64(exactly: sum) != nil
        let offset: Int128 = isShort ? 1 << 70 : 0
        for part in isShort ? [sum + offset, -offset] : [sum] {
            var digits = ByteBuffer()
            WideInteger(part).append(to: &digits)
            values.append(simple: Value(.longInteger, text: digits.bytes))
        }
    }
}
