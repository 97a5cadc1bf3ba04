/// The values of a chain in the order of their event times, and otherwise in the order of their arrival.
///
/// A value with a time starts with ``mark`` and an i64. A value without one, as 0.6.0 stored it, comes first.
struct CollectedValues {
    /// A byte with which no encoded value starts.
    static let mark: UInt8 = 0xFF
    static let prefixBytes: Int = 9

    private var chain: ValueChain
    /// The values, last first, if the chain is not in order.
    private var sorted: [Bytes] = []

    init(_ chain: ValueChain) {
        self.chain = chain
        var (rest, last) = (chain, Int64.min)
        while let value = rest.next() {
            guard exchange(&last, with: Self.time(of: value)) > last else { continue }
            while let value = self.chain.next() { self.sorted.append(value) }
            self.sorted.sort { Self.time(of: $0) < Self.time(of: $1) }
            self.sorted.reverse()
            return
        }
    }

    private static func hasTime(_ value: Bytes) -> Bool { value.count > self.prefixBytes && value[0] == self.mark }

    private static func time(of value: Bytes) -> Int64 {
        self.hasTime(value) ? value.littleEndian(Int64.self, at: 1) : .min
    }

    mutating func next() -> Bytes? {
        guard let value = self.chain.next() ?? self.sorted.popLast() else { return nil }
        return Self.hasTime(value) ? value.slice(Self.prefixBytes, value.count) : value
    }
}
