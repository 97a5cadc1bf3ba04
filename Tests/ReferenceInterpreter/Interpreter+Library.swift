import FluentSyntax

extension Interpreter {
    /// Performs a builtin of the standard library, or returns nil for any other.
    func performLibrary(_ call: BuiltinCall) throws(EvaluationError) -> ReferenceValue? {
        switch call.builtin {
        case .logarithm, .decimalLogarithm, .exponential, .sine, .cosine, .tangent, .arcSine, .arcCosine, .arcTangent,
            .arcTangent2:
            .float(try call.realResult())
        case .bitAnd, .bitOr, .bitXor, .bitNot, .shiftLeft, .shiftRight, .shiftRightUnsigned:
            .integer(try call.bitsResult())
        case .random, .randomInteger: try call.randomResult()
        case .standardDeviation, .variance: try call.spreadResult()
        case .padLeft, .padRight: .string(try call.paddedText())
        case .md5, .sha256, .base64Encode, .base64Decode, .urlEncode, .urlDecode: .string(try call.codedText())
        case .parseURL: try call.urlResult()
        case .indexOf: try Self.position(call).map { .integer(Int64($0)) } ?? ReferenceValue.nil
        case .assocIn, .updateIn: try self.replaceNested(call)
        case .selectKeys: .map(try Self.selectKeys(call))
        case .partition, .partitionAll: .list(try Self.partition(call).map { .list($0) })
        case .setUnion, .setIntersection, .setDifference: .set(try Self.combineSets(call))
        case .mapIndexed, .partitionBy, .takeWhile, .dropWhile, .maxBy, .minBy: try self.scan(call)
        default: nil
        }
    }

    private static func best(
        of elements: [ReferenceValue],
        by keys: [ReferenceValue],
        _ call: BuiltinCall
    ) -> ReferenceValue? {
        let known = zip(elements, keys).filter { if case .nil = $1 { false } else { true } }
        return Self.sorted(known.map(\.0), by: known.map(\.1), isDescending: call.builtin == .maxBy).first
    }

    /// Throws if a key and the best earlier one are strings whose numbers are in the opposite order.
    private static func checkOrder(
        of key: ReferenceValue,
        after earlier: [ReferenceValue],
        _ call: BuiltinCall
    ) throws(EvaluationError) {
        let best = Self.best(of: earlier, by: earlier, call)
        guard case .string(let left) = key, case .string(let right)? = best else { return }
        let (one, other) = (left.string, right.string)
        let numbers = [one, other].compactMap {
            $0.wholeMatch(of: /[ \t]*([-+]?(?:[0-9]+\.?[0-9]*|\.[0-9]+)(?:[eE][-+]?[0-9]+)?)[ \t]*/).flatMap {
                Double($0.1)
            }
        }
        guard numbers.count == 2, numbers[0] != numbers[1], (numbers[0] < numbers[1]) != (one < other) else { return }
        let message =
            "\(call.builtin.name) compares strings that spell numbers of different lengths; as strings, "
            + "\"9\" is greater than \"10\"; convert them with parse-float or parse-int first"
        throw EvaluationError(.mistake(message), at: call.range)
    }

    private static func position(_ call: BuiltinCall) throws(EvaluationError) -> Int? {
        let matches: [Bool]
        switch call[0] {
        case .string(let text):
            let part: [UInt8] = try call.text(1).bytes
            let units: [Text] = text.units
            matches = (0...units.count).map { units[$0...].lazy.flatMap(\.bytes).starts(with: part) }
        case .list, .nil: matches = try call.elements(0).map { $0.isSame(as: call[1], .value) }
        default: throw call.mismatch("a string or a list", call[0])
        }
        let start: Int64 = call.count == 3 ? try call.integer(2) : 0
        return matches.indices.first { $0 >= start && matches[$0] }
    }

