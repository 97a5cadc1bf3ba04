internal import FluentSyntax

/// The implementations of instructions that are too long to inline in the interpreter loop.
extension Workspace {
    @inline(never)
    mutating func compareSlowly(_ i: Instruction, _ registers: Registers) throws(Code) -> Bool {
        let builtin = i.operation
        let left = registers[i.a]
        let right = registers[i.b]
        try self.checkComparable(left, right, builtin)
        try self.countComparison(left)
        return Self.holds(builtin, left, right)
    }

    @inline(__always)
    mutating func areEqual(_ left: Value, _ right: Value, _ builtin: Builtin) throws(Code) -> Bool {
        if left.rawTag < Value.Tag.list.rawValue {
            try self.countComparison(left)
            return Value.areEqualScalars(left, right, asKeys: false)
        }
        return try self.walk(builtin) { (walk) throws(ValueWalkError) in
            try Value.areEqual(left, right, asKeys: false, walk: &walk)
        }
    }

    /// Charges the cost of comparing a long string to the step budget.
    ///
    /// Comparing short strings is free.
    @inline(__always)
    mutating func countComparison(_ left: Value) throws(Code) {
        if left.count >= Self.countedComparisonBytes, left.isText { try self.count(bytes: left.count) }
    }

    private static var countedComparisonBytes: Int { 1_024 }

    @inline(never)
    mutating func addImmediate(_ i: Instruction, _ value: Value) throws(Code) -> Value {
        let builtin = i.operation
        let isNegative = builtin == .subtract || builtin == .decrement
        return try self.arithmetic(builtin, value, Value(Int64(isNegative ? -i.jump : i.jump)))
    }

    mutating func makeClosure(_ i: Instruction, _ registers: Registers) throws(Code) -> Value {
        let count = Int(i.extra)
        guard let closure = Value.closure(of: UInt32(i.b), capturing: count, in: &self.arena) else {
            throw self.memoryLimit
        }
        closure.closureCaptures.copy(registers.slice(i.c, count))
        return closure
    }

    /// Looks up the key in register `a` in the map in register `b`, and stores the value in register `a`.
    ///
    /// Returns false if the map does not contain the key.
    mutating func matchKey(_ i: Instruction, _ registers: Registers) throws(Code) -> Bool {
        let map = registers[i.b]
        let key = registers[i.a]
        let index = try self.walk(.get) { (walk) throws(ValueWalkError) in
            try map.entryIndex(of: key, walk: &walk)
        }
        guard let index else { return false }
        registers[i.a] = map.pairs[2 * index + 1]
        return true
    }

    /// Creates a map from alternating keys and values.
    ///
    /// A duplicate key keeps its first position and takes its last value.
    mutating func makeMap(_ pairs: Elements, _ builtin: Builtin) throws(Code) -> Value {
        let elements = try self.makeElements(pairs.count)
        var map = Value(.map, of: elements.slice(0, 0))
        for index in 0..<(pairs.count / 2) {
            let key = try self.key(pairs[2 * index], builtin)
            let known = try self.walk(builtin) { (walk) throws(ValueWalkError) in
                try map.entryIndex(of: key, walk: &walk)
            }
            if let known {
                elements[2 * known + 1] = pairs[2 * index + 1]
            } else {
                elements[2 * map.count] = key
                elements[2 * map.count + 1] = pairs[2 * index + 1]
                map = Value(.map, of: elements.slice(0, 2 * (map.count + 1)))
            }
        }
        return map
    }

    // MARK: List builders

    @inline(__always)
    mutating func appending(_ value: Value, to list: Value) throws(Code) -> Value {
        list.count == list.builderCapacity
            ? try self.growing(list).appended(value) : list.appended(value)
    }

    /// Returns a full list builder with more capacity.
    @inline(never)
    mutating func growing(_ list: Value) throws(Code) -> Value {
        if list.count > 0,
            unsafe self.arena.extend(list.elements.start + list.count, by: list.count * MemoryLayout<Value>.stride)
        {
            let header = unsafe UnsafeMutableRawPointer(mutating: list.address - Value.builderHeaderBytes)
            unsafe header.storeBytes(of: UInt64(2 * list.count), as: UInt64.self)
            return list
        }
        let storage = try self.makeBuilder(capacity: max(4, list.count * 2))
        let grown = Value(bits: storage.bits, meta: list.meta)
        grown.elements.copy(list.elements)
        return grown
    }

