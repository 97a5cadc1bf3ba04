internal import FluentSyntax

/// The sorting and grouping builtins.
extension Workspace {
    mutating func performOrdering(_ builtin: Builtin, _ arguments: Elements) throws(Code) -> Value {
        switch builtin {
        case .sort:
            let sign = arguments.count == 2 ? try self.sign(ofOrder: arguments[0], builtin) : 1
            let elements = try self.elements(arguments[arguments.count - 1], builtin)
            return try self.sorted(elements, by: elements, sign: sign, builtin)
        case .sortBy:
            // The compiled code has already applied the key function. The computed keys are the first argument, and the
            // sort order is the last.
            let sign = arguments.count == 3 ? try self.sign(ofOrder: arguments[2], builtin) : 1
            return try self.sorted(arguments[1].elements, by: arguments[0].elements, sign: sign, builtin)
        case .frequencies:
            return try self.frequencies(of: try self.elements(arguments[0], builtin))
        case .distinct:
            let elements = try self.elements(arguments[0], builtin)
            let list = try self.makeElements(elements.count)
            if let count = Self.copyDistinct(of: elements, to: list) { return Value(.list, of: list.slice(0, count)) }
            var table = EncodedKeySet()
            var count = 0
            for index in 0..<elements.count where try self.insert(elements[index], into: &table, builtin).isNew {
                list[count] = elements[index]
                count += 1
            }
            return Value(.list, of: list.slice(0, count))
        default:
            return try self.grouped(arguments[1].elements, by: arguments[0].elements)
        }
    }

    /// Copies the distinct elements of a short list of integers and short strings, and returns their number.
    private static func copyDistinct(of elements: Elements, to list: Elements) -> Int? {
        guard elements.count < CollectionBuffer.minimumCount else { return nil }
        var count: Int = 0
        for index in 0..<elements.count {
            let element: Value = elements[index]
            guard element.has(.integer) || element.has(.string) && element.count <= 64 else { return nil }
            if (0..<count).contains(where: { Value.areEqualScalars(element, list[$0], asKeys: true) }) { continue }
            list[count] = element
            count += 1
        }
        return count
    }

    private mutating func sorted(_ elements: Elements, byIntegers keys: Elements, sign: Int) throws(Code) -> Value {
        let list: Elements = try self.makeElements(elements.count)
        // The result first holds each key with its position. Inverting the bits reverses the order.
        for index in 0..<list.count {
            list[index] = Value(bits: sign > 0 ? keys[index].bits : ~keys[index].bits, meta: UInt64(index))
        }
        var buffer = unsafe UnsafeMutableBufferPointer(start: list.start, count: list.count)
        unsafe buffer.sort { $0.integer < $1.integer }
        for index in 0..<list.count { list[index] = elements[Int(list[index].meta)] }
        return Value(.list, of: list)
    }

    /// Returns 1 for `<` and -1 for `>`.
    private func sign(ofOrder order: Value, _ builtin: Builtin) throws(Code) -> Int {
        guard order.has(.builtin), order.builtin == .less || order.builtin == .greater else {
            throw .invalidArgument(
                operation: builtin.name,
                reason: "the sort order must be < or >, and must precede the list"
            )
        }
        return order.builtin == .less ? 1 : -1
    }

    /// Returns a map from each distinct element to the number of its occurrences, in order of first occurrence.
    private mutating func frequencies(of elements: Elements) throws(Code) -> Value {
        var table = EncodedKeySet()
        var entries: [(first: Int, count: Int64)] = []
        for index in 0..<elements.count {
            let (entry, isNew) = try self.insert(elements[index], into: &table, .frequencies)
            if isNew { entries.append((index, 0)) }
            entries[entry].count += 1
        }
        let map = try self.makeElements(2 * entries.count)
        for (index, entry) in entries.enumerated() {
            map[2 * index] = try self.key(elements[entry.first], .frequencies)
            map[2 * index + 1] = Value(entry.count)
        }
        return self.arena.indexed(Value(.map, of: map))
    }

    /// Returns the elements sorted by their keys.
    ///
    /// The sort is stable.
    private mutating func sorted(
        _ elements: Elements,
        by keys: Elements,
        sign: Int,
        _ builtin: Builtin
    ) throws(Code) -> Value {
        let count = elements.count
        // This approximates the number of comparisons in a merge sort.
        try self.count(count * (Int.bitWidth - count.leadingZeroBitCount))
        if (0..<count).allSatisfy({ keys[$0].has(.integer) }) {
            return try self.sorted(elements, byIntegers: keys, sign: sign)
        }
        var walk = ValueWalk(stepsLeft: self.allStepsLeft)
        var failure: ValueWalkError?
        let order = (0..<count).sorted { left, right in
            guard failure == nil else { return left < right }
            do throws(ValueWalkError) {
                let order = try Value.compare(keys[left], keys[right], walk: &walk)
                return order == 0 ? left < right : (order < 0) == (sign > 0)
            } catch {
                failure = error
                return left < right
            }
        }
        if let failure { throw self.failure(failure, builtin) }
        self.charge(walk)
        let list = try self.makeElements(count)
        for (index, source) in order.enumerated() { list[index] = elements[source] }
        return Value(.list, of: list)
    }

    /// Returns a map from each key to the list of its elements.
    private mutating func grouped(_ elements: Elements, by keys: Elements) throws(Code) -> Value {
        var table = EncodedKeySet()
        var groups: [Int] = []
        var sizes: [Int] = []
        var firsts: [Int] = []
        for index in 0..<elements.count {
            let (group, isNew) = try self.insert(keys[index], into: &table, .groupBy)
            groups.append(group)
            if isNew {
                sizes.append(0)
                firsts.append(index)
            }
            sizes[group] += 1
        }
        let map = try self.makeElements(2 * sizes.count)
        for (group, size) in sizes.enumerated() {
            map[2 * group] = try self.key(keys[firsts[group]], .groupBy)
            map[2 * group + 1] = Value(.list, of: try self.makeElements(size))
            sizes[group] = 0
        }
        for index in 0..<elements.count {
            let group = groups[index]
            map[2 * group + 1].elements[sizes[group]] = elements[index]
            sizes[group] += 1
        }
        return self.arena.indexed(Value(.map, of: map))
    }
}
