internal import JobPlan

/// Some encoded values, one behind the other.
struct EncodedValues: ~Copyable {
    private var buffer = ByteBuffer()
    private var ends: [Int] = []

    var count: Int { self.ends.count }

    /// Valid until the next change.
    subscript(index: Int) -> Bytes {
        self.buffer.slice(index == 0 ? 0 : self.ends[index - 1], self.ends[index])
    }

    mutating func append(_ encoding: Bytes) {
        self.buffer.append(encoding)
        self.ends.append(self.buffer.count)
    }

    /// Appends a number or text: the encoder refuses none of them.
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
    /// Appends values over which the aggregate comes to what it comes to over all values that the state has seen.
    ///
    /// One as a rule. A sum beyond 64 bits takes several integers, never more than were added; one of floats takes a
    /// second float where rounding to one would lose digits, and a third value for the integers among them. Of integers
    /// beyond 64 bits the stand-ins are some too, so that the sum of all may be one.
    ///
    /// - Precondition: The kind is sum, min or max, and it takes all values that were added.
    func appendStandIns(for kind: AggregateKind, to values: inout EncodedValues) {
        switch kind {
        case .sum: self.appendSums(to: &values)
        case .min, .max:
            guard case .value(let extremum) = self.result(of: kind) else {
                preconditionFailure("only values that have an order are combined")
            }
            values.append(simple: extremum)
        case .count, .mean, .countDistinct:
            preconditionFailure("what it comes to can't stand for the values")
        }
    }

    private func appendSums(to values: inout EncodedValues) {
        guard self.floatCount > 0 else { return self.appendIntegerSum(to: &values) }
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
        // Two that make up a short one, which alone wouldn't show that there were long ones.
        let isShort = Int64(exactly: sum) != nil
        let offset: Int128 = isShort ? 1 << 70 : 0
        for part in isShort ? [sum + offset, -offset] : [sum] {
            var digits = ByteBuffer()
            WideInteger(part).append(to: &digits)
            values.append(simple: Value(.longInteger, text: digits.bytes))
        }
    }
}
