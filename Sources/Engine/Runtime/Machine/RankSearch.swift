internal import FluentSyntax

/// An exact selection algorithm that finds the k-th smallest number in constant memory by making several passes over
/// the input.
///
/// Each pass must supply all numbers in the same order. A small input is buffered and sorted. For a large input, the
/// first pass builds a histogram of the leading bits, and later passes examine only the numbers with the same prefix as
/// the target. The last pass locates the target, so that among equal numbers the result is the one that a stable sort
/// would put at that rank.
struct RankSearch: ~Copyable {
    private enum Step {
        /// The search is narrowing down the candidates, which are the numbers whose sort keys start with `prefix`.
        case narrowing
        /// The search is scanning for the number with this sort key, skipping the first `rank` matches.
        case finding(UInt128)
        case done
    }

    private var step = Step.narrowing
    private(set) var result = Value.nil
    private var count = 0

    /// The zero-based rank of the target among the remaining candidates.
    private var rank = 0
    private var share: Double?

    /// The leading bits that the sort keys of all candidates share, excluding the low `unknownBits` bits.
    private var prefix: UInt128 = 0
    private var unknownBits = 128

    private var kept: [UInt128] = []
    /// A histogram of the candidates by the next `digitBits` bits of their sort keys.
    ///
    /// The histogram is empty as long as all candidates fit in memory.
    private var counts: [Int] = []
    private var least = UInt128.max
    private var greatest: UInt128 = 0

    private let keptLimit: Int
    private static let digitBits = 16

    /// The default maximum number of values buffered in memory (4 MiB in total).
    static let standardKeptLimit = 1 << 18

    init(keptLimit: Int = Self.standardKeptLimit) {
        self.keptLimit = keptLimit
    }

    var isDone: Bool { if case .done = self.step { true } else { false } }

    /// Processes the next input number in the current pass.
    mutating func add(_ number: Value) {
        let order = number.numberOrder
        switch self.step {
        case .narrowing:
            if self.unknownBits < 128, order >> UInt128(self.unknownBits) != self.prefix { return }
            self.count &+= 1
            self.least = min(self.least, order)
            self.greatest = max(self.greatest, order)
            if self.counts.isEmpty, self.kept.count < self.keptLimit { return self.kept.append(order) }
            if self.counts.isEmpty { self.countKept() }
            self.counts[self.digit(order)] &+= 1
        case .finding(let sought):
            guard order == sought else { return }
            if self.rank == 0 {
                self.result = number
                self.step = .done
            }
            self.rank &-= 1
        case .done: return
        }
    }

    /// Returns the zero-based index of the given quantile among `count` sorted values, using the nearest-rank method.
    static func rank(of share: Double, among count: Int) -> Int {
        min(max(Int((share * Double(count)).rounded(.up)), 1), count) - 1
    }

    private mutating func countKept() {
        self.counts = Array(repeating: 0, count: 1 << Self.digitBits)
        for order in self.kept { self.counts[self.digit(order)] &+= 1 }
        self.kept = []
    }

    private func digit(_ order: UInt128) -> Int {
        Int(truncatingIfNeeded: order >> UInt128(self.unknownBits - Self.digitBits)) & (1 << Self.digitBits - 1)
    }

    /// Ends a pass.
    ///
    /// `share` is the fraction of the numbers, from 0 to 1, that are not greater than the target.
    mutating func endPass(share: Double) {
        guard case .narrowing = self.step else {
            self.step = .done
            return
        }
        if self.unknownBits == 128 {
            guard self.count > 0 else {
                self.step = .done
                return
            }
            self.rank = Self.rank(of: share, among: self.count)
        }
        if self.counts.isEmpty {
            self.kept.sort()
            let sought = self.kept[self.rank]
            var first = self.rank
            while first > 0, self.kept[first - 1] == sought { first -= 1 }
            self.rank -= first
            self.step = .finding(sought)
        } else if self.least == self.greatest {
            self.step = .finding(self.least)
        } else {
            self.narrow()
        }
    }

    /// Discards all candidates except those in the histogram bucket that contains the target.
    private mutating func narrow() {
        var digit = 0
        while self.rank >= self.counts[digit] {
            self.rank -= self.counts[digit]
            digit += 1
        }
        self.prefix = self.prefix << UInt128(Self.digitBits) | UInt128(digit)
        self.unknownBits -= Self.digitBits
        self.counts = []
        self.least = .max
        self.greatest = 0
    }
}

