internal import FluentSyntax

/// The builtins that search, divide and combine collections.
extension Workspace {
    mutating func performCollection(_ builtin: Builtin, _ arguments: Elements) throws(Code) -> Value {
        switch builtin {
        case .indexOf: return try self.position(arguments)
        case .assocIn, .updateIn: return try self.follow(arguments, builtin)
        case .selectKeys: return try self.select(arguments[1], from: try self.map(arguments[0], builtin))
        case .partition, .partitionAll: return try self.partition(arguments, builtin)
        case .partitionBy: return try self.partition(arguments[1].elements, by: arguments[0].elements)
        case .maxBy, .minBy:
            // The compiled loop asks whether the second key is better than the first.
            if arguments[0].has(.nil) || arguments[1].has(.nil) { return Value(!arguments[1].has(.nil)) }
            let order: Int = try self.walk(builtin) { (walk) throws(ValueWalkError) in
                try Value.compare(arguments[1], arguments[0], walk: &walk)
            }
            if arguments[0].has(.string), arguments[1].has(.string) {
                try TextWidths.check(arguments[1].text, arguments[0].text, order: order, of: builtin.name)
            }
            return Value(builtin == .maxBy ? order > 0 : order < 0)
        default: return try self.combine(sets: arguments, builtin)
        }
    }

    private mutating func position(_ arguments: Elements) throws(Code) -> Value {
        let subject: Value = arguments[0]
        guard subject.has(.string) || subject.has(.list) || subject.has(.nil) else {
            throw self.mismatch(.indexOf, "a string or a list", subject)
        }
        if subject.has(.string) { _ = try self.text(arguments[1], .indexOf) }
        let start: Int = arguments.count == 3 ? max(Int(try self.integer(arguments[2], .indexOf)), 0) : 0
        guard !subject.has(.nil), start <= subject.count else { return .nil }
        guard subject.has(.string) else {
            let rest = Value(.list, of: subject.elements.slice(start, subject.count))
            return try self.memberIndex(of: arguments[1], in: rest, .indexOf).map { Value(Int64(start + $0)) } ?? .nil
        }
        let text: Bytes = try self.countedText(subject, .indexOf)
        guard start == 0 || start <= text.unitCount,
            let offset = text.firstIndex(of: arguments[1].text, from: text.offset(ofUnit: start))
        else { return .nil }
        return Value(Int64(text.slice(0, offset).unitCount))
    }

    /// Returns the value at a path of keys, or the map with that value replaced if there is a third argument.
    private mutating func follow(_ arguments: Elements, _ builtin: Builtin) throws(Code) -> Value {
        var value: Value = try self.map(arguments[0], builtin)
        let path: Elements = try self.elements(arguments[1], builtin)
        guard path.count > 0 else {
            throw .invalidArgument(operation: builtin.name, reason: "the list of keys must not be empty")
        }
        let maps: Elements = try self.makeElements(path.count)
        for index in 0..<path.count {
            let map: Value = try self.map(value, builtin)
            let entry: Int? = try self.entryIndex(of: try self.key(path[index], builtin), in: map, builtin)
            (maps[index], value) = (map, entry.map { map.pairs[2 * $0 + 1] } ?? .nil)
        }
        guard arguments.count == 3 else { return value }
        value = arguments[2]
        for index in (0..<path.count).reversed() {
            value = try self.storing(value, at: path[index], in: maps[index], builtin)
        }
        return value
    }

    private mutating func select(_ keys: Value, from map: Value) throws(Code) -> Value {
        let keys: Elements = try self.elements(keys, .selectKeys)
        var result: Value = try self.map(.nil, .selectKeys)
        for index in 0..<keys.count {
            guard let entry = try self.entryIndex(of: keys[index], in: map, .selectKeys),
                try self.entryIndex(of: keys[index], in: result, .selectKeys) == nil
            else { continue }
            result = try self.adding(map.pairs[2 * entry], map.pairs[2 * entry + 1], to: result)
        }
        return result
    }

    private mutating func partition(_ arguments: Elements, _ builtin: Builtin) throws(Code) -> Value {
        let size = Int(try self.integer(arguments[0], builtin))
        let step: Int = arguments.count > 2 ? Int(try self.integer(arguments[1], builtin)) : size
        let padding: Elements? = arguments.count == 4 ? try self.elements(arguments[2], builtin) : nil
        let elements: Elements = try self.elements(arguments[arguments.count - 1], builtin)
        guard size > 0, step > 0 else {
            throw .invalidArgument(operation: builtin.name, reason: "the count and the step must be positive")
        }
        var groups: Value = .emptyBuilder
        for start in stride(from: 0, to: elements.count, by: step) {
            let group: Elements = elements.slice(start, start + min(size, elements.count - start))
            guard group.count == size || builtin == .partitionAll else {
                guard let padding else { break }
                let padded: Elements = try self.makeElements(min(size, group.count + padding.count))
                padded.copy(group)
                padded.copy(padding.slice(0, padded.count - group.count), to: group.count)
                groups = try self.appending(Value(.list, of: padded), to: groups)
                break
            }
            groups = try self.appending(Value(.list, of: group), to: groups)
        }
        return groups.finishedBuilder
    }

    private mutating func partition(_ elements: Elements, by keys: Elements) throws(Code) -> Value {
        var (groups, start): (Value, Int) = (.emptyBuilder, 0)
        for index in 0..<elements.count {
            if index + 1 < elements.count, try self.performComparison(.equal, keys.slice(index, index + 2)).isTruthy {
                continue
            }
            groups = try self.appending(Value(.list, of: elements.slice(start, index + 1)), to: groups)
            start = index + 1
        }
        return groups.finishedBuilder
    }

    private mutating func combine(sets: Elements, _ builtin: Builtin) throws(Code) -> Value {
        for index in 0..<sets.count where !sets[index].has(.set) && !sets[index].has(.nil) {
            throw self.mismatch(builtin, TypeName.set, sets[index])
        }
        let empty = Value(.set, of: try self.makeElements(0))
        var result: Value = sets.count == 0 || sets[0].has(.nil) ? empty : sets[0]
        for index in 1..<max(sets.count, 1) {
            let (known, other): (Value, Value) = (result, sets[index].has(.nil) ? empty : sets[index])
            // A union extends its first set, so that accumulating one takes linear time.
            let candidates: Value = builtin == .setUnion ? other : known
            let searched: Value = self.arena.indexed(
                builtin == .setUnion ? known : other,
                searchCount: candidates.count
            )
            if builtin != .setUnion { result = empty }
            try self.count(candidates.count)
            for position in 0..<candidates.count {
                let member: Value = candidates.elements[position]
                let isShared: Bool = try self.memberIndex(of: member, in: searched, builtin) != nil
                if isShared == (builtin == .setIntersection) { result = try self.adding(member, to: result) }
            }
        }
        return result
    }
}
