internal import Columns
internal import ConnectorKit
internal import Engine
internal import Expressions
internal import FluentSyntax
internal import JobPlan
internal import SQLBinder
internal import TableKit

extension UserFunction {
    /// Checks and compiles a user-defined function's lambda, reporting any errors at `range`.
    ///
    /// If `isImported` is true, a process checks the code of a Python function.
    init(compiling definition: FunctionDefinition, isImported: Bool = false, at range: Range<Int>?) throws(QueryError) {
        if let python = definition.python {
            try self.init(definition, python: python, isImported: isImported, at: range)
            return
        }
        guard definition.dialect == nil else {
            self.init(definition, code: nil)
            return
        }
        let source = SourceFile(name: definition.name, bytes: Array(definition.body.utf8))
        func refusal(_ problem: Diagnostic) -> QueryError {
            let message = "\(problem.message) (\(source.place(of: problem.range)))"
            return QueryError(problem.code, message, help: problem.help, at: range)
        }
        let checked = Frontend.check(source)
        if checked.program == nil, let problem = checked.diagnostics.first(where: { $0.severity == .error }) {
            throw refusal(problem)
        }
        let names = definition.parameters.map(\.name)
        guard let forms = checked.program?.forms, forms.count == 1, case .lambda(let lambda) = forms[0].kind,
            lambda.parameters.count == names.count
        else {
            let message = "the body of \(definition.name) must be one lambda with as many parameters as the function"
            throw QueryError(
                "invalid-function",
                message,
                help: "write (lambda (\(names.joined(separator: " "))) …)",
                at: range
            )
        }
        var compiler = ProgramCompiler()
        let index: FunctionIndex
        do { index = try compiler.add(Closure(lambda: lambda, captured: [], globals: [:])) } catch {
            throw refusal(error.diagnostic)
        }
        let program = compiler.finish()
        let code = ExternalFunction(definition.name, isVolatile: !program.isRepeatable, source: lambda.canonicalText) {
            LambdaKernel(definition, program, index, source: source).run
        }
        self.init(definition, code: code)
    }
}

extension SourceFile {
    /// Describes a source position within a function's body.
    fileprivate func place(of range: SourceRange) -> String {
        let location = self.location(of: range.start)
        return "line \(location.line), column \(location.column) of the function \(self.name)"
    }
}

/// A per-thread virtual machine that evaluates the lambda of a user-defined SQL function.
private final class LambdaKernel {
    private let definition: FunctionDefinition
    private let isStrict: Bool
    private let index: FunctionIndex
    private let source: SourceFile
    private let machine: RecordMachine
    private let rows: RowBuilder
    private var arguments: [Value] = []

    private static let start = SourceRange(start: 0, end: 0)

    init(_ definition: FunctionDefinition, _ program: CompiledProgram, _ index: FunctionIndex, source: SourceFile) {
        let exchanged = { (type: SQLType) in type.isNested ? .json : type }
        let parameters = definition.parameters.map { Field($0.name, exchanged($0.type)) }
        self.definition = FunctionDefinition(
            name: definition.name,
            parameters: parameters,
            type: exchanged(definition.type),
            body: ""
        )
        self.isStrict = definition.isStrict
        self.index = index
        self.source = source
        self.rows = RowBuilder([exchanged(definition.type)])
        var limits = MachineLimits()
        limits.sqlFunction = MachineLimits.SQLFunction(name: definition.name, body: definition.body)
        self.machine = RecordMachine(program, limits: limits, tables: []) { _ throws(EvaluationError) in
            throw EvaluationError(.host(message: "emit cannot be used in a SQL function"), at: Self.start)
        }
        self.machine.stop { Self.isCancelled() }
    }

    /// A kernel can outlive the statement that created it, so it asks the one that is running.
    private static func isCancelled() -> Bool { ConnectorCaller.current?.isCancelled() == true }

