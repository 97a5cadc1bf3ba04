internal import Columns
internal import ConnectorKit
internal import Engine
internal import FluentSyntax
internal import JobPlan
internal import QueryPlan
internal import WorkerService

/// The compiled steps between two operators of a dataflow, and the columns that they produce.
struct RecordCode: Sendable {
    enum Policy {
        case fail
        case skip
        /// A failed record becomes a row with the dead letter in its last column and NULL in all others.
        case deadLetter
    }

    let program: CompiledProgram
    let outputs: [RecordOutput]
    let policy: Policy
    let limits: MachineLimits
    let tables: JobTables
    let source: SourceFile
    let range: SourceRange

    var fields: [Field] { self.outputs.flatMap(\.fields) + (self.policy == .deadLetter ? [Field("error", .text)] : []) }

    /// Returns whether a record that fails with the given error is skipped.
    func tolerates(_ code: EvaluationError.Code) -> Bool {
        self.policy != .fail && !code.isProgramFault && code != .cancelled
    }

    /// Throws if the batches so far have numbers that would be compared as strings.
    func checkOrder() throws(QueryError) {
        guard let output = self.outputs.first(where: { $0.texts?.areMisordered == true }) else { return }
        throw QueryError("mistake", TextWidths.problem(of: output.operation), in: output.value.range)
    }

    /// Creates a virtual machine that appends a row to `rows` for each record that the steps emit.
    func makeMachine(_ rows: RowBuilder, failure: OutputFailure) throws(QueryError) -> RecordMachine {
        let tables: [LookupTable]
        do { tables = try self.tables.read() } catch { throw QueryError("input", error.message) }
        let (outputs, limit, range) = (self.outputs, self.limits.memoryBytes, self.range)
        return RecordMachine(self.program, limits: self.limits, tables: tables) { value throws(EvaluationError) in
            do throws(EvaluationError) {
                for index in outputs.indices {
                    try outputs[index].append(outputs.count == 1 ? value : value.elements[index], to: rows)
                }
                rows.endRow()
                guard rows.isFull, rows.byteCount - failure.startBytes > limit else { return }
                throw EvaluationError(.memoryLimit(bytes: Int64(limit)), at: range)
            } catch {
                failure.error = error
                throw error
            }
        }
    }
}

/// An error raised while encoding the current record's outputs.
///
/// It is stored separately because the virtual machine would attribute it to the generated `emit` call, not to the
/// field or function that caused it.
final class OutputFailure {
    var error: EvaluationError?

    /// The size of the batch before the current record was added.
    var startBytes = 0
}

/// The rule for building a record from a row.
enum RecordInput: Sendable {
    case single(ValueDecoding)
    /// A map with one entry for each field.
    case fields([(name: String, decoding: ValueDecoding)])
    /// The result of calling a function on two encoded records.
    ///
    /// A nil result is dropped.
    case pair(Closure)
    /// The encoded record in the second column, with the value of the first column as a field.
    case assigned(String, SQLType)

    /// Creates a rule that builds a record with one field for each SQL column.
    init(_ fields: [Field]) { self = .fields(fields.map { ($0.name, .sql($0.type)) }) }

    /// Returns the record in a row, or the two records of a pair.
    func values(
        _ columns: [Column],
        row: Int,
        _ arena: inout Arena
    ) throws(EvaluationError.Code) -> (Value, Value) {
        switch self {
        case .single(let decoding): return (try decoding.value(in: columns, from: 0, row: row, &arena), .nil)
        case .pair:
            let left = try ValueDecoding.value.value(in: columns, from: 0, row: row, &arena)
            return (left, try ValueDecoding.value.value(in: columns, from: 1, row: row, &arena))
        case .assigned(let name, let type):
            let record = try ValueDecoding.value.value(in: columns, from: 1, row: row, &arena)
            guard record.has(.map) else {
                throw .typeMismatch(operation: ":as", expected: "a map", found: record.typeName)
            }
            let key = try arena.text(.keyword, name)
            let isKey = { (other: Value) in
                (other.has(.keyword) || other.has(.string)) && other.text.array.elementsEqual(name.utf8)
            }
            let place = (0..<record.count).first { isKey(record.pairs[2 * $0]) } ?? record.count
            guard let pairs = arena.makeElements(2 * max(record.count, place + 1)) else { throw arena.exhaustion }
            for index in 0..<2 * record.count { unsafe pairs.start[index] = record.pairs[index] }
            if place == record.count { unsafe pairs.start[2 * place] = key }
            unsafe pairs.start[2 * place + 1] = try columns[0].value(at: row, type, in: &arena)
            return (Value(.map, of: pairs), .nil)
        case .fields(let fields):
            guard let pairs = arena.makeElements(2 * fields.count) else { throw arena.exhaustion }
            var position = 0
            for (index, field) in fields.enumerated() {
                unsafe pairs.start[2 * index] = try arena.text(.keyword, field.name)
                let value = try field.decoding.value(in: columns, from: position, row: row, &arena)
                unsafe pairs.start[2 * index + 1] = value
                position += field.decoding.columnCount
            }
            return (Value(.map, of: pairs), .nil)
        }
    }
}

