import Columns
import Expressions
import SQLSyntax
import Testing

/// Runs tables of expressions, each line of which has the form `expression => result`.
///
/// A result is the value as text, `NULL`, or `!` and the code of an error. Each expression is folded, and is also
/// evaluated with its literals moved to columns, in the middle row between two rows of NULLs.
enum ExpressionCases {
    static func check(_ table: String, sourceLocation: SourceLocation = #_sourceLocation) {
        for line in table.split(separator: "\n") {
            let parts = line.split(separator: " =>", maxSplits: 1, omittingEmptySubsequences: false)
            let (text, expected) = (String(parts[0]), String(parts[1].dropFirst()))
            for usesColumns in [false, true] {
                let actual = self.result(text, usesColumns: usesColumns)
                guard actual != expected else { continue }
                Issue.record("\(text) gave '\(actual)', not '\(expected)'", sourceLocation: sourceLocation)
                break
            }
        }
    }

    private static func result(_ text: String, usesColumns: Bool) -> String {
        do {
            var columns: [Column] = []
            let bound = try self.bind(text)
            let expression = usesColumns ? self.movingLiterals(bound, to: &columns) : bound.folded()
            let result = try Evaluator([expression]).evaluate(ColumnBatch(columns, count: 3))[0]
            return TextConversion.text(of: result[1], expression.type)
        } catch {
            return usesColumns && (error.row ?? 1) != 1 ? "an error in a row of NULLs" : "!\(error.code)"
        }
    }

    private static func movingLiterals(_ expression: Expression, to columns: inout [Column]) -> Expression {
        if let value = expression.literalValue {
            columns.append(Column(expression.type.storage, [.null, value, .null]))
            return .column(columns.count - 1, expression.type)
        }
        var result = expression
        for index in result.arguments.indices.prefix(expression.kind == .inList ? 1 : .max) {
            result.arguments[index] = self.movingLiterals(result.arguments[index], to: &columns)
        }
        return result
    }

    /// Binds an expression, in which the columns `a`, `b` and so on have the given types.
    static func bind(_ text: String, _ types: [SQLType] = []) throws(QueryError) -> Expression {
        guard case .query(let query) = try SQLParser.statements(Array("VALUES (\(text))".utf8))[0].kind,
            case .values(let rows) = query.body
        else { throw QueryError("syntax", "expected one expression") }
        return try self.bind(rows[0][0], types)
    }

    private static func bind(_ syntax: ExpressionSyntax, _ types: [SQLType]) throws(QueryError) -> Expression {
        var operands: [Expression] = []
        for operand in syntax.operands { operands.append(try self.bind(operand, types)) }
        let range = syntax.range
        switch syntax.kind {
        case .null: return .literal(.null, .null)
        case .boolean(let value): return .literal(.boolean(value), .boolean)
        case .string(let text): return .literal(.text(text), .text)
        case .number(let digits): return try .makeCast(.literal(.text(digits), .text), to: self.type(ofNumber: digits))
        case .column(let names):
            let position = Int(names[0].text.utf8.first ?? 97) - 97
            return .column(position, types[position])
        case .and, .or, .not:
            for index in operands.indices { operands[index] = try .makeImplicitCast(operands[index], to: .boolean) }
            if case .not = syntax.kind { return operands[0].negated }
            return if case .and = syntax.kind { .all(operands) } else { .any(operands) }
        case .chain(let symbols):
            var result = operands[0]
            for (symbol, operand) in zip(symbols, operands.dropFirst()) {
                if let operation = Expression.Arithmetic(rawValue: symbol) {
                    result = try .makeArithmetic(operation, result, operand, at: range)
                } else {
                    result = try .makeCall(symbol, [result, operand], at: range)
                }
            }
            return result
        case .compare(let symbol):
            return try .makeComparison(.init(rawValue: symbol) ?? .equal, operands[0], operands[1], at: range)
        case .isSame: return try .makeIsSame(operands[0], operands[1], at: range)
        case .isNull: return operands[0].isNullTest
        case .inList: return try .makeInList(operands[0], Array(operands.dropFirst()), at: range)
        case .conditional: return try .makeConditional(operands, at: range)
        case .cast(let type, let isLenient):
            return try .makeCast(operands[0], to: type, isLenient: isLenient, at: range)
        case .call(let call): return try .makeCall(call.name.text, operands, at: range)
        default: throw QueryError("syntax", "the tests do not bind \(syntax.text)")
        }
    }

    private static func type(ofNumber digits: String) -> SQLType {
        guard Int64(digits) == nil else { return Int32(digits) == nil ? .bigint : .integer }
        guard !digits.contains("e") else { return .double }
        return .decimal(precision: digits.count { $0.isNumber }, scale: digits.drop { $0 != "." }.dropFirst().count)
    }
}