extension Value {
    /// A sort key that orders numbers as `sort` does, and is identical for equal numbers.
    ///
    /// The high word encodes the largest float that is not greater than the number. For an integer, the low word holds
    /// the difference from that float, which is less than 1,024.
    fileprivate var numberOrder: UInt128 {
        var float = self.float
        var rest: UInt64 = 0
        if self.has(.integer) {
            let integer = self.integer
            float = Double(integer)
            if integer.magnitude > 1 << 53 {
                // 2^63 is the only float that can occur here and does not fit in an `Int64`.
                if float >= 0x1p63 || Int64(float) > integer { float = float.nextDown }
                rest = UInt64(integer - Int64(float))
            }
        }
        if float.isNaN { return .max }
        // Positive and negative zero are equal.
        let bits = float == 0 ? 0 : float.bitPattern
        let order = bits >> 63 == 1 ? ~bits : bits | 1 << 63
        return UInt128(order) << 64 | UInt128(rest) << 54
    }
}

// MARK: Quantiles

extension Workspace {
    /// Returns the nearest-rank quantile or the median of a list.
    mutating func quantile(_ builtin: Builtin, _ arguments: Elements) throws(Code) -> Value {
        // The type of the first argument determines the argument order.
        let isShareFirst = builtin == .quantile && arguments[0].isNumber
        let elements = try self.withoutNil(try self.elements(arguments[isShareFirst ? 1 : 0], builtin))
        let share = try self.share(builtin, arguments, sequenceIndex: isShareFirst ? 1 : 0)
        for index in 0..<elements.count { _ = try self.number(elements[index], builtin) }
        try self.check(share)
        // Long integers have no fixed-width sort key.
        for index in 0..<elements.count where elements[index].has(.longInteger) {
            return try self.sortedQuantile(elements, share: share)
        }
        var search = RankSearch()
        while !search.isDone {
            try self.count(elements.count)
            for index in 0..<elements.count { search.add(elements[index]) }
            search.endPass(share: share)
        }
        return search.result
    }

    private mutating func withoutNil(_ elements: Elements) throws(Code) -> Elements {
        guard (0..<elements.count).contains(where: { elements[$0].has(.nil) }) else { return elements }
        let kept = try self.makeElements(elements.count)
        var count = 0
        for index in 0..<elements.count where !elements[index].has(.nil) {
            kept[count] = elements[index]
            count += 1
        }
        return kept.slice(0, count)
    }

    /// Returns the quantile by sorting all elements.
    private mutating func sortedQuantile(_ elements: Elements, share: Double) throws(Code) -> Value {
        let list = try self.makeElements(1)
        list[0] = Value(.list, of: elements)
        let sorted = try self.performOrdering(.sort, list).elements
        return sorted[RankSearch.rank(of: share, among: sorted.count)]
    }

    fileprivate func share(
        _ builtin: Builtin,
        _ arguments: Elements,
        sequenceIndex: Int
    ) throws(Code) -> Double {
        builtin == .median ? 0.5 : try self.number(arguments[1 - sequenceIndex], builtin)
    }

    fileprivate func check(_ share: Double) throws(Code) {
        guard share >= 0, share <= 1 else {
            throw .invalidArgument(
                operation: Builtin.quantile.name,
                reason: "the fraction must be a number from 0 to 1"
            )
        }
    }
}

extension Machine where Host: ~Copyable {
    /// Returns the quantile of a stream, which is read once per pass.
    ///
    /// A stream with integers wider than 64 bits must fit in memory.
    mutating func quantile(_ builtin: Builtin, _ arguments: Elements, streamIndex: Int) throws(Code) -> Value {
        let stream = Int(arguments[streamIndex].bits)
        let share = try self.workspace.share(builtin, arguments, sequenceIndex: streamIndex)
        var search = RankSearch()
        var isChecked = false
        while !search.isDone {
            var index = 0
            while let value = try self.pull(stream, index) {
                index += 1
                try self.workspace.count(1)
                if value.has(.nil) { continue }
                if !isChecked { _ = try self.workspace.number(value, builtin) }
                if value.has(.longInteger) {
                    arguments[streamIndex] = try self.materialise(arguments[streamIndex])
                    return try self.workspace.quantile(builtin, arguments)
                }
                search.add(value)
                if self.workspace.arena.usedBytes > self.collectionThreshold { try self.collectGarbage() }
            }
            if !isChecked { try self.workspace.check(share) }
            isChecked = true
            search.endPass(share: share)
        }
        return search.result
    }
}
