internal import Columns
internal import Expressions
internal import SQLSyntax

extension Binder {
    /// The canonical name of each list function that also accepts JSON arrays, and its synonyms.
    static let listFunctions: [String: String] = Dictionary(
        uniqueKeysWithValues: [
            "list_value", "list_extract list_element array_extract", "list_contains list_has array_contains array_has",
            "list_position list_indexof array_position", "list_slice array_slice", "string_split str_split",
            "list_concat list_cat array_concat array_cat", "array_to_string array_join", "array_length cardinality",
            "string_to_array", "regexp_extract_all", "regexp_split_to_array",
        ].flatMap { (line: String) -> [(String, String)] in
            let names = line.split(separator: " ").map(String.init)
            return names.map { ($0, names[0]) }
        }
    )

    /// Returns a value with the shape of a list whose elements are the given expression converted to JSON.
    func shaped(_ list: Expression, asListOf element: Expression?) -> Expression {
        var type = element.flatMap(self.nestedType) ?? .unknown
        if let leaf = element?.type,
            leaf.isNumeric || [.boolean, .text, .date, .timestamp, .timestamptz].contains(leaf)
        {
            type = NestedType(.leaf(leaf), isInferred: false)
        }
        return self.shaped(list, as: NestedType(.list(type), isInferred: false))
    }

    /// Converts the result of a function that builds a JSON array of a known type to a list.
    func typedResult(_ result: Expression) -> Expression {
        guard let shape = self.nestedType(of: result), case .list(let element) = shape.shape, !element.isInferred,
            self.usesGeneration(2)
        else { return result }
        return self.typedValue(result)
    }

    /// Binds a call of a list function, and returns nil for any other function.
    func listCall(
        _ name: Name,
        _ arguments: [Expression],
        _ syntax: ExpressionSyntax,
        _ scope: Scope
    ) throws(QueryError) -> Expression? {
        if let result = try self.nestedCall(name.key, arguments, syntax, scope) { return result }
        let range = self.range(of: syntax)
        guard let function = Self.listFunctions[name.key] else {
            guard name.key.hasPrefix("list_") || name.key.hasPrefix("array_") else { return nil }
            let nearest = Spelling.nearest(to: name.text, among: Self.nestedFunctionNames).map {
                "did you mean '\($0)'?"
            }
            let help = nearest ?? "use a subquery over the elements, as in (SELECT sum(x) FROM unnest(prices) AS u(x))"
            throw QueryError("unknown-function", "there is no function named \(name.text)", help: help, at: name.range)
        }
        let arguments = try arguments.map(self.jsonValue)
        if function == "list_value" {
            let values = arguments.isEmpty ? [] : try Expression.unify(arguments, at: range)
            let list = try Expression.makeCall("json_array", values, at: range)
            return self.shaped(list, asListOf: values.first?.type == .json ? nil : values.first)
        }
        if function.hasPrefix("string_") || function.hasPrefix("regexp_") {
            let texts = try self.readingFields(arguments, syntax.operands, as: .text)
            _ = try self.containerCall(name, texts, at: range)
            let call = try Expression.makeCall(function, texts, at: range)
            let list = self.shaped(call, asListOf: call.arguments[0])
            // The conversion to a list evaluates a constant call, so the pattern must be adapted first.
            return self.dialect == .postgres ? try self.withUnicodeClasses(list) : list
        }
        let lists = function == "list_concat" ? arguments : Array(arguments.prefix(1))
        guard !lists.isEmpty, lists.allSatisfy({ $0.type == .null || self.elementType(of: $0) != nil }) else {
            throw Self.mismatch(name, "a list as its first argument", at: range)
        }
        switch function {
        case "list_extract":
            guard arguments.count == 2, arguments[1].type.isInteger, arguments[0].type == .json else {
                throw Self.mismatch(name, "a list and an integer", at: range)
            }
            return try self.part(arguments[1], of: arguments[0], at: range, scope)
        case "list_contains", "list_position": return try self.search(function, name, arguments, at: range)
        case "array_length":
            // A dimension argument is accepted because PostgreSQL requires one.
            guard arguments.count == 1 || arguments.count == 2 && arguments[1].literalValue == .int64(1) else {
                throw Self.mismatch(name, "a list, and optionally the dimension 1", at: range)
            }
            return try .makeCall("json_array_length", lists, at: range)
        default:
            let result = try Expression.makeCall(function, arguments, at: range)
            guard result.type == .json else { return result }
            return self.commonShape(of: lists).map { self.shaped(result, as: $0) } ?? self.shaped(result, asListOf: nil)
        }
    }

    /// Returns the type of a list's elements, or nil if the value cannot be a list.
    private func elementType(of list: Expression) -> NestedType? {
        switch self.nestedType(of: list)?.shape {
        case .list(let element): element
        case nil where list.type == .json: .unknown
        default: nil
        }
    }

    private func search(
        _ function: String,
        _ name: Name,
        _ arguments: [Expression],
        at range: Range<Int>
    ) throws(QueryError) -> Expression {
        let element = self.elementType(of: arguments[0]) ?? .unknown
        guard arguments.count == 2, !element.isContainer, ![.json, .interval].contains(arguments[1].type) else {
            throw Self.mismatch(name, "a list of scalars and a value that is neither JSON nor an interval", at: range)
        }
        var value = arguments[1]
        if element.type != .json { value = try Expression.unify([.literal(.null, element.type), value], at: range)[1] }
        guard value.type != .null else { return .literal(.null, function == "list_contains" ? .boolean : .bigint) }
        if element.isInferred {
            value = try self.converted(value, to: Self.fieldType(comparedWith: value.type), at: range)
        }
        return try .makeCall(function, [arguments[0], value], at: range)
    }

    private static func mismatch(_ name: Name, _ parameters: String, at range: Range<Int>) -> QueryError {
        QueryError("type-mismatch", "\(name.text) takes \(parameters)", help: "write a list as [1, 2]", at: range)
    }
}
