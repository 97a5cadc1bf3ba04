internal import Columns
internal import SQLBinder

/// A statement that is ready to be bound to parameters.
final class ParsedStatement {
    let text: [UInt8]
    let syntax: SessionStatement
    let engine: EngineStatement?

    /// The declared or inferred type of each parameter, which is nil if Weir does not know the OID.
    let parameters: [(oid: UInt32, type: PostgresType?)]

    /// The size that counts towards ``ProtocolLimits/retainedBytes``.
    let byteCount: Int

    init(name: String, _ text: [UInt8], _ syntax: SessionStatement, _ engine: EngineStatement?, declared: [UInt32]) {
        (self.text, self.syntax, self.engine) = (text, syntax, engine)
        let inferred = engine?.parameters ?? []
        self.parameters = (0..<max(declared.count, inferred.count)).map { index in
            let oid = index < declared.count ? declared[index] : 0
            guard oid == 0 || oid == PostgresType.unknown.oid else { return (oid, PostgresType(oid: oid)) }
            let type = index < inferred.count ? inferred[index] : .text
            return (type.oid, type)
        }
        let entryCount = self.parameters.count + (engine?.columns?.count ?? 0)
        self.byteCount = name.utf8.count + text.count + entryCount * MemoryLayout<ResultColumn>.stride
    }
}

/// One execution of a statement, which is also what `DECLARE` creates.
final class Portal {
    let statement: ParsedStatement
    let parameters: [ParameterValue]
    var formats: ValueFormats
    let byteCount: Int

    /// The number of savepoints that existed when the portal was created, or nil once its transaction has committed.
    var depth: Int?
    var isHeld = false

    /// Whether a `FETCH` in a simple query returns binary values.
    var isBinary = false
    var hasStarted = false

    /// The rows, which the portal of a `FETCH` shares with its cursor.
    var source: RowSource?
    var remainingRows = Int.max
    var command = "SELECT"

    init(_ statement: ParsedStatement, parameters: [ParameterValue], formats: ValueFormats, byteCount: Int) {
        (self.statement, self.parameters, self.formats, self.byteCount) = (statement, parameters, formats, byteCount)
    }
}

/// A result that can be read in pieces of any size.
final class RowSource {
    let columns: [ResultColumn]
    let isSubscription: Bool

    /// The number of rows that have been taken.
    private(set) var position = 0
    private(set) var result: (any EngineResult)?
    private var batch = ColumnBatch([], count: 0)
    private var offset = 0
    private var hasFailed = false

    init(_ result: any EngineResult, isSubscription: Bool) {
        (self.columns, self.isSubscription, self.result) = (result.columns, isSubscription, result)
    }

    init(_ columns: [ResultColumn], rows: [[String]]) {
        (self.columns, self.isSubscription) = (columns, false)
        let values = columns.indices.map { index in Column(.bytes, rows.map { .text($0[index]) }) }
        self.batch = ColumnBatch(values, count: rows.count)
    }

    /// Returns nil at the end, and an empty batch if no rows have arrived in time.
    func take(_ limit: Int, waitingMilliseconds: Int) throws(QueryError) -> ColumnBatch? {
        guard !self.hasFailed else {
            throw QueryError(state: .wrongState, "the cursor has failed", help: "close it, and declare it again")
        }
        if self.offset == self.batch.count {
            guard let batch = try self.result?.next(waitingMilliseconds: waitingMilliseconds) else {
                self.result = nil
                return nil
            }
            (self.batch, self.offset) = (batch, 0)
        }
        let count = min(limit, self.batch.count - self.offset)
        self.offset += count
        self.position += count
        return count == self.batch.count ? self.batch : self.batch[self.offset - count..<self.offset]
    }

    /// Ends the query after an error, because clients discard the rows of a failed `FETCH`.
    func fail() { (self.hasFailed, self.result) = (true, nil) }
}
