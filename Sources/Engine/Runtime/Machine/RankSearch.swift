internal import FluentSyntax

/// Finds the number of a rank among numbers that are told again and again: exactly, in the same memory however many they are.
///
/// Each pass tells all of them in the same order. Few of them are kept and sorted. Of many the first pass only counts how
/// they begin, and those behind it look closer at the ones that begin as the number sought. The last pass finds it, so that
/// of equal numbers the one is answered that a stable sort would have at the rank.
struct RankSearch: ~Copyable {
    private enum Step {
        /// Those whose highest bits are known.
        case narrowing
        /// The one that lies behind so many equal ones.
        case finding(UInt128)
        case done
    }

    private var step = Step.narrowing
    private(set) var answer = Value.nil
    private var count = 0

    /// Of the number sought among those that are looked at, from 0.
    private var rank = 0
    private var share: Double?

    /// The bits of all that are looked at, above `unknownBits`.
    private var prefix: UInt128 = 0
    private var unknownBits = 128

    private var kept: [UInt128] = []
    /// How many begin with each value of the next bits; empty as long as all are kept.
    private var counts: [Int] = []
    private var least = UInt128.max
    private var greatest: UInt128 = 0

    private let keptLimit: Int
    private static let digitBits = 16

    /// Numbers that are kept at once: 4 MiB.
    static let standardKeptLimit = 1 << 18

    init(keptLimit: Int = Self.standardKeptLimit) {
        self.keptLimit = keptLimit
    }

    var isDone: Bool { if case .done = self.step { true } else { false } }

    /// Takes the next number of a pass.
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
                self.answer = number
                self.step = .done
            }
            self.rank &-= 1
        case .done: return
        }
    }

    /// The nearest rank, from 0.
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

    /// All numbers were told; `share` is how many of them aren't greater than the one sought, from 0 to 1.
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

    /// Looks at those alone that begin as the number sought.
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
    /// Numbers in the order of `sort`, as bits: equal ones have the same.
    ///
    /// The high word is that of the largest float that isn't greater, what an integer has beyond it lies behind: less than
    /// 1,024.
    fileprivate var numberOrder: UInt128 {
        var float = self.float
        var rest: UInt64 = 0
        if self.has(.integer) {
            let integer = self.integer
            float = Double(integer)
            if integer.magnitude > 1 << 53 {
                // 2^63 is the only one that no integer reaches.
                if float >= 0x1p63 || Int64(float) > integer { float = float.nextDown }
                rest = UInt64(integer - Int64(float))
            }
        }
        if float.isNaN { return .max }
        // Of zeros neither is less.
        let bits = float == 0 ? 0 : float.bitPattern
        let order = bits >> 63 == 1 ? ~bits : bits | 1 << 63
        return UInt128(order) << 64 | UInt128(rest) << 54
    }
}

// MARK: Quantiles

extension Workspace {
    /// The nearest-rank quantile of a list, and the median.
    mutating func quantile(_ builtin: Builtin, _ arguments: Elements) throws(Code) -> Value {
        // The first argument decides which order it is.
        let isShareFirst = builtin == .quantile && arguments[0].isNumber
        let elements = try self.elements(arguments[isShareFirst ? 1 : 0], builtin)
        let share = try self.share(builtin, arguments, sequenceIndex: isShareFirst ? 1 : 0)
        for index in 0..<elements.count { _ = try self.number(elements[index], builtin) }
        try self.check(share)
        // Their digits have no order in a few bits.
        for index in 0..<elements.count where elements[index].has(.longInteger) {
            return try self.sortedQuantile(elements, share: share)
        }
        var search = RankSearch()
        while !search.isDone {
            try self.count(elements.count)
            for index in 0..<elements.count { search.add(elements[index]) }
            search.endPass(share: share)
        }
        return search.answer
    }

    /// By sorting all of them.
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
            throw .invalidArgument(operation: Builtin.quantile.name, reason: "the share is a number from 0 to 1")
        }
    }
}

extension Machine where Host: ~Copyable {
    /// The same of a stream, which is read once for each pass; integers beyond 64 bits must fit into memory.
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
        return search.answer
    }
}
