package import Columns
internal import FluentSyntax
package import SQLBinder
internal import SQLSyntax

/// A parsed statement with the types of its parameters and columns.
///
/// It is bound again for each execution, so it sees the current definitions and rows.
///
/// Isolation: the thread of its session.
package final class PreparedStatement {
    let text: QueryText

    /// The syntax tree, or nil if the text has no statement or was recognised as a cached lookup.
    let syntax: Statement?

    /// The command tag without a row count, which is empty if the text has no statement.
    package let command: String
    package internal(set) var parameters: [Field] = []

    /// The types under which the parameters are described to a PostgreSQL client.
    package internal(set) var parameterPostgresTypes: [PostgresType] = []

    /// The columns of the result, or nil if the statement returns no rows.
    package internal(set) var fields: [Field]?

    /// The positions of the numbers that are printed without trailing zeros.
    package internal(set) var trimmedColumns: [Int] = []

    /// The PostgreSQL types of those columns for which the field does not determine it, by position.
    package internal(set) var postgresTypes: [Int: PostgresType] = [:]
    package internal(set) var changesCatalog = false
    package internal(set) var isSubscription = false

    /// Whether the statement is expected to run a job, and therefore waits for admission before it is bound.
    var needsAdmission = false

    /// Whether the query only inspects or controls the server, which must remain possible while it is busy.
    package internal(set) var isAdministrative = false

    /// Whether the query reads no table but `pg_stat_activity`.
    package internal(set) var controlsClients: Bool = false

    /// The plan of a key lookup, with the values that this text has for its literals.
    var lookup: (plan: KeyLookup, literals: [ParameterValue])?

    /// The types that the caller has declared.
    let declaredTypes: [SQLType?]
    var modifiers: [Int: TypeModifier] = [:]

    package var parameterTypes: [SQLType] { self.parameters.map(\.type) }

    init(_ text: QueryText, syntax: Statement?, command: String, declaredTypes: [SQLType?]) {
        (self.text, self.syntax, self.command, self.declaredTypes) = (text, syntax, command, declaredTypes)
    }
}

extension PreparedStatement {
    /// Returns the start of a statement's text without its secrets, for showing it to other users.
    package static func excerpt(of bytes: [UInt8]) -> String {
        // A truncated text could hide that a string is a secret, and a large one takes too long to scan.
        guard bytes.count <= 64 << 10 else { return "(a statement of \(bytes.count) bytes)" }
        let text = WebCredentials.masking(String(decoding: SQLSecrets(in: bytes).masked, as: UTF8.self))
        return String(text.drop(while: \.isWhitespace).prefix(1_024))
    }
}

/// A limit on the number of statements that run jobs at the same time.
package protocol StatementAdmission: Sendable {
    func enter(_ cancellation: QueryCancellation) throws(QueryError)

    /// Reports that the work of an admitted statement has ended, on any thread.
    func leave()
}

/// The admission of one execution, which ends unless a background job takes it over.
struct AdmissionTicket {
    let admission: (any StatementAdmission)?
    var held: (any StatementAdmission)?

    mutating func acquire(_ cancellation: QueryCancellation) throws(QueryError) {
        if self.held == nil { try self.admission?.enter(cancellation) }
        self.held = self.admission
    }
}

/// The outcome of waiting for the next rows of a result.
package enum CursorStep {
    case rows(ColumnBatch)
    case pending
    case end
}

/// A reader of a statement's rows.
package protocol RowCursor: AnyObject {
    /// Returns the next rows, or ``CursorStep/pending`` if there are none after the wait.
    func next(waitingMilliseconds: Int) throws(QueryError) -> CursorStep

    /// Discards the remaining rows, and cancels the query if it is still running.
    func close()
}

/// The rows of one execution of a statement.
package final class StatementResult: RowCursor {
    /// The columns, whose decimals may have another scale than the statement's if that depends on a parameter.
    package let fields: [Field]
    package let trimmedColumns: [Int]

    /// The settings that the statement has changed with `set_config`, which the caller applies.
    package private(set) var changedSettings: [SettingChange] = []

    /// The number of rows that `INSERT` or `COPY` has written.
    package internal(set) var writtenRows: Int64 = 0
    private var batches: ArraySlice<ColumnBatch>
    private var rest: (any RowCursor)?

    init(_ fields: [Field], trimming: [Int] = [], batches: [ColumnBatch] = [], rest: (any RowCursor)? = nil) {
        (self.fields, self.trimmedColumns, self.batches, self.rest) = (fields, trimming, batches[...], rest)
    }

    deinit { self.rest?.close() }

    package func next(waitingMilliseconds: Int) throws(QueryError) -> CursorStep {
        while let batch = self.batches.popFirst() { if batch.count > 0 { return .rows(batch) } }
        return try self.rest?.next(waitingMilliseconds: waitingMilliseconds) ?? .end
    }

    /// Waits for the end of a query that calls `set_config`.
    func collect(_ changes: SettingChanges) throws(QueryError) {
        while let rest {
            switch try rest.next(waitingMilliseconds: 1_000) {
            case .rows(let batch): self.batches.append(batch)
            case .pending: continue
            case .end: self.rest.take()?.close()
            }
            guard self.batches.reduce(0, { $0 + $1.count }) > SettingChanges.limit else { continue }
            throw QueryError(
                "limit-exceeded",
                "a query with set_config can return at most \(SettingChanges.limit) rows"
            )
        }
        self.changedSettings = changes.all
    }

    package func close() {
        self.batches = []
        self.rest.take()?.close()
    }
}
