package import Columns
internal import CoreTypes

/// The catalogue of scalar functions.
package enum ScalarFunctions {
    /// The names of all functions, in alphabetical order and without operators.
    package static let names: [String] = Set(
        Array(Self.functions.keys) + Array(Self.aliases.keys) + Array(FunctionRewrite.all.keys)
    ).filter { $0.first?.isLowercase == true }.sorted()

    /// The overloads of each function, by canonical name.
    ///
    /// If two match equally well, the earlier one is chosen.
    static let functions: [String: [ScalarFunction]] = Dictionary(
        grouping: [
            FloatFunctions.all,
            NumberFunctions.all, TextFunctions.all, PatternFunctions.all, DateParts.all, DateFunctions.all,
            DateFormatFunctions.all, JSONFunctions.all, ChoiceFunctions.all, NestedFunctions.all, FlinkFunctions.all,
            ListFunctions.all, IdentifierFunctions.all, BucketFunctions.all, DateOrder.functions,
        ].joined(),
        by: \.name
    )

    static let aliases: [String: String] = [
        "^": "power", "**": "power", "pow": "power", "ceiling": "ceil", "truncate": "trunc", "log10": "log",
        "div": "//", "uuid": "gen_random_uuid",
        "rand": "random", "char_length": "length", "character_length": "length", "len": "length",
        "substr": "substring", "trim": "btrim", "instr": "strpos", "lcase": "lower", "ucase": "upper",
        "prefix": "starts_with", "suffix": "ends_with", "unicode": "ascii", "ifnull": "coalesce",
        "nvl": "coalesce", "iif": "if", "extract": "date_part", "datepart": "date_part", "datetrunc": "date_trunc",
        "datediff": "date_diff", "dayofmonth": "day", "dow": "dayofweek", "doy": "dayofyear", "weekofyear": "week",
        "date_sub": "timestampdiff", "datesub": "timestampdiff", "weekday": "dayofweek",
        "regexp_like": "regexp_matches", "json_extract": "->", "json_extract_string": "->>",
        "json_build_object": "json_object", "json_build_array": "json_array",
        "jsonb_build_object": "json_object", "jsonb_build_array": "json_array", "jsonb_typeof": "json_typeof",
        "jsonb_array_length": "json_array_length", "jsonb_extract_path": "json_extract_path",
        "jsonb_extract_path_text": "json_extract_path_text",
    ]

    /// Resolves the overload that best matches the arguments, and returns a call with any necessary casts.
    static func resolve(
        _ name: String,
        _ arguments: [Expression],
        at range: Range<Int>?
    ) throws(QueryError) -> Expression {
        guard let candidates = self.functions[name] else {
            let nearest = EditDistance.nearest(to: name, among: self.names, limit: name.count > 4 ? 2 : 1) {
                Array($0.utf8)
            }
            let help = nearest.map { "did you mean \($0)?" } ?? ""
            throw QueryError("unknown-function", "there is no function named \(name)", help: help, at: range)
        }
        var best: (function: ScalarFunction, types: [SQLType], cost: Int)?
        for function in candidates {
            guard let parameters = function.parameters(count: arguments.count) else { continue }
            let conversions = zip(arguments, parameters).compactMap { self.conversion(of: $0, to: $1) }
            let cost = conversions.reduce(0) { $0 + $1.cost }
            guard conversions.count == arguments.count, cost < best?.cost ?? .max else { continue }
            best = (function, conversions.map(\.type), cost)
        }
        guard let best else { throw self.mismatch(name, arguments, candidates.map(\.signature), at: range) }
        if let local = try TimeContext.current.call(best.function, arguments, at: range) { return local }
        var converted: [Expression] = []
        for (index, argument) in arguments.enumerated() {
            let cast = try Expression.makeCast(argument, to: best.types[index])
            converted.append(cast.foldedIfConstant)
        }
        var call = Expression(.call(name), converted, type: best.function.resultType(converted), at: range)
        try TimeContext.current.attachZones(to: &call, best.function)
        try self.checkOptions(call, best.function)
        return call
    }

    static func mismatch(
        _ name: String,
        _ arguments: [Expression],
        _ signatures: [String],
        at range: Range<Int>?
    ) -> QueryError {
        let types = arguments.prefix(20).map(\.type.description).joined(separator: ", ")
        let subject = name == "negate" ? "the operator -" : name.first?.isLetter == true ? name : "the operator \(name)"
        let help =
            "the accepted \(signatures.count == 1 ? "form is" : "forms are") \(signatures.joined(separator: ", "))"
        return QueryError(
            "wrong-arguments",
            "\(subject) does not accept the arguments (\(types))",
            help: help,
            at: range
        )
    }

    /// Returns the target type for an argument, and the conversion cost used to rank overloads.
    private static func conversion(
        of argument: Expression,
        to parameter: ScalarFunction.Parameter
    ) -> (type: SQLType, cost: Int)? {
        let source = argument.type
        guard !parameter.accepts(source) else { return (source, 0) }
        let target: SQLType =
            switch parameter {
            case .type(let type): type
            case .decimal: .decimal(wholeDigits: source.wholeDigits, scale: 0)
            case .timestamp: .timestamp
            case .any: source
            }
        guard !argument.isUntypedText else {
            return target.isDecimal ? nil : (target, target == .double || target == .timestamp ? 4 : 5)
        }
        let cost: Int? =
            switch (source, target) {
            case (.null, _), (.integer, .bigint), (.date, .timestamp), (.json, .text), (.text, .json): 1
            case (.integer, .decimal), (.bigint, .decimal): 3
            case (.date, .timestamptz), (.timestamp, .timestamptz): 2
            case (_, .double): source.isNumeric ? 2 : nil
            case (.decimal(_, 0), .bigint): 3
            case (_, .json), (_, .text): !source.isNested ? nil : target == .json ? 1 : 2
            default: nil
            }
        return cost.map { (target, $0) }
    }

    /// Reports an invalid constant option before the query runs, by calling the function with zeros for the other
    /// arguments.
    private static func checkOptions(_ call: Expression, _ function: ScalarFunction) throws(QueryError) {
        guard !function.options.isEmpty, function.hasConstantOptions(call.arguments) else { return }
        let columns = call.arguments.map { argument in
            let storage = argument.type.storage
            return argument.literalValue.map { Column(storage, [$0]) }
                ?? Column(storage, count: 1, values: Buffer(byteCount: storage.width, isZeroed: true))
        }
        do {
            _ = try FunctionCall(function, call).run(columns, count: 1)
        } catch {
            guard error.code == FunctionCall.invalidOptionCode else { return }
            throw QueryError(error.code, error.message, at: call.range)
        }
    }
}

extension Expression {
    /// Returns a call of a function or an operator, whose name is matched without regard to case.
    package static func makeCall(
        _ name: String,
        _ arguments: [Expression],
        at range: Range<Int>? = nil
    ) throws(QueryError) -> Expression {
        let written = name.lowercased()
        let name = ScalarFunctions.aliases[written] ?? written
        guard let rewrite = FunctionRewrite.all[name] else {
            return try ScalarFunctions.resolve(name, arguments, at: range)
        }
        guard rewrite.counts.contains(arguments.count) else {
            throw ScalarFunctions.mismatch(written, arguments, ["\(written)(\(rewrite.parameters))"], at: range)
        }
        var result = try rewrite.expand(arguments, range)
        result.range = range ?? result.range
        return result
    }
}
