package import Columns
package import PythonProtocol
internal import Units
internal import WireFormat

/// A Python function, which both languages call with batches of rows.
///
/// Isolation: any thread.
package final class PythonFunction: Sendable {
    package struct Options: Sendable {
        package static let names: [String] = ["concurrency", "retries", "timeout", "vectorized"]

        /// The number of calls of an asynchronous function that one thread has in flight, unless it is set.
        fileprivate static let standardConcurrency: Int = 16

        fileprivate var isVectorized: Bool = false
        fileprivate var concurrency: Int?
        fileprivate var retries: Int = 0
        fileprivate var timeoutMilliseconds: Int64 = 60_000

        /// Whether the result is NULL, without a call, if any argument is.
        package var isStrict: Bool = false

        /// Whether the function exchanges the values of JSON, and not its text.
        package var hasRecords: Bool = false

        /// Reads the options, whose values are given as text.
        package init(_ given: [String: String]) throws(PythonFailure) {
            for (name, text) in given.sorted(by: { $0.key < $1.key }) {
                let expected: String
                switch (name, Int(text), DurationText.milliseconds(text)) {
                case ("vectorized", _, _) where text == "true" || text == "false":
                    self.isVectorized = text == "true"
                    continue
                case ("concurrency", let count?, _) where (1...ColumnBatch.rowLimit).contains(count):
                    self.concurrency = count
                    continue
                case ("retries", let count?, _) where (0...100).contains(count):
                    self.retries = count
                    continue
                case ("timeout", nil, let milliseconds?) where (1...86_400_000).contains(milliseconds):
                    self.timeoutMilliseconds = milliseconds
                    continue
                case ("vectorized", _, _): expected = "true or false"
                case ("concurrency", _, _): expected = "an integer from 1 to \(ColumnBatch.rowLimit)"
                case ("retries", _, _): expected = "an integer from 0 to 100"
                case ("timeout", _, _): expected = "a duration of at most one day, such as '5 s'"
                default:
                    let help: String = "the options are \(Self.names.joined(separator: ", "))"
                    throw PythonFailure(.invalid, "a Python function has no option '\(name)'", help: help)
                }
                throw PythonFailure(.invalid, "the option \(name) must be \(expected)")
            }
        }
    }

    /// The time beyond its timeout for which a process may be silent, which covers the pause before a retry.
    private static let graceMilliseconds: Int64 = 3_000

    package let code: PythonCode
    package let type: SQLType
    private let parameters: [SQLType]
    private let options: Options
    private let pool: PythonPool

    /// The text from which a process loads the function, and which identifies it there.
    private let definition: String

    /// Creates a function without starting a process, and throws if this node does not allow Python.
    package init(_ code: PythonCode, parameters: [SQLType], type: SQLType, _ options: Options) throws(PythonFailure) {
        _ = try PythonChild.allowedInterpreter()
        guard !options.isVectorized || !parameters.isEmpty else {
            throw PythonFailure(.invalid, "a vectorised function needs a parameter, which gives the number of rows")
        }
        (self.code, self.parameters, self.type, self.options) = (code, parameters, type, options)
        self.pool = .shared(for: code)
        self.definition =
            JSONValue([
                "target": .string(code.target), "parameters": .array(parameters.map(\.python)), "returns": type.python,
                "vectorized": .boolean(options.isVectorized), "records": .boolean(options.hasRecords),
                "concurrency": .count(options.concurrency ?? Options.standardConcurrency),
                "concurrent": .boolean(options.concurrency != nil), "retries": .count(options.retries),
                "timeout": .integer(options.timeoutMilliseconds),
            ]).text
    }

    /// Imports the function, without constructing a class.
    package func check() throws(PythonFailure) { _ = try SpareChild.examine(self.code, operation: "import") }

    /// Calls the function for each row.
    ///
    /// `subject` names it in errors.
    package func call(_ batch: ColumnBatch, as subject: String) throws(QueryError) -> CallResults {
        guard self.options.isStrict, let nulls = Column.nulls(inAnyOf: batch.columns) else {
            return try self.callForAll(batch, subject)
        }
        defer { extendLifetime(nulls) }
        let rows: [Int] = (0..<batch.count).filter { nulls.bytes[$0] == 0 }
        var results: CallResults = try self.callForAll(batch.gathered(Selection(rows)), subject)
        let places = Selection(repeatElement(Int(Selection.noRow), count: batch.count))
        for (index, row) in rows.enumerated() { places.rows[row] = UInt32(index) }
        results.values = results.values.gatheredOrNull(places)
        results.errors = results.errors.map { (rows[$0.row], $0.message) }
        return results
    }

    private func callForAll(_ batch: ColumnBatch, _ subject: String) throws(QueryError) -> CallResults {
        guard batch.count > 0 else { return CallResults(Column(self.type.storage, count: 0)) }
        var writer = ArrowWriter()
        for (column, type) in zip(batch.columns, self.parameters) { try writer.append(column, type) }
        defer { extendLifetime(writer) }
        let id: JSONValue = .string(self.definition)
        do throws(PythonFailure) {
            return try self.pool.withChild { child throws(PythonFailure) in
                if child.loaded.insert(self.definition).inserted {
                    let load = JSONValue(["op": .string("load"), "id": id, "function": .encoded(self.definition)])
                    _ = try child.request(load, timeoutMilliseconds: PythonChild.loadingMilliseconds)
                }
                let reply: PythonReply = try child.request(
                    JSONValue(["op": .string("call"), "id": id, "rows": .count(batch.count)]),
                    body: writer.output.bytes,
                    timeoutMilliseconds: self.options.timeoutMilliseconds + Self.graceMilliseconds
                )
                return try reply.results(self.type, count: batch.count)
            }
        } catch {
            throw error.queryError(in: subject)
        }
    }
}
