internal import Columns

extension Footer {
    /// Returns the smallest and the largest value of a chunk as the given type, if its statistics can be trusted.
    ///
    /// Text values may be truncated, and NaN is ignored for doubles.
    func limits(ofLeaf index: Int, rowGroup: Int, as type: SQLType) -> (minimum: Scalar, maximum: Scalar)? {
        let (leaf, statistics) = (self.schema.leaves[index], self.rowGroups[rowGroup].chunks[index].statistics)
        // Numbers and times have another order if they are read as text.
        guard type != .text || leaf.type == .text, self.isOrdered(leaf: index, isDeprecated: statistics.isDeprecated),
            let minimum = statistics.minimum.flatMap({ self.scalar(at: $0, leaf, as: type) }),
            let maximum = statistics.maximum.flatMap({ self.scalar(at: $0, leaf, as: type) }),
            Scalar.isLess(minimum, maximum) || minimum == maximum
        else { return nil }
        return (minimum, maximum)
    }

    /// Returns what the statistics of a chunk prove about its values.
    func range(ofLeaf index: Int, rowGroup: Int, as type: SQLType) -> ValueRange {
        let (leaf, chunk) = (self.schema.leaves[index], self.rowGroups[rowGroup].chunks[index])
        let statistics = chunk.statistics
        // Arrow's C++ library used to omit values and NULLs from the statistics of categorical text.
        if leaf.keepsBytes, self.isFromArrow(before: 12) { return ValueRange() }
        if leaf.definitionLevel > 0, statistics.nullCount == chunk.entryCount { return ValueRange(constant: .null) }
        var range = ValueRange()
        if leaf.definitionLevel == 0 {
            range.nullCount = 0
        } else if let count = statistics.nullCount, (0..<chunk.entryCount).contains(count) {
            range.nullCount = count
        }
        guard let limits = self.limits(ofLeaf: index, rowGroup: rowGroup, as: type) else { return range }
        (range.lower, range.upper) = (limits.minimum, limits.maximum)
        range.mayHaveNaN = leaf.type == .double && statistics.nanCount != 0
        // Only byte strings are truncated without notice. Writers store a zero with either sign.
        range.isExact =
            [statistics.isMinimumExact, statistics.isMaximumExact].allSatisfy { $0 ?? !leaf.keepsBytes }
            && !range.mayHaveNaN && limits.minimum != .double(0) && limits.maximum != .double(0)
        if leaf.keepsBytes, statistics.isMaximumExact != true, case .bytes(let maximum) = limits.maximum {
            range.upper = Self.upperBound(ofPrefix: maximum, isText: type == .text).map(Scalar.bytes)
        }
        return range
    }

    /// Returns a bound for all values with a prefix, because a writer may truncate a maximum without rounding it up.
    private static func upperBound(ofPrefix prefix: [UInt8], isText: Bool) -> [UInt8]? {
        guard !isText else { return prefix + [0xFF] }
        return prefix.lastIndex { $0 != 0xFF }.map { Array(prefix[..<$0]) + [prefix[$0] + 1] }
    }

    /// Returns whether a leaf column's min/max statistics use the same sort order as its SQL type.
    private func isOrdered(leaf index: Int, isDeprecated: Bool) -> Bool {
        let leaf = self.schema.leaves[index]
        let order = isDeprecated || self.columnOrders.isEmpty ? nil : self.columnOrders[index]
        guard leaf.physicalType != .int96, leaf.type != .interval, leaf.type != .json else { return false }
        // Column order 1 is the type-defined order, and 2 is the IEEE 754 total order.
        guard order == nil || order == 1 || (order == 2 && leaf.type == .double) else { return false }
        if leaf.isNumber || leaf.physicalType == .boolean { return leaf.annotation != .unsigned || order != nil }
        guard case .decimal = leaf.annotation else { return order != nil }
        // Before version 4, Arrow's C++ library compared the bytes of decimals incorrectly (PARQUET-1655).
        return order != nil && !self.isFromArrow(before: 4)
    }

    private func isFromArrow(before version: Int) -> Bool {
        guard self.createdBy.utf8.starts(with: "parquet-cpp".utf8) else { return false }
        let names = ["parquet-cpp version"] + (0..<version).map { "parquet-cpp-arrow version \($0)." }
        return names.contains { self.createdBy.utf8.starts(with: $0.utf8) }
    }

    private func scalar(at range: Range<Int>, _ leaf: Leaf, as type: SQLType) -> Scalar? {
        let bytes = self.source.buffer.bytes[range]
        if leaf.keepsBytes { return .bytes(bytes.array) }
        if leaf.physicalType == .boolean { return bytes.count == 1 ? .boolean(bytes[0] != 0) : nil }
        guard leaf.width == 0 ? bytes.count > 0 : bytes.count == leaf.width else { return nil }
        var column = Column(leaf.type.storage, count: 1)
        do throws(QueryError) {
            if leaf.isNumber {
                try leaf.convert(numbers: bytes, into: column, at: 0)
            } else {
                let view = Column(.bytes, count: 1)
                defer { withExtendedLifetime(view) {} }
                view.texts[0] = TextView(padded: bytes)
                try leaf.convert(views: view.texts, count: 1, isUTF8: false, into: &column, at: 0)
            }
            // Rebasing does not preserve the order, because a Julian leap day can become the first of March.
            if let calendar = leaf.calendar, column.int64s[0] < calendar.firstUnchanged { return nil }
            return try Widening.convert(column, of: leaf, to: type)[0]
        } catch {
            return nil
        }
    }
}

extension Scalar {
    /// The stored number as a double, or nil if the value is not a finite number.
    var approximation: Double? {
        switch self {
        case .boolean(let value): value ? 1 : 0
        case .int64(let value): Double(value)
        // Converting a 128-bit integer directly uses a generic path that takes microseconds.
        case .int128(let value): Int64(exactly: value).map { Double($0) } ?? Double(value)
        case .double(let value): value.isFinite ? value : nil
        case .null, .bytes: nil
        }
    }
}