    private func replaceNested(_ call: BuiltinCall) throws(EvaluationError) -> ReferenceValue {
        _ = try call.entries(0)
        let path: [ReferenceValue] = try call.elements(1)
        guard !path.isEmpty else { throw call.invalid("the list of keys must not be empty") }
        func replace(
            in value: ReferenceValue,
            _ keys: ArraySlice<ReferenceValue>
        ) throws(EvaluationError) -> ReferenceValue {
            guard let key = keys.first else {
                if call.builtin == .assocIn { return call[2] }
                return try self.apply(try call.callable(2), [value] + call.arguments.dropFirst(3), at: call.range)
            }
            var entries = try BuiltinCall(builtin: call.builtin, arguments: [value], range: call.range).entries(0)
            let inner: ReferenceValue = try replace(in: entries[try call.key(key)] ?? .nil, keys.dropFirst())
            entries.store(inner, at: key)
            return .map(entries)
        }
        return try replace(in: call[0], path[...])
    }

    private static func selectKeys(_ call: BuiltinCall) throws(EvaluationError) -> [ReferenceEntry] {
        let entries: [ReferenceEntry] = try call.entries(0)
        var selected: [ReferenceEntry] = []
        for key in try call.elements(1) {
            guard let entry = entries.first(where: { $0.key.isSame(as: key, .key) }) else { continue }
            selected.store(entry.value, at: entry.key)
        }
        return selected
    }

    private static func partition(_ call: BuiltinCall) throws(EvaluationError) -> [[ReferenceValue]] {
        let size = Int(try call.integer(0))
        let step: Int = call.count > 2 ? Int(try call.integer(1)) : size
        let padding: [ReferenceValue]? = call.count == 4 ? try call.elements(2) : nil
        var rest: ArraySlice<ReferenceValue> = try call.elements(call.count - 1)[...]
        guard size > 0, step > 0 else { throw call.invalid("the count and the step must be positive") }
        var groups: [[ReferenceValue]] = []
        while !rest.isEmpty, rest.count >= size || call.builtin == .partitionAll {
            groups.append(Array(rest.prefix(size)))
            rest = rest.dropFirst(step)
        }
        if let padding, !rest.isEmpty { groups.append(Array((rest + padding).prefix(size))) }
        return groups
    }

    private static func combineSets(_ call: BuiltinCall) throws(EvaluationError) -> [ReferenceValue] {
        var sets: [[ReferenceValue]] = []
        for argument in call.arguments {
            switch argument {
            case .set(let members): sets.append(members)
            case .nil: sets.append([])
            default: throw call.mismatch(TypeName.set, argument)
            }
        }
        func has(_ set: [ReferenceValue], _ value: ReferenceValue) -> Bool {
            set.contains { $0.isSame(as: value, .key) }
        }
        return sets.dropFirst().reduce(sets.first ?? []) { known, other in
            switch call.builtin {
            case .setUnion: known + other.filter { !has(known, $0) }
            case .setIntersection: known.filter { has(other, $0) }
            default: known.filter { !has(other, $0) }
            }
        }
    }

    private func scan(_ call: BuiltinCall) throws(EvaluationError) -> ReferenceValue {
        let (function, elements) = (try call.callable(0), try call.elements(1))
        var results: [ReferenceValue] = []
        for (index, element) in elements.enumerated() {
            let arguments: [ReferenceValue] =
                call.builtin == .mapIndexed ? [.integer(Int64(index)), element] : [element]
            let result: ReferenceValue = try self.apply(function, arguments, at: call.range)
            if [.takeWhile, .dropWhile].contains(call.builtin), !result.isTrue { break }
            if [.maxBy, .minBy].contains(call.builtin) { try Self.checkOrder(of: result, after: results, call) }
            results.append(result)
        }
        switch call.builtin {
        case .mapIndexed: return .list(results)
        case .takeWhile: return .list(Array(elements.prefix(results.count)))
        case .dropWhile: return .list(Array(elements.dropFirst(results.count)))
        case .maxBy, .minBy:
            return Self.best(of: elements, by: results, call) ?? elements.first ?? .nil
        default:
            let starts: [Int] = elements.indices.filter { $0 == 0 || !results[$0].isSame(as: results[$0 - 1], .value) }
            return .list(zip(starts, starts.dropFirst() + [elements.count]).map { .list(Array(elements[$0..<$1])) })
        }
    }
}
