package import FluentSyntax

extension ValueCodec {
    /// Appends an order-preserving, prefix-free encoding of the value, whose byte order matches the order of `sort`.
    ///
    /// The encoding cannot be decoded, and never outlives the job.
    package static func encodeOrder(
        _ value: Value,
        into buffer: inout ByteBuffer,
        depth: Int = 0
    ) throws(ValueWalkError) {
        guard depth <= ValueWalk.depthLimit else { throw .tooDeep }
        guard buffer.count < self.encodedBytesLimit else { throw .tooLarge }
        switch value.tag {
        case .nil: buffer.append(Mark.nil)
        case .boolean: buffer.append(value.bits == 0 ? Mark.false : Mark.true)
        case .integer, .float, .longInteger: self.appendOrder(ofNumber: value, to: &buffer)
        case .string, .keyword, .symbol:
            buffer.append(value.has(.symbol) ? Mark.symbol : Mark.string)
            let text = value.text
            for index in 0..<text.count {
                buffer.append(text[index])
                if text[index] == 0 { buffer.append(UInt8.max) }
            }
            buffer.append(littleEndian: UInt16(0))
        case .list:
            buffer.append(Mark.list)
            for index in 0..<value.count {
                try self.encodeOrder(value.elements[index], into: &buffer, depth: depth + 1)
            }
            buffer.append(UInt8(0))
        case .map: try self.appendOrder(value.pairs, by: 2, mark: Mark.map, to: &buffer, depth: depth + 1)
        case .set: try self.appendOrder(value.elements, by: 1, mark: Mark.set, to: &buffer, depth: depth + 1)
        case .function, .builtin, .regex, .stream, .handle: throw .notStorable(value.tag)
        }
    }

    /// Appends the sort key of a number.
    ///
    /// The key consists of the nearest float, a marker for whether the number is below, equal to or above that float
    /// and, unless they are equal, the number's digits.
    private static func appendOrder(ofNumber value: Value, to buffer: inout ByteBuffer) {
        let nearest =
            value.has(.float)
            ? value.float : value.has(.integer) ? Double(value.integer) : LongInteger.float(value.text)
        let bits = nearest == 0 ? 0 : nearest.bitPattern
        let ordered = nearest.isNaN ? UInt64.max : bits >> 63 == 1 ? ~bits : bits | 1 << 63
        let side = Value.compareNumberKeys(value, Value(nearest)).signum()
        buffer.append(Mark.integer)
        buffer.append(littleEndian: ordered.byteSwapped)
        buffer.append(UInt8(side + 1))
        guard side != 0 else { return }
        let text = value.has(.integer) ? Array(String(value.integer).utf8) : value.text.array
        let isNegative = nearest < 0
        let length = UInt32(truncatingIfNeeded: text.count)
        buffer.append(littleEndian: (isNegative ? ~length : length).byteSwapped)
        for digit in text { buffer.append(isNegative ? ~digit : digit) }
    }

    /// Appends the sort key of a map or set, which lists its entries or members in sorted order.
    private static func appendOrder(
        _ values: Elements,
        by size: Int,
        mark: UInt8,
        to buffer: inout ByteBuffer,
        depth: Int
    ) throws(ValueWalkError) {
        var groups = ByteBuffer()
        var ends = [0]
        for index in 0..<values.count {
            try self.encodeOrder(values[index], into: &groups, depth: depth)
            if (index + 1) % size == 0 { ends.append(groups.count) }
        }
        let bytes = groups.bytes
        let sorted = zip(ends, ends.dropFirst()).map { bytes.slice($0, $1) }.sorted { Bytes.compare($0, $1) < 0 }
        buffer.append(mark)
        for group in sorted { buffer.append(group) }
        buffer.append(UInt8(0))
        groups.removeAll()
    }
}

extension EvaluationError {
    /// Creates the error for a value that an operation cannot store or compare.
    package init(_ error: ValueWalkError, operation: String, at range: SourceRange) {
        self.init(error.code(operation: operation, expected: "a value that can be stored"), at: range)
    }
}
