internal import FluentSyntax

/// The builtins that operate on sequences.
extension Workspace {
    mutating func performSequence(_ builtin: Builtin, _ arguments: Elements) throws(Code) -> Value {
        switch builtin {
        case .list:
            let elements = try self.makeElements(arguments.count)
            elements.copy(arguments)
            return Value(.list, of: elements)
        case .count: return try self.countElements(arguments[0])
        case .first, .second, .last, .nth: return try self.element(builtin, arguments)
        case .rest:
            let elements = try self.elements(arguments[0], builtin)
            return Value(.list, of: elements.slice(min(1, elements.count), elements.count))
        case .take, .drop:
            let count = try self.integer(arguments[0], builtin)
            let elements = try self.elements(arguments[1], builtin)
            let cut = Int(min(max(count, 0), Int64(elements.count)))
            return Value(.list, of: builtin == .take ? elements.slice(0, cut) : elements.slice(cut, elements.count))
        case .concat: return try self.concat(arguments)
        case .append:
            let list: Value =
                arguments[0].has(.list) ? arguments[0] : Value(.list, of: try self.elements(arguments[0], builtin))
            return try self.adding(all: arguments.slice(1, arguments.count), to: list)
        case .cons:
            let elements = try self.elements(arguments[1], builtin)
            let list = try self.makeElements(elements.count + 1)
            list[0] = arguments[0]
            list.copy(elements, to: 1)
            return Value(.list, of: list)
        case .reverse:
            let elements = try self.elements(arguments[0], builtin)
            let list = try self.makeElements(elements.count)
            for index in 0..<elements.count { list[elements.count - 1 - index] = elements[index] }
            return Value(.list, of: list)
        case .range: return try self.makeRange(arguments)
        default: return try self.zip(arguments)
        }
    }

    private mutating func countElements(_ value: Value) throws(Code) -> Value {
        switch value.tag {
        case .string:
            try self.count(value.count / 64)
            return Value(Int64(value.text.unitCount))
        case .list, .set, .map: return Value(Int64(value.count))
        case .nil: return Value(Int64(0))
        default: throw self.mismatch(.count, TypeName.sequence, value)
        }
    }

    private mutating func element(_ builtin: Builtin, _ arguments: Elements) throws(Code) -> Value {
        let sequence = arguments[0]
        // The step cost of accessing one element does not depend on the list's length.
        let elements = sequence.has(.list) ? sequence.elements : try self.elements(sequence, builtin)
        switch builtin {
        case .first: return elements.count > 0 ? elements[0] : .nil
        case .second: return elements.count > 1 ? elements[1] : .nil
        case .last: return elements.count > 0 ? elements[elements.count - 1] : .nil
        default:
            let index = try self.integer(arguments[1], builtin)
            if index >= 0, index < Int64(elements.count) { return elements[Int(index)] }
            if arguments.count == 3 { return arguments[2] }
            throw .indexOutOfRange(operation: builtin.name, index: index, count: Int64(elements.count))
        }
    }

    private mutating func concat(_ arguments: Elements) throws(Code) -> Value {
        var total = 0
        for index in 0..<arguments.count {
            guard Self.isSequence(arguments[index]) else {
                throw self.mismatch(.concat, TypeName.sequence, arguments[index])
            }
            total += arguments[index].has(.nil) ? 0 : arguments[index].count
        }
        let list = try self.makeElements(total)
        var offset = 0
        for index in 0..<arguments.count {
            let elements = try self.elements(arguments[index], .concat)
            list.copy(elements, to: offset)
            offset += elements.count
        }
        return Value(.list, of: list)
    }

    /// Returns the bounds of a `range`, after checking the argument types and then the step.
    func range(_ arguments: Elements) throws(Code) -> (start: Int64, end: Int64, step: Int64) {
        for index in 0..<arguments.count { _ = try self.integer(arguments[index], .range) }
        if arguments.count == 1 { return (0, arguments[0].integer, 1) }
        let step = arguments.count == 3 ? arguments[2].integer : 1
        guard step != 0 else {
            throw .invalidArgument(operation: Builtin.range.name, reason: "the step must not be zero")
        }
        return (arguments[0].integer, arguments[1].integer, step)
    }

    private mutating func makeRange(_ arguments: Elements) throws(Code) -> Value {
        let range = try self.range(arguments)
        var current = range.start
        var list = Value.emptyBuilder
        while range.step > 0 ? current < range.end : current > range.end {
            try self.count(1)
            list = try self.appending(Value(current), to: list)
            let (next, overflowed) = current.addingReportingOverflow(range.step)
            if overflowed { break }
            current = next
        }
        return list.finishedBuilder
    }

    private mutating func zip(_ arguments: Elements) throws(Code) -> Value {
        let left = try self.elements(arguments[0], .zip)
        let right = try self.elements(arguments[1], .zip)
        let count = min(left.count, right.count)
        let list = try self.makeElements(count)
        let pairs = try self.makeElements(2 * count)
        for index in 0..<count {
            pairs[2 * index] = left[index]
            pairs[2 * index + 1] = right[index]
            list[index] = Value(.list, of: pairs.slice(2 * index, 2 * index + 2))
        }
        return Value(.list, of: list)
    }
}
