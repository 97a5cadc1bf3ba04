extension Value {
    /// Returns whether two values are equal, using the semantics of `=` or, if `asKeys` is true, of map keys.
    ///
    /// Numbers are compared exactly. A keyword equals the string with the same text. Maps and sets are compared
    /// regardless of order. NaN equals itself only as a key.
    package static func areEqual(
        _ left: Value,
        _ right: Value,
        asKeys: Bool,
        walk: inout ValueWalk,
        depth: Int = 0
    ) throws(ValueWalkError) -> Bool {
        switch (left.tag, right.tag) {
        case (.list, .list):
            if left.count == right.count {
                try self.haveEqualElements(left, right, asKeys: asKeys, walk: &walk, depth: depth + 1)
            } else {
                false
            }
        case (.map, .map): try self.areEqualMaps(left, right, asKeys: asKeys, walk: &walk, depth: depth + 1)
        case (.set, .set): try self.areEqualSets(left, right, walk: &walk, depth: depth + 1)
        case (.function, .function), (.function, .builtin), (.builtin, .function): self.areEqualFunctions(left, right)
        default: self.areEqualScalars(left, right, asKeys: asKeys)
        }
    }

    /// Returns whether two values are equal, provided that neither is a collection or a lambda.
    @inline(__always)
    package static func areEqualScalars(_ left: Value, _ right: Value, asKeys: Bool) -> Bool {
        switch left.tag {
        case .string, .keyword:
            right.isTextKey && Bytes.areEqual(left.text, right.text)
        case .symbol:
            right.has(.symbol) && Bytes.areEqual(left.text, right.text)
        case .integer:
            right.has(.integer)
                ? left.bits == right.bits : right.has(.float) && Int64(exactly: right.float) == left.integer
        case .longInteger:
            LongInteger.areEqual(left, right, asKeys: asKeys)
        case .float:
            if right.has(.float) {
                left.float == right.float || (asKeys && left.float.isNaN && right.float.isNaN)
            } else {
                right.has(.integer)
                    ? Int64(exactly: left.float) == right.integer
                    : right.has(.longInteger) && LongInteger.areEqual(right, left, asKeys: asKeys)
            }
        case .nil:
            right.has(.nil)
        case .boolean, .regex, .builtin, .stream, .handle, .function, .list, .map, .set:
            left.rawTag == right.rawTag && left.bits == right.bits
        }
    }

    /// Returns whether two functions are closures of the same lambda with identical captured values.
    ///
    /// A by-name function reference is equal to any function with that name.
    private static func areEqualFunctions(_ left: Value, _ right: Value) -> Bool {
        if left.isNameReference || right.isNameReference { return left.functionName == right.functionName }
        guard left.rawTag == right.rawTag else { return false }
        if left.bits == right.bits { return true }
        guard left.count == right.count, left.closureFunction == right.closureFunction else { return false }
        let a = left.closureCaptures
        let b = right.closureCaptures
        for index in 0..<a.count where a[index].bits != b[index].bits || a[index].meta != b[index].meta {
            return false
        }
        return true
    }

    private static func haveEqualElements(
        _ left: Value,
        _ right: Value,
        asKeys: Bool,
        walk: inout ValueWalk,
        depth: Int
    ) throws(ValueWalkError) -> Bool {
        try walk.visit(left.count, depth: depth)
        let a = left.elements
        let b = right.elements
        for index in 0..<a.count {
            guard try self.areEqual(a[index], b[index], asKeys: asKeys, walk: &walk, depth: depth) else {
                return false
            }
        }
        return true
    }

    private static func areEqualMaps(
        _ left: Value,
        _ right: Value,
        asKeys: Bool,
        walk: inout ValueWalk,
        depth: Int
    ) throws(ValueWalkError) -> Bool {
        guard left.count == right.count else { return false }
        try walk.visit(left.count, depth: depth)
        let a = left.pairs
        let b = right.pairs
        for index in 0..<left.count {
            // Try the same position first, because maps that were built in the same way have the same key order.
            var found: Int? = nil
            if try self.areEqual(a[2 * index], b[2 * index], asKeys: true, walk: &walk, depth: depth) {
                found = index
            } else {
                found = try right.entryIndex(of: a[2 * index], walk: &walk, depth: depth)
            }
            guard let found else { return false }
            let equal = try self.areEqual(
                a[2 * index + 1],
                b[2 * found + 1],
                asKeys: asKeys,
                walk: &walk,
                depth: depth
            )
            if !equal { return false }
        }
        return true
    }

    private static func areEqualSets(
        _ left: Value,
        _ right: Value,
        walk: inout ValueWalk,
        depth: Int
    ) throws(ValueWalkError) -> Bool {
        guard left.count == right.count else { return false }
        try walk.visit(left.count, depth: depth)
        let members = left.elements
        for index in 0..<members.count {
            guard try right.memberIndex(of: members[index], walk: &walk, depth: depth) != nil else { return false }
        }
        return true
    }

    /// Returns the index of the map entry with the given key, or nil if there is none.
    package func entryIndex(of key: Value, walk: inout ValueWalk, depth: Int = 0) throws(ValueWalkError) -> Int? {
        if let buffer = CollectionBuffer(of: self) {
            return try buffer.position(of: key, among: self.count, walk: &walk, depth: depth)
        }
        let pairs = self.pairs
        if key.isTextKey { return self.entryIndex(ofText: key.text, walk: &walk) }
        try walk.visit(self.count, depth: depth)
        for index in 0..<self.count
        where try Self.areEqual(pairs[2 * index], key, asKeys: true, walk: &walk, depth: depth + 1) {
            return index
        }
        return nil
    }

    @inline(__always)
    private func entryIndex(ofText text: Bytes, walk: inout ValueWalk) -> Int? {
        let pairs = self.pairs
        // Each key comparison is charged as a fraction of a step.
        walk.stepsLeft &-= self.count >> 3
        guard text.count > 0 else {
            return (0..<self.count).first { pairs[2 &* $0].isTextKey && pairs[2 &* $0].count == 0 }
        }
        // The tags of strings and keywords differ in one bit.
        let (wanted, last): (Value, Int) = (Value(.keyword, text: text), text.count &- 1)
        for index in 0..<self.count {
            let key: Value = pairs[2 &* index]
            // A branch on the length alone would often be mispredicted, so the last byte is compared too.
            let difference: UInt64 = (key.meta | UInt64(Tag.keyword.rawValue ^ Tag.string.rawValue)) ^ wanted.meta
            let isSameLength: UInt64 = difference == 0 ? .max : 0
            let other = Value(bits: wanted.bits ^ ((wanted.bits ^ key.bits) & isSameLength), meta: wanted.meta)
            if difference | UInt64(other.text[last] ^ text[last]) == 0, key.text.matches(text) { return index }
        }
        return nil
    }

    /// Returns the index of the list or set element that equals `value` under key equality.
    package func memberIndex(of value: Value, walk: inout ValueWalk, depth: Int = 0) throws(ValueWalkError) -> Int? {
        if self.has(.set), let buffer = CollectionBuffer(of: self) {
            return try buffer.position(of: value, among: self.count, walk: &walk, depth: depth)
        }
        let members = self.elements
        try walk.visit(self.count, depth: depth)
        for index in 0..<members.count
        where try Self.areEqual(members[index], value, asKeys: true, walk: &walk, depth: depth + 1) {
            return index
        }
        return nil
    }
}
