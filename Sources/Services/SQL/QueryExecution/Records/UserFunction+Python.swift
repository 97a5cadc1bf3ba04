internal import Columns
internal import Engine
internal import Expressions
internal import FluentSyntax
internal import PythonProcess
internal import PythonProtocol
internal import SQLBinder
internal import SQLSyntax

extension UserFunction {
    /// Creates a function whose body is Python, and imports it if `isImported` is true.
    init(
        _ definition: FunctionDefinition,
        python: FunctionDefinition.Python,
        isImported: Bool,
        at range: Range<Int>?
    ) throws(QueryError) {
        let function: PythonFunction
        do throws(PythonFailure) {
            var options = try PythonFunction.Options(python.options)
            options.isStrict = definition.isStrict
            let isText: Bool = EmbeddedFiles.parts(of: definition.body) == nil && definition.body.contains(" ")
            let code: PythonCode =
                isText
                ? PythonCode(text: definition.body, defining: definition.name)
                : try PythonCode(definition.body, embedded: python.files)
            let parameters: [SQLType] = definition.parameters.map(\.type)
            function = try PythonFunction(code, parameters: parameters, type: definition.type, options)
            if isImported { try function.check() }
        } catch {
            guard error.kind != .cancelled else { throw .cancelled }
            let message: String = "cannot define the function \(definition.name): \(error.message)"
            throw QueryError("python", message, help: error.help, at: range)
        }
        let source: String = function.code.target + function.code.files
        let code = ExternalFunction(definition.name, isVolatile: !python.isImmutable, source: source) {
            { batch throws(QueryError) in try Self.call(function, definition, batch) }
        }
        self.init(definition, code: code)
    }

    private static func call(
        _ function: PythonFunction,
        _ definition: FunctionDefinition,
        _ batch: ColumnBatch
    ) throws(QueryError) -> Column {
        let subject: String = "the function \(definition.name)"
        let outcome = try RepeatedCalls.outcome(of: function, for: batch, as: function.type.storage) {
            rows throws(QueryError) in
            let results: CallResults = try FunctionProfile.sql.timing(python: definition.name) {
                () throws(QueryError) in
                try function.call(rows, as: subject)
            }
            return (results.values, results.errors)
        }
        guard let (row, message) = outcome.errors.first else { return outcome.values }
        let shown = zip(batch.columns, definition.parameters).map {
            TextConversion.text(of: $0[row], $1.type).prefix(40)
        }
        let help: String = "the call was \(definition.name)(\(shown.joined(separator: ", ")))"
        var error = QueryError("python-exception", "\(subject) \(message)", help: help)
        (error.row, error.isSkippableInBatch) = (row, true)
        throw error
    }
}