/// The operator that runs a dataflow's per-record steps over the rows of another operator.
final class RecordTransform: RowTransform {
    let label: String
    fileprivate let code: RecordCode
    fileprivate let input: RecordInput
    fileprivate let steps: FunctionIndex

    /// The compiled function that combines a pair of records.
    fileprivate let combiner: FunctionIndex?

    init(_ label: String, _ code: RecordCode, input: RecordInput, steps: FunctionIndex, combiner: FunctionIndex?) {
        self.label = label
        self.code = code
        self.input = input
        self.steps = steps
        self.combiner = combiner
    }

    var outputTypes: [SQLType] { self.code.fields.map(\.type) }
    var isRepeatable: Bool { self.code.program.isRepeatable }

    func makeKernel(isCancelled: @escaping @Sendable () -> Bool) throws(QueryError) -> any RowTransformKernel {
        try RecordKernel(self, isCancelled: isCancelled)
    }
}

/// One thread's instance of a ``RecordTransform``.
private final class RecordKernel: RowTransformKernel {
    private let transform: RecordTransform
    private let rows: RowBuilder
    private let failure = OutputFailure()
    private let machine: RecordMachine
    private let isCancelled: @Sendable () -> Bool
    private(set) var rejectedCount: Int64 = 0

    init(_ transform: RecordTransform, isCancelled: @escaping @Sendable () -> Bool) throws(QueryError) {
        self.transform = transform
        self.isCancelled = isCancelled
        self.rows = RowBuilder(transform.outputTypes)
        self.machine = try transform.code.makeMachine(self.rows, failure: self.failure)
        self.machine.stop(when: isCancelled)
    }

    func transform(_ batch: ColumnBatch, to output: (ColumnBatch) throws(QueryError) -> Void) throws(QueryError) {
        defer { withExtendedLifetime(batch) {} }
        for row in 0..<batch.count {
            let mark = self.rows.count
            self.failure.startBytes = self.rows.byteCount
            do { try self.run(batch.columns, row: row) } catch {
                self.rows.truncate(to: mark)
                try self.reject(self.failure.error.take() ?? error, batch.columns, row: row)
            }
            guard self.rows.isFull else { continue }
            guard !self.isCancelled() else { throw .cancelled }
            try self.transform.code.checkOrder()
            try output(self.rows.take())
        }
        try self.transform.code.checkOrder()
        if self.rows.count > 0 { try output(self.rows.take()) }
    }

    private func begin(_ columns: [Column], row: Int) throws(EvaluationError) -> (Value, Value) {
        try self.machine.beginRecord { arena throws(EvaluationError) in
            do throws(EvaluationError.Code) { return try self.transform.input.values(columns, row: row, &arena) } catch
            {
                throw EvaluationError(error, at: self.transform.code.range)
            }
        }
    }

    private func run(_ columns: [Column], row: Int) throws(EvaluationError) {
        var (record, right) = try self.begin(columns, row: row)
        if let combiner = self.transform.combiner {
            record = try self.machine.call(combiner, record, right)
            if record.has(.nil) { return }
        }
        _ = try self.machine.call(self.transform.steps, record)
    }

    private func reject(_ error: EvaluationError, _ columns: [Column], row: Int) throws(QueryError) {
        guard error.code != .cancelled else { throw .cancelled }
        let code = self.transform.code
        let isTolerated = code.tolerates(error.code)
        if isTolerated { self.rejectedCount += 1 }
        guard !isTolerated || code.policy == .deadLetter else { return }
        // The failed call may have moved or freed the record.
        let (left, right) = (try? self.begin(columns, row: row)) ?? (.nil, .nil)
        let records = self.transform.combiner == nil ? [left] : [left, right]
        guard isTolerated else {
            let shown = records.map(\.excerpt).joined(separator: " and ")
            let help =
                "the error occurred while evaluating the \(records.count == 1 ? "record" : "records") \(shown)"
                + (error.code.isProgramFault ? "" : "\nhelp: set :on-error 'skip to skip such records")
            throw QueryError(error.code.name, error.code.message, help: help, at: error.range.start..<error.range.end)
        }
        var line = ByteBuffer()
        line.append("{")
        for (name, record) in zip(records.count == 1 ? ["value"] : ["left", "right"], records) {
            line.append(utf8: "\"\(name)\":")
            let start = line.count
            var json = ValueJSON()
            if (try? json.append(record, to: &line)) == nil {
                line.truncate(to: start)
                line.append("null")
            }
            line.append(",")
        }
        for (name, text) in [
            ("\"error\":", error.code.message), (",\"at\":", code.source.position(of: error.range.start)),
        ] {
            line.append(utf8: name)
            let buffer = Buffer(copying: Array(text.utf8))
            withExtendedLifetime(buffer) { ValueJSON.appendString(Engine.Bytes(buffer.bytes), to: &line) }
        }
        line.append("}\n")
        self.rows.appendRow(last: line.bytes)
        line.removeAll()
    }
}