    func run(_ batch: ColumnBatch) throws(QueryError) -> Column {
        defer { withExtendedLifetime(batch) {} }
        self.rows.truncate(to: 0)
        let type = self.definition.type
        try self.checkExactness(of: batch)
        for row in 0..<batch.count {
            let result: Value
            if row % 64 == 63, Self.isCancelled() { throw .cancelled }
            do { result = try self.call(batch, row: row) } catch {
                guard !Self.isCancelled() else { throw .cancelled }
                let message = "\(error.code.message(evaluating: "one row")) (\(self.source.place(of: error.range)))"
                throw self.failure(error.code.name, message, batch, row: row)
            }
            guard (try? self.rows.append(result, as: type, parsesText: false)) == true else {
                let found = result.isFunction ? result.typeName : "\(result.typeName): \(result.excerpt)"
                let message = "the function \(self.definition.name) must return \(type), but it returned \(found)"
                throw self.failure("type-mismatch", message, batch, row: row)
            }
            self.rows.endRow()
        }
        return self.rows.take().columns[0]
    }

    /// Throws at the first decimal or timestamp that a float cannot hold.
    private func checkExactness(of batch: ColumnBatch) throws(QueryError) {
        for (column, parameter) in zip(batch.columns, self.definition.parameters) {
            guard let row = column.firstRowRoundedByFloat(parameter.type) else { continue }
            let message: String =
                "the function \(self.definition.name) would receive '\(parameter.name)' as a rounded float; declare it as "
                + "TEXT to keep all digits, or as DOUBLE to accept that"
            throw self.failure("inexact-value", message, batch, row: row)
        }
    }

    private func call(_ batch: ColumnBatch, row: Int) throws(EvaluationError) -> Value {
        if self.isStrict, batch.columns.contains(where: { $0.isNull(row) }) { return .nil }
        self.arguments.removeAll(keepingCapacity: true)
        _ = try self.machine.beginRecord { arena throws(EvaluationError) in
            for (column, parameter) in zip(batch.columns, self.definition.parameters) {
                do throws(EvaluationError.Code) {
                    self.arguments.append(try column.value(at: row, parameter.type, in: &arena))
                } catch {
                    throw EvaluationError(error, at: Self.start)
                }
            }
            return (.nil, .nil)
        }
        return try self.machine.call(self.index, self.arguments)
    }

    private func failure(_ code: String, _ message: String, _ batch: ColumnBatch, row: Int) -> QueryError {
        let shown = zip(batch.columns, self.definition.parameters).map {
            TextConversion.text(of: $0[row], $1.type).prefix(40)
        }
        var error = QueryError(
            code,
            message,
            help: "the call was \(self.definition.name)(\(shown.joined(separator: ", ")))"
        )
        error.row = row
        return error
    }
}

extension Column {
    /// The first number with more digits than every float keeps.
    private static let floatDigitsLimit: Int128 = 1_000_000_000_000_000

    /// Returns the first row whose decimal, or whose time in milliseconds, no float identifies.
    fileprivate func firstRowRoundedByFloat(_ type: SQLType) -> Int? {
        if type == .timestamp || type == .timestamptz {
            return (0..<self.count).first {
                self.int64s[$0].magnitude >= 1 << 52 && self.int64s[$0] % 1_000 != 0 && !self.isNull($0)
            }
        }
        guard type.isDecimal, type.scale > 0 else { return nil }
        return (0..<self.count).first { row in
            var digits: Int128 = self.storage == .int64 ? Int128(self.int64s[row]) : self.int128s[row]
            guard digits.magnitude >= Self.floatDigitsLimit, !self.isNull(row) else { return false }
            while digits % 10 == 0 { digits /= 10 }
            guard digits.magnitude >= Self.floatDigitsLimit else { return false }
            let text = Buffer(copying: Array(TextConversion.text(of: self[row], type).utf8))
            return withExtendedLifetime(text) { FloatDigits.firstInexactNumber(in: text.bytes) != nil }
        }
    }
}
