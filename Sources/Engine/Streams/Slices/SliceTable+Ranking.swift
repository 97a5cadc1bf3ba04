/// The top-N state of a key: a linked list that contains the N largest values and is pruned periodically.
///
/// | word | content                                                               |
/// | ---: | --------------------------------------------------------------------- |
/// |  0–2 | the list: address of the first value, address of the last, count      |
/// |  3–4 | an integer lower bound on the N largest values, and whether it is set |
extension SliceTable {
    /// Adds a value to a top-N state, unless it is known to be too small.
    mutating func addRanked(
        _ value: Value,
        _ encoding: Bytes?,
        to words: UnsafeMutablePointer<UInt64>,
        limit: Int
    ) {
        // Among equal values, the earliest one wins.
        if value.has(.integer), unsafe words[4] != 0, unsafe value.integer <= Int64(bitPattern: words[3]) { return }
        self.withEncoding(value, encoding) { table, bytes in unsafe table.appendRanked(bytes, to: words, limit: limit) }
    }

    /// Appends an encoded value, and prunes the smallest values if the list has grown long.
    mutating func appendRanked(_ encoding: Bytes, to words: UnsafeMutablePointer<UInt64>, limit: Int) {
        unsafe self.append(encoding, to: words)
        let count = unsafe Int(words[2])
        // Prune only at powers of two, so that a list with incomparable values is not sorted again until it has
        // doubled.
        guard count >= 2 * limit, count >= Self.rankedLeast, count & (count - 1) == 0 else { return }
        unsafe Self.keepLargest(limit, in: words, by: self.layout.recordOrder)
    }

    /// The minimum list length for which sorting is worthwhile.
    private static var rankedLeast: Int { 32 }

    /// Prunes a top-N list to its largest values or highest-ranked records, preserving their arrival order.
    private static func keepLargest(_ limit: Int, in words: UnsafeMutablePointer<UInt64>, by records: RecordOrder?) {
        var arena = Arena(limitBytes: 64 << 20)
        var nodes: [UInt] = []
        var values: [Value] = []
        var next = unsafe UInt(words[0])
        while next != 0 {
            var chain = ValueChain(address: next)
            guard let bytes = chain.next(),
                let value = try? ValueCodec.decode(bytes, in: &arena, text: .borrowed)
            else { return }
            nodes.append(next)
            values.append(value)
            next = unsafe UInt(UnsafeRawPointer(bitPattern: next).map { unsafe $0.load(as: UInt64.self) } ?? 0)
        }
        // Incomparable values are reported when the window fires.
        guard let order = try? records?.ranking(values) ?? Self.descending(values) else { return }
        // A number of another length is kept too, so that the window still finds that it was compared as a string.
        let widths = { (index: Int) in TextWidths(among: [records?.key(of: values[index]) ?? values[index]]).bits }
        let best: UInt32 = widths(order[0])
        let other: Int? = best == 0 ? nil : order.dropFirst(limit).first { widths($0) & ~best != 0 }
        let kept = (order.prefix(limit) + (other.map { [$0] } ?? [])).sorted()
        for (place, number) in kept.enumerated() {
            let following = place + 1 < kept.count ? UInt64(nodes[kept[place + 1]]) : 0
            unsafe UnsafeMutableRawPointer(bitPattern: nodes[number])?.storeBytes(of: following, as: UInt64.self)
        }
        unsafe words[0] = kept.first.map { UInt64(nodes[$0]) } ?? 0
        unsafe words[1] = kept.last.map { UInt64(nodes[$0]) } ?? 0
        unsafe words[2] = UInt64(kept.count)
        if let least = order.prefix(limit).last, values[least].has(.integer) {
            unsafe words[3] = UInt64(bitPattern: values[least].integer)
            unsafe words[4] = 1
        }
    }

    /// Returns the indices of the values in a stable descending order.
    private static func descending(_ values: [Value]) throws -> [Int] {
        if values.allSatisfy({ $0.has(.integer) }) {
            return values.indices.sorted { left, right in
                let (a, b) = (values[left].integer, values[right].integer)
                return a == b ? left < right : a > b
            }
        }
        return try values.indices.sorted { left, right in
            var walk = ValueWalk()
            let order = try Value.compare(values[left], values[right], walk: &walk)
            return order == 0 ? left < right : order > 0
        }
    }
}
