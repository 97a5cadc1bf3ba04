internal import Columns

/// A function that is implemented by rewriting its calls to other expressions.
struct FunctionRewrite: Sendable {
    typealias Expansion = @Sendable ([Expression], Range<Int>?) throws(QueryError) -> Expression

    let name: String

    /// The parameter list as it is shown in error messages.
    let parameters: String
    let counts: ClosedRange<Int>
    let expand: Expansion

    init(_ name: String, _ parameters: String, _ counts: ClosedRange<Int>, _ expand: @escaping Expansion) {
        self.name = name
        self.parameters = parameters
        self.counts = counts
        self.expand = expand
    }

    static let all: [String: FunctionRewrite] = Dictionary(
        uniqueKeysWithValues: [
            PostgresFunctions.rewrites, JSONBFunctions.rewrites,
            Self.general, Self.texts, DateParts.rewrites, JSONFunctions.rewrites, FlinkFunctions.rewrites,
        ].joined().map {
            ($0.name, $0)
        }
    )

    private static let general: [FunctionRewrite] = [
        FunctionRewrite("coalesce", "value, …", 1...Int.max) { arguments, range throws(QueryError) in
            let values = try Expression.unify(arguments, at: range)
            return values.count == 1 ? values[0] : Expression(.coalesce, values, type: values[0].type)
        },
        FunctionRewrite("nullif", "value, value", 2...2) { arguments, range throws(QueryError) in
            var pair = try Expression.comparable(arguments[0], arguments[1], at: range)
            if pair[0].type != arguments[0].type { pair = try Expression.unify(arguments, at: range) }
            return try ScalarFunctions.resolve("nullif", pair, at: range)
        },
        FunctionRewrite("if", "condition, value, value", 3...3) { arguments, range throws(QueryError) in
            try Expression.makeConditional(arguments, at: range)
        },
        FunctionRewrite("typeof", "value", 1...1) { arguments, _ in
            .literal(.text(arguments[0].type.description), .text)
        },
        FunctionRewrite("mod", "number, number", 2...2) { arguments, range throws(QueryError) in
            try Expression.makeArithmetic(.remainder, arguments[0], arguments[1], at: range)
        },
        FunctionRewrite("//", "integer, integer", 2...2) { arguments, range throws(QueryError) in
            let quotient = try Expression.makeArithmetic(.divide, arguments[0], arguments[1], at: range)
            return quotient.type.isInteger ? quotient : try ScalarFunctions.resolve("trunc", [quotient], at: range)
        },
        Self.extreme("greatest"),
        Self.extreme("least"),
    ]

    private static func extreme(_ name: String) -> FunctionRewrite {
        FunctionRewrite(name, "value, …", 1...Int.max) { arguments, range throws(QueryError) in
            let values = try Expression.unify(arguments, at: range)
            return Expression(.call(name), values, type: values[0].type)
        }
    }

    private static let texts: [FunctionRewrite] = [
        FunctionRewrite("||", "text, value", 2...Int.max) { arguments, range throws(QueryError) in
            let isBinary = arguments.contains { $0.type == .bytea }
            guard isBinary || arguments.contains(where: { $0.type == .text || $0.type == .null }) else {
                throw ScalarFunctions.mismatch("||", arguments, ["TEXT || value", "value || TEXT"], at: range)
            }
            let parts = arguments.flatMap { $0.kind == .call("||") ? $0.arguments : [$0] }
            return try ScalarFunctions.resolve("||", isBinary ? arguments : Self.asTexts(parts), at: range)
        },
        FunctionRewrite("concat", "value, …", 1...Int.max) { arguments, range throws(QueryError) in
            try ScalarFunctions.resolve("concat", Self.asTexts(arguments), at: range)
        },
        FunctionRewrite("concat_ws", "separator, value, …", 2...Int.max) { arguments, range throws(QueryError) in
            try ScalarFunctions.resolve("concat_ws", Self.asTexts(arguments), at: range)
        },
        FunctionRewrite("position", "part IN text", 2...2) { arguments, range throws(QueryError) in
            try ScalarFunctions.resolve("strpos", [arguments[1], arguments[0]], at: range)
        },
        FunctionRewrite("ilike", "text, pattern[, escape]", 2...3) { arguments, range throws(QueryError) in
            var lowered = try ScalarFunctions.resolve("like", arguments, at: range).arguments
            for index in lowered.indices {
                lowered[index] = try ScalarFunctions.resolve("lower", [lowered[index]], at: range)
            }
            return try ScalarFunctions.resolve("like", lowered, at: range)
        },
        FunctionRewrite("!~", "text, pattern", 2...2) { arguments, range throws(QueryError) in
            try Expression.makeCall("~", arguments, at: range).negated
        },
        FunctionRewrite("!~*", "text, pattern", 2...2) { arguments, range throws(QueryError) in
            try Expression.makeCall("~*", arguments, at: range).negated
        },
        FunctionRewrite("~*", "text, pattern", 2...2) { arguments, range throws(QueryError) in
            try ScalarFunctions.resolve("regexp_matches", arguments + [.literal(.text("i"), .text)], at: range)
        },
    ]

    static func asTexts(_ values: [Expression]) throws(QueryError) -> [Expression] {
        try values.map { value throws(QueryError) in try Expression.makeCast(value, to: .text) }
    }
}
