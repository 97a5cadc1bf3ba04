internal import Columns
internal import Expressions
internal import QueryPlan
internal import SQLSyntax

extension Binder {
    /// The canonical name and the allowed argument counts of each function that is not a ``ListMacro``.
    private static let nestedFunctions: [String: (name: String, counts: ClosedRange<Int>)] = {
        let rows: [(String, ClosedRange<Int>)] = [
            ("list_value list_pack array_value", 0...Int.max), ("list_extract list_element array_extract", 2...2),
            ("list_contains list_has array_contains array_has", 2...2), ("list_slice array_slice", 3...4),
            ("list_position list_indexof array_position array_indexof", 2...2), ("string_split str_split", 2...2),
            ("list_concat list_cat array_concat array_cat", 1...Int.max),
            ("array_length cardinality array_size", 1...2),
            ("list_sort array_sort", 1...3), ("list_grade_up array_grade_up", 1...3),
            ("list_zip array_zip", 1...Int.max),
            ("list_aggregate list_aggr array_aggregate array_aggr", 2...3), ("flatten", 1...1),
            ("array_prepend", 2...2), ("element_at", 2...2), ("array_ndims", 1...1), ("list_histogram", 1...1),
            ("map_entries", 1...1), ("map_from_entries", 1...1), ("struct_pack", 1...Int.max),
            ("string_to_array", 2...2),
            ("named_struct", 2...Int.max), ("struct_insert struct_concat", 2...Int.max), ("_distinct", 1...2),
            ("_matching", 3...3), ("_pairs", 2...2),
        ]
        return rows.reduce(into: [:]) { all, row in
            let names = row.0.split(separator: " ").map(String.init)
            for name in names { all[name] = (names[0], row.1) }
        }
    }()

    static var nestedFunctionNames: [String] {
        let names: [[String]] = [
            Array(self.nestedFunctions.keys), Array(ListMacro.all.keys), Array(NestedSyntax.lambdaFunctions.keys),
        ]
        return names.joined()
            .filter { !$0.hasPrefix("_") }.sorted()
    }

    /// Binds a literal of a nested value or a call with a lambda, and returns nil for any other call.
    func nestedSyntax(_ call: CallSyntax, _ syntax: ExpressionSyntax, _ scope: Scope) throws(QueryError) -> Expression?
    {
        if let form = NestedSyntax(syntax) { return try self.nestedForm(form, syntax, scope) }
        guard let function = NestedSyntax.lambdaFunctions[call.name.key].flatMap(ListLambda.init),
            self.context.catalog.functions[call.name.key] == nil, call.window == nil, call.filter == nil
        else { return nil }
        return try self.lambdaCall(function, syntax, scope)
    }

    /// Binds a call of a function on nested types, and returns nil for other functions and for JSON arrays.
    func nestedCall(
        _ name: String,
        _ arguments: [Expression],
        _ syntax: ExpressionSyntax,
        _ scope: Scope
    ) throws(QueryError) -> Expression? {
        guard !name.hasPrefix("_") || self.nested.isInMacro else { return nil }
        if name == "concat" {
            let areLists = arguments.count > 1 && arguments.allSatisfy { self.typedValue($0).type.isList }
            return areLists ? try self.builtIn("list_concat", arguments, syntax, scope) : nil
        }
        if let type = arguments.first?.type, type.element != nil, ["len", "length", "contains"].contains(name) {
            let function = name != "contains" ? "array_length" : type.isMap ? "map_contains" : "list_contains"
            return try self.builtIn(function, arguments, syntax, scope)
        }
        if let result = try self.postgresListCall(name, arguments, syntax, scope) { return result }
        guard Self.nestedFunctions[name] != nil || ListMacro.all[name] != nil else { return nil }
        if let released = Self.listFunctions[name], ListMacro.named(name, argumentCount: arguments.count) == nil {
            guard !self.keepsJSON(released, arguments) else { return nil }
        }
        return try self.builtIn(name, arguments, syntax, scope)
    }

