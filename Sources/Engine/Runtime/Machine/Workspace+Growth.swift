internal import FluentSyntax

/// Updates of collections, which reuse their storage if no other value can observe that.
extension Workspace {
    /// Returns the collection with one more element, or with a new key and its value.
    mutating func adding(_ first: Value, _ second: Value = .nil, to collection: Value) throws(Code) -> Value {
        let (parts, width): (Elements, Int) = (collection.parts, collection.has(.map) ? 2 : 1)
        let buffer = CollectionBuffer(of: collection)
        if let buffer, buffer.canExtend(collection) {
            // Memory that the collector does not scan must not refer to values that it moves.
            if self.arena.isCollected(collection.bits) { return buffer.append(first, second) }
            if let grown = DecodedState.owner(of: buffer)?.append(first, second, to: buffer) { return grown }
        }
        let isLarge: Bool = collection.count >= CollectionBuffer.minimumCount
        // One new field of a wide record would not repay an index.
        let needsIndex: Bool =
            isLarge && !collection.has(.list) && (buffer != nil || collection.count.isMultiple(of: 16))
        var grown = unsafe Elements(start: parts.start, count: parts.count + width)
        if unsafe needsIndex || !self.arena.extend(parts.start + parts.count, by: width * MemoryLayout<Value>.stride) {
            try self.count(parts.count)
            if needsIndex || isLarge && collection.has(.list),
                let copy = self.arena.buffer(
                    copying: collection,
                    capacity: collection.count * 3 / 2,
                    countedParts: grown.count
                )
            {
                return copy.append(first, second)
            }
            grown = try self.makeElements(grown.count)
            grown.copy(parts)
        }
        grown[parts.count] = first
        if width == 2 { grown[parts.count + 1] = second }
        return Value(collection.tag, of: grown)
    }

    mutating func adding(all elements: Elements, to list: Value) throws(Code) -> Value {
        var list: Value = list
        for index in 0..<elements.count { list = try self.adding(elements[index], to: list) }
        return list
    }

    /// Returns the map with `key` set to `value`.
    mutating func storing(_ value: Value, at key: Value, in map: Value, _ builtin: Builtin) throws(Code) -> Value {
        var isOwned: Bool = false
        return try self.storing(value, at: key, in: map, builtin, isOwned: &isOwned)
    }

    /// Performs ``Opcode/storeOwned``.
    mutating func storeOwned(_ i: Instruction, _ registers: Registers) throws(Code) {
        var isOwned: Bool = registers[i.c].isTruthy
        let map: Value = try self.map(registers[i.b], i.operation)
        registers[i.a] = try self.storing(
            registers[i.b, 2],
            at: registers[i.b, 1],
            in: map,
            i.operation,
            isOwned: &isOwned
        )
        registers[i.c] = Value(isOwned)
    }

    /// Returns the map with `key` set to `value`; `isOwned` records whether the map is a copy that only the caller has.
    mutating func storing(
        _ value: Value,
        at key: Value,
        in map: Value,
        _ builtin: Builtin,
        isOwned: inout Bool
    ) throws(Code) -> Value {
        let key: Value = try self.key(key, builtin)
        guard let known = try self.entryIndex(of: key, in: map, builtin) else {
            return try self.adding(key, value, to: map)
        }
        var map: Value = map
        if !isOwned || !self.arena.isCollected(map.bits) {
            if let owner = CollectionBuffer(of: map).flatMap({ DecodedState.owner(of: $0) }),
                let version = owner.replace(at: known, with: value, in: map, isPrivate: isOwned)
            {
                isOwned = true
                return version
            }
            if map.count >= CollectionBuffer.minimumCount { self.hasCopiedLargeMap = true }
            guard let copy = self.arena.copy(collection: map) else { throw self.memoryLimit }
            try self.count(map.count)
            (map, isOwned) = (copy, true)
        }
        map.pairs[2 * known + 1] = value
        return map
    }
}
