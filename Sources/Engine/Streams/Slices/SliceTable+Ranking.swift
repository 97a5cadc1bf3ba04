/// The largest values of a key: a chain of few more than are asked for.
///
/// | word | of a key                                                              |
/// | ---: | --------------------------------------------------------------------- |
/// |  0–2 | the chain: address of the first value, of the last, number            |
/// |  3–4 | an integer that so many values come before in any case, and whether there is one |
extension SliceTable {
    /// Takes a value among the largest, if it may be one of them.
    mutating func addRanked(
        _ value: Value,
        _ encoding: Bytes?,
        to words: UnsafeMutablePointer<UInt64>,
        limit: Int
    ) {
        // Of equal values the first comes first.
        if value.has(.integer), unsafe words[4] != 0, unsafe value.integer <= Int64(bitPattern: words[3]) { return }
        self.withEncoding(value, encoding) { table, bytes in unsafe table.appendRanked(bytes, to: words, limit: limit) }
    }

    /// Adds an encoded value behind the others, and forgets those that are too small by now where they are many.
    mutating func appendRanked(_ encoding: Bytes, to words: UnsafeMutablePointer<UInt64>, limit: Int) {
        unsafe self.append(encoding, to: words)
        let count = unsafe Int(words[2])
        // Values that can't be compared are looked at again only when there are twice as many.
        guard count >= 2 * limit, count >= Self.rankedLeast, count & (count - 1) == 0 else { return }
        unsafe Self.keepLargest(limit, in: words)
    }

    /// A chain of fewer values isn't worth the sorting.
    private static var rankedLeast: Int { 32 }

    /// Leaves the largest values in a chain, in the order in which they came.
    private static func keepLargest(_ limit: Int, in words: UnsafeMutablePointer<UInt64>) {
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
        // The firing says what is wrong with values that can't be compared.
        guard let order = try? Self.descending(values) else { return }
        let kept = order.prefix(limit).sorted()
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

    /// The numbers of values, the largest first, equal ones as they were.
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