    /// Returns whether one of the functions that also accept JSON arrays is to work on JSON.
    private func keepsJSON(_ function: String, _ arguments: [Expression]) -> Bool {
        switch function {
        case "array_to_string": return true
        case "string_split", "string_to_array": break
        case "list_concat", "list_value":
            if arguments.contains(where: { $0.type == .json }) { return true }
            if (try? Expression.unify(arguments))?.first?.type == .json { return true }
        default:
            // A list of text is searched for a value of another type by converting its elements.
            if function == "list_contains" || function == "list_position", arguments.count == 2,
                arguments[0].type == .list(.text), SQLType.common(.text, arguments[1].type) == nil
            {
                return true
            }
            let isSupported = arguments.count < 4 && arguments.last?.type.isNested == false
            if isSupported, arguments[0].type == .json || arguments[0].type == .list(.json) { return true }
        }
        return !arguments.contains { $0.type.isNested } && !self.usesGeneration(2)
    }

    /// Binds a call of a built-in function on nested types.
    func builtIn(
        _ name: String,
        _ arguments: [Expression],
        _ syntax: ExpressionSyntax,
        _ scope: Scope
    ) throws(QueryError) -> Expression {
        if let macro = ListMacro.named(name, argumentCount: arguments.count) {
            return try self.expand(macro, arguments, as: name, syntax, scope)
        }
        let (values, range) = (arguments.map(self.typedValue), self.range(of: syntax))
        let types = arguments.prefix(20).map(\.type.description).joined(separator: ", ")
        let mismatch = QueryError("wrong-arguments", "\(name) does not accept the arguments (\(types))", at: range)
        guard let (function, counts) = Self.nestedFunctions[name], counts.contains(values.count) else { throw mismatch }
        if let result = try self.redirectedCall(function, values, syntax, scope) { return result }
        if let result = try self.constructorCall(function, values, syntax) { return result }
        guard !function.contains("struct"), function != "map_entries",
            let result = try self.kernelCall(function, values, at: range, scope)
        else { throw mismatch }
        let keepsElements = ["list_slice", "list_sort", "flatten", "_distinct"].contains(function)
        return keepsElements ? self.taken(result, from: values[0]) : result
    }

    /// Binds a function that stands for different functions, depending on its arguments.
    private func redirectedCall(
        _ name: String,
        _ values: [Expression],
        _ syntax: ExpressionSyntax,
        _ scope: Scope
    ) throws(QueryError) -> Expression? {
        let target: (name: String, arguments: [Expression])
        switch name {
        // PostgreSQL takes the element first, and Flink takes the list first.
        case "array_prepend":
            target = (values[0].type.depth > values[1].type.depth ? "array_push_front" : "list_prepend", values)
        case "element_at": target = (values[0].type.isMap ? "map_extract" : "list_extract", values)
        case "list_slice" where values[0].type == .text:
            target = ("_text_slice", Array((values + [.bigint(1)]).prefix(4)))
        case "list_extract" where values[0].type == .text: target = ("list_slice", values + [values[1]])
        case "list_extract" where values[0].type.isNested:
            return try self.typedPart(values[1], of: values[0], at: self.range(of: syntax))
        case "string_to_array": target = ("_split_fields", try self.splitArguments(name, values, syntax))
        case "list_aggregate":
            let function = "list_" + (values[1].stringValue?.lowercased() ?? "")
            guard ListMacro.all[function] != nil || function == "list_histogram" else {
                let help = "use a subquery over the elements, as in (SELECT mode(x) FROM unnest(prices) AS u(x))"
                throw .unsupportedSyntax("this function in list_aggregate", help, at: self.range(of: syntax))
            }
            target = (function, [values[0]] + values.dropFirst(2))
        default: return nil
        }
        return try self.builtIn(target.name, target.arguments, syntax, scope)
    }

    private func splitArguments(
        _ name: String,
        _ values: [Expression],
        _ syntax: ExpressionSyntax
    ) throws(QueryError) -> [Expression] {
        let (texts, range) = (try self.readingFields(values, syntax.operands, as: .text), self.range(of: syntax))
        _ = try self.containerCall(Name(name, at: range), texts, at: range)
        return try Expression.makeCall(name, texts, at: range).arguments
    }

