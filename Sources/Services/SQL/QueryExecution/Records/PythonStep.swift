internal import Columns
internal import Engine
internal import FluentSyntax
internal import JobPlan
internal import PythonProcess
internal import PythonProtocol
internal import QueryPlan
internal import SQLSyntax
internal import SQLBinder

/// The step `(python …)` of a dataflow.
///
/// Its input has a JSON column for each argument, and then the record. Its output has the result in place of the
/// arguments, followed by the same other columns.
final class PythonStep: Sendable {
    /// The columns that the steps before it must compute.
    let inputs: [RecordOutput]
    let result: Field
    let form: RecordInput
    let range: SourceRange
    let subject: String
    private let function: PythonFunction
    private let profile: FunctionProfile

    init(_ call: DataflowDefinition.PythonCall, profile: FunctionProfile, at range: SourceRange) throws(QueryError) {
        let type: SQLType
        do throws(QueryError) { type = try SQLParser.type(named: call.returns ?? "JSON", allowsNested: true) } catch {
            throw QueryError(error.code, error.message, help: error.help, in: range)
        }
        let arguments: [RecordValue] = call.arguments?.values ?? [.whole(at: range)]
        do throws(PythonFailure) {
            var options = try PythonFunction.Options(call.options)
            options.hasRecords = true
            let code = try PythonCode(call.target, embedded: call.files)
            self.function = try PythonFunction(code, parameters: arguments.map { _ in .json }, type: type, options)
        } catch {
            throw QueryError("python", "cannot use \(call.target): \(error.message)", help: error.help, in: range)
        }
        self.inputs =
            arguments.map { RecordOutput($0, .python, for: "python") }
            + [RecordOutput(.whole(at: range), .value, for: "python")]
        self.result = Field(call.field ?? "result", type)
        self.form = call.field.map { .assigned($0, type) } ?? .single(.sql(type))
        (self.subject, self.profile, self.range) = ("the function \(call.target)", profile, range)
    }

    /// Returns the rows for which the function has returned, and the record and the message of each other row.
    func apply(
        to batch: ColumnBatch
    ) throws(QueryError) -> (rows: ColumnBatch, failed: [(record: [UInt8], reason: String)]) {
        let count: Int = self.inputs.count - 1
        let results: CallResults
        do {
            results = try self.profile.timing(python: self.function.code.target) { () throws(QueryError) in
                try self.function.call(batch.selecting(columns: Array(0..<count)), as: self.subject)
            }
        } catch {
            var error = error
            error.range = self.range.start..<self.range.end
            throw error
        }
        let rows = ColumnBatch([results.values] + batch.columns.dropFirst(count), count: batch.count)
        guard !results.errors.isEmpty else { return (rows, []) }
        let failed = Set<Int>(results.errors.map(\.row))
        return (
            rows.gathered(Selection((0..<batch.count).filter { !failed.contains($0) })),
            results.errors.map { (Self.json(batch.columns[count], row: $0.row), "\(self.subject) \($0.message)") }
        )
    }

    /// Returns the error that ends a job whose policy is to fail.
    func error(record: [UInt8], reason: String) -> QueryError {
        let shown: String = String(decoding: record.prefix(200), as: UTF8.self) + (record.count > 200 ? "…" : "")
        let help: String = "the record was \(shown)\nhelp: set :on-error 'skip to skip such records"
        return QueryError("python-exception", reason, help: help, in: self.range)
    }

    private static func json(_ records: Column, row: Int) -> [UInt8] {
        var arena = Arena(limitBytes: TextView.lengthLimit)
        var buffer = ByteBuffer()
        var json = ValueJSON()
        guard let record = try? ValueDecoding.value.value(in: [records], from: 0, row: row, &arena),
            (try? json.append(record, to: &buffer)) != nil
        else { return Array("null".utf8) }
        return buffer.bytes.array
    }
}

/// The operator that runs a ``PythonStep`` in a batch job.
final class PythonTransform: RowTransform {
    private let step: PythonStep
    private let policy: RecordCode.Policy
    private let position: String

    init(_ step: PythonStep, policy: RecordCode.Policy, in source: SourceFile) {
        (self.step, self.policy, self.position) = (step, policy, source.position(of: step.range.start))
    }

    var fields: [Field] {
        [self.step.result, Field("record", .bytea)] + (self.policy == .deadLetter ? [Field("error", .text)] : [])
    }

    var label: String { "call \(self.step.subject)" }
    var outputTypes: [SQLType] { self.fields.map(\.type) }
    var isRepeatable: Bool { false }

    func makeKernel(isCancelled: @escaping @Sendable () -> Bool) -> any RowTransformKernel { Kernel(self, isCancelled) }

    private func deadLetter(_ record: [UInt8], reason: String) -> Scalar {
        let rest: [UInt8] =
            TextConversion.json(name: reason) + #","at":"#.utf8 + TextConversion.json(name: self.position)
        return .bytes(Array(#"{"value":"#.utf8) + record + Array(#","error":"#.utf8) + rest + Array("}\n".utf8))
    }

    private final class Kernel: RowTransformKernel {
        private let owner: PythonTransform
        private let isCancelled: @Sendable () -> Bool
        private(set) var rejectedCount: Int64 = 0

        init(_ owner: PythonTransform, _ isCancelled: @escaping @Sendable () -> Bool) {
            (self.owner, self.isCancelled) = (owner, isCancelled)
        }

        func transform(_ batch: ColumnBatch, to output: (ColumnBatch) throws(QueryError) -> Void) throws(QueryError) {
            let (step, policy) = (self.owner.step, self.owner.policy)
            var (rows, failed) = try Interruption.observe(self.isCancelled) { () throws(QueryError) in
                try step.apply(to: batch)
            }
            if policy == .fail, let first = failed.first {
                throw step.error(record: first.record, reason: first.reason)
            }
            self.rejectedCount += Int64(failed.count)
            if policy == .deadLetter { rows.columns.append(Column(.bytes, repeating: .null, count: rows.count)) }
            if rows.count > 0 { try output(rows) }
            guard policy == .deadLetter, !failed.isEmpty else { return }
            let nulls: [Column] = rows.columns.dropLast().map {
                Column($0.storage, repeating: .null, count: failed.count)
            }
            let letters = Column(.bytes, failed.map { self.owner.deadLetter($0.record, reason: $0.reason) })
            try output(ColumnBatch(nulls + [letters], count: failed.count))
        }
    }
}