    func builderBytes(capacity: Int) -> Int { Value.builderHeaderBytes + capacity * MemoryLayout<Value>.stride }

    mutating func makeBuilder(capacity: Int) throws(Code) -> Value {
        guard let storage = unsafe self.arena.allocate(self.builderBytes(capacity: capacity)) else {
            throw self.memoryLimit
        }
        unsafe storage.storeBytes(of: UInt64(capacity), as: UInt64.self)
        unsafe storage.storeBytes(of: 0, toByteOffset: Value.builderStreamOffset, as: UInt64.self)
        let start = unsafe storage + Value.builderHeaderBytes
        return Value(bits: UInt64(UInt(bitPattern: start)), meta: Value.emptyBuilder.meta)
    }

    // MARK: Ranges

    /// Starts iterating over a range by storing its start, end and step in registers `a` to `a + 2`.
    mutating func beginRange(_ i: Instruction, _ registers: Registers) throws(Code) {
        let range = try self.range(registers.slice(i.b, Int(i.extra)))
        registers[i.a] = Value(range.start)
        registers[i.a, 1] = Value(range.end)
        registers[i.a, 2] = Value(range.step)
    }
}

extension Machine where Host: ~Copyable {
    @inline(__always)
    static func nextNumber(_ i: Instruction, _ registers: Registers) -> Bool {
        let current = registers[i.a].integer
        let end = registers[i.a, 1].integer
        let step = registers[i.a, 2].integer
        guard step > 0 ? current < end : current > end else { return false }
        registers[i.b] = Value(current)
        let (following, overflowed) = current.addingReportingOverflow(step)
        registers[i.a] = Value(overflowed ? end : following)
        return true
    }
}

/// The layout of a list builder, whose elements follow a header.
///
/// | offset | bytes | field                                                                          |
/// | -----: | ----: | ------------------------------------------------------------------------------ |
/// |      0 |     8 | capacity in elements                                                           |
/// |      8 |     8 | number of the host's stream that holds the earlier elements, or 0 if none      |
extension Value {
    static let builderTag: UInt8 = 0xFE
    static let builderHeaderBytes = 16
    static let builderStreamOffset = 8

    static var emptyBuilder: Value { Value(bits: 0, meta: UInt64(Self.builderTag)) }

    @inline(__always)
    var builderCapacity: Int {
        if self.bits == 0 { return 0 }
        return Int(unsafe (self.address - Self.builderHeaderBytes).load(as: UInt64.self))
    }

    /// The stream that holds the earlier elements, or nil if all elements are in memory.
    var builderStream: Int? {
        get {
            guard self.bits != 0 else { return nil }
            let header = unsafe self.address - Self.builderHeaderBytes
            let number = unsafe header.load(fromByteOffset: Self.builderStreamOffset, as: UInt64.self)
            return number == 0 ? nil : Int(number)
        }
        nonmutating set {
            let header = unsafe UnsafeMutableRawPointer(mutating: self.address - Self.builderHeaderBytes)
            unsafe header.storeBytes(of: UInt64(newValue ?? 0), toByteOffset: Self.builderStreamOffset, as: UInt64.self)
        }
    }

    /// Whether the list is too short to be spilled to the host, even if its elements are large.
    var isShortBuilder: Bool { self.count < 1_024 && self.builderStream == nil }

    /// Returns the list builder with the given value appended.
    ///
    /// The builder must have spare capacity.
    @inline(__always)
    func appended(_ value: Value) -> Value {
        unsafe self.elements.start[self.count] = value
        return Value(bits: self.bits, meta: self.meta &+ 1 &<< 16)
    }

    @inline(__always)
    var finishedBuilder: Value { Value(.list, bits: self.bits, count: self.count) }
}