    /// Binds a function whose first argument is not a list.
    private func constructorCall(
        _ name: String,
        _ values: [Expression],
        _ syntax: ExpressionSyntax
    ) throws(QueryError) -> Expression? {
        let range = self.range(of: syntax)
        switch name {
        case "list_value": return try self.list(of: values, at: range)
        case "string_split":
            // The call is not folded, because a list of text literals takes the type of its context.
            return Expression(.call(name), try self.splitArguments(name, values, syntax), type: .list(.text), at: range)
        case "named_struct": return try self.structure(pairs: values, at: range)
        case "struct_pack", "struct_insert":
            var pairs: [Expression] = []
            for (value, operand) in zip(values, syntax.operands) {
                if name == "struct_pack", case .column(let names) = operand.kind {
                    pairs += [.literal(.text(names[names.count - 1].text), .text), value]
                    continue
                }
                guard let members = value.type.members else { return nil }
                for (index, member) in members.enumerated() {
                    let part = value.kind == .call("struct_pack") ? value.arguments[index] : value.member(at: index)
                    pairs += [.literal(.text(member.name), .text), part]
                }
            }
            return try self.checked(self.structure(pairs: pairs, at: range), syntax)
        case "map_entries":
            let map = values[0].type == .null ? .literal(.null, .map(key: .null, value: .null)) : values[0]
            return map.type.isMap ? map.type.element.map { .nested(name, [map], .list($0)) } : nil
        case "array_length" where values[0].type.isMap && values.count == 1:
            return .nested("list_length", values, .bigint)
        default: return nil
        }
    }

    private func integers(_ values: ArraySlice<Expression>) throws(QueryError) -> [Expression] {
        try values.map { value throws(QueryError) in try .makeImplicitCast(value, to: .bigint) }
    }

    /// Converts operands to lists of one type.
    private func lists(
        _ values: [Expression],
        for name: String,
        at range: Range<Int>
    ) throws(QueryError) -> [Expression] {
        let element = values.first { $0.type.isList && $0.type != .list(.json) }?.type.element
        let lists = try values.map { value throws(QueryError) in try self.list(value, of: element, for: name) }
        var unified = lists
        let details = try self.unify(&unified, at: range)
        guard unified[0].type.isList else {
            let types = QueryError.list(lists.map(\.type.description))
            throw QueryError("type-mismatch", "cannot combine lists of the types \(types)", at: range)
        }
        return unified.map { $0.with(details) }
    }

    /// Binds a function whose first argument is a list, or returns nil if it does not accept the arguments.
    private func kernelCall(
        _ name: String,
        _ values: [Expression],
        at range: Range<Int>,
        _ scope: Scope
    ) throws(QueryError) -> Expression? {
        let label = name.hasPrefix("_") ? "the function" : name
        var list = try self.list(values[0], for: label)
        let element = list.type.children[0]
        switch name {
        case "list_extract": return try self.typedPart(values[1], of: list, at: range)
        case "list_slice":
            return .nested(name, [list] + (try self.integers((values + [Expression.bigint(1)])[1...3])), list.type)
        case "list_concat":
            let lists = try self.lists(values, for: label, at: range)
            return self.taken(.nested(name, lists, lists[0].type), from: lists[0])
        case "list_contains", "list_position":
            let pair = self.adaptingLiterals([self.taken(.column(0, element), from: list), values[1]])
            let value = try self.reusable(Expression.unify(pair, at: range)[1], scope)
            let wanted = try Expression.makeConditional([value.isNullTest.negated, value.asList]).folded()
            let arguments = [try self.converted(list, to: wanted.type, at: range), wanted]
            return .nested(name, arguments.map(\.equalityKey), name == "list_contains" ? .boolean : .bigint)
        case "array_length":
            guard case .int64(let dimension) = values.count == 1 ? Scalar.int64(1) : values[1].literalValue,
                dimension > 0
            else { return nil }
            for _ in 1..<dimension {
                list = try self.typedPart(.bigint(1), of: list, at: range)
                guard list.type.isList else { return .literal(.null, .bigint) }
            }
            return .nested("list_length", [list], .bigint)
        case "array_ndims":
            let count = sequence(first: list.type, next: \.element).prefix { $0.isList }.count
            let isEmpty = Expression.nested("list_length", [list], .bigint).equals(.bigint(0))
            return try .makeConditional([isEmpty.negated, .bigint(count)])
        case "flatten":
            return element.isList || element == .null
                ? .nested(name, [list], element.isList ? element : list.type) : nil
        case "list_sort", "list_grade_up":
            _ = try self.orderKey(list, at: range)
            let type = name == "list_sort" ? list.type : .list(.bigint)
            return Self.sortOptions(values.dropFirst()).map { .nested(name, [list] + $0, type) }
        case "list_zip", "_pairs":
            let lists = try values.map { value throws(QueryError) in try self.list(value, for: label) }
            return .nested(
                name == "_pairs" ? "list_pairs" : name,
                lists,
                .list(.row(lists.map { $0.type.children[0] }))
            )
        case "list_histogram": return .nested(name, [list], .map(key: element, value: .bigint))
        case "map_from_entries":
            guard let members = element.members, members.count == 2 else { return nil }
            return .nested(name, [list], .map(key: members[0].type, value: members[1].type))
        case "_distinct":
            return .nested("list_deduplicate", [list, (values.count > 1 ? values[1] : list).equalityKey], list.type)
        default:
            let lists = try self.lists(Array(values.prefix(2)), for: label, at: range)
            return .nested("list_matching", [lists[0]] + lists.map(\.equalityKey) + [values[2]], lists[0].type)
        }
    }

    /// Returns whether to sort in descending order and with NULL first, from DuckDB's words or Flink's booleans.
    private static func sortOptions(_ options: ArraySlice<Expression>) -> [Expression]? {
        if let first = options.first, let last = options.last, options.allSatisfy({ $0.type == .boolean }) {
            return [first.negated, last]
        }
        var flags = [Expression.never, .never]
        for (index, (option, words)) in zip(options, [["asc", "desc"], ["nulls last", "nulls first"]]).enumerated() {
            guard let word = option.stringValue?.lowercased(), words.contains(word) else { return nil }
            flags[index] = word == words[1] ? .always : .never
        }
        return flags
    }

    /// Binds `@>`, `<@`, `&&`, or `||` with a list, and returns nil for any other operation.
    func listOperator(
        _ symbol: String,
        _ left: Expression,
        _ right: Expression,
        _ syntax: ExpressionSyntax,
        _ scope: Scope
    ) throws(QueryError) -> Expression? {
        guard ["@>", "<@", "&&", "||"].contains(symbol) else { return nil }
        var operands = [self.typedValue(left), self.typedValue(right)]
        guard symbol == "||" else {
            guard operands.contains(where: { $0.type.isList }) || !operands.contains(where: { $0.type == .json }) else {
                throw .unsupportedSyntax("\(symbol) for JSON", "cast an array, as in j::TEXT[]", at: syntax.range)
            }
            let name = symbol == "&&" ? "list_has_any" : self.hasPostgresArrays ? "_postgres_has_all" : "list_has_all"
            return try self.builtIn(name, symbol == "<@" ? operands.reversed() : operands, syntax, scope)
        }
        let side = operands[0].type.isList && operands[0].type.depth >= operands[1].type.depth ? 0 : 1
        let (list, other) = (operands[side], operands[1 - side])
        guard list.type.isList else { return nil }
        let isListText = other.stringValue?.hasPrefix("{") == true
        if other.type == .text || other.type == .null {
            // Released queries concatenate text with the text of a list, but they cannot contain a list literal.
            let canAppend =
                isListText || other.type == .null || [SQLType.list(.text), .list(.null)].contains(list.type)
            if other.type == .text, canAppend, !isListText, self.dialect == .weir, !self.nested.isInMacro,
                self.nested.hasListLiteral || side == 0, !self.nested.hasListLiteral || other.literalValue != nil
            {
                self.refuseListAndText(at: self.range(of: syntax))
            }
            guard self.nested.hasListLiteral || self.dialect == .postgres, canAppend else { return nil }
        }
        let isElement = !other.type.isList || list.type.children[0].isList && other.type.depth < list.type.depth
        if isElement, !isListText, other.type != .null, other.type != .list(.null) {
            operands[1 - side] = self.taken(other.asList, from: other)
        }
        return try self.builtIn("list_concat", operands, syntax, scope)
    }

    private func refuseListAndText(at range: Range<Int>) {
        let message: String = "|| could add this text to the list, or concatenate it with the text of the list"
        let help = "write list_append or list_prepend to add an element, or cast the list to TEXT"
        self.doubt(QueryError("list-concatenation", message, help: help, at: range))
    }
}
