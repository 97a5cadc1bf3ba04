package import Columns
package import Expressions
package import SQLBinder

/// The query engine, the socket and the clock of a ``ConnectionCore``, any of whose calls may block.
package protocol ConnectionBackend: AnyObject {
    var milliseconds: Int64 { get }
    var time: TimeContext { get }

    func send(_ bytes: Bytes) throws(QueryError)
    func statementRanges(in text: [UInt8]) -> [Range<Int>]

    /// Records a statement, and starts the time limit of the following calls, which have none if it is 0.
    func startStatement(_ text: [UInt8], timeoutMilliseconds: Int)
    func prepare(_ text: [UInt8], types: [PostgresType?]) throws(QueryError) -> EngineStatement

    /// Changes a setting of the query engine.
    func set(_ name: String, to value: String) throws(QueryError)

    /// Makes all settings visible to queries.
    func publish(_ settings: [String: String])
    func dropTemporaryObjects()

    /// Records the temporary objects, and refuses writes to external tables for as long as there is a mark.
    func addMark() throws(QueryError)

    /// Restores the temporary objects of a mark, which are numbered from 0.
    func rollBack(toMark index: Int)
    func removeMarks(from index: Int)

    /// Sets whether the following statements see the same snapshot of each view, and whether the user has set the dialect.
    func adopt(holdsSnapshots: Bool, hasChosenDialect: Bool)
    func takeNotices() -> [(isWarning: Bool, message: String)]
    func sqlState(of error: QueryError) -> String
}

/// A statement that the query engine has prepared.
package struct EngineStatement {
    package enum Kind { case ordinary, subscription, catalogChange }

    let command: String
    let kind: Kind
    let parameters: [PostgresType]
    let columns: [ResultColumn]?
    let open: ([ParameterValue]) throws(QueryError) -> any EngineResult

    package init(
        command: String,
        kind: Kind,
        parameters: [PostgresType],
        columns: [ResultColumn]?,
        open: @escaping ([ParameterValue]) throws(QueryError) -> any EngineResult
    ) {
        (self.command, self.kind, self.parameters, self.columns, self.open) = (command, kind, parameters, columns, open)
    }
}

/// The rows of a running statement, which is cancelled when this object is released.
package protocol EngineResult: AnyObject {
    /// The columns, in which the scale of a decimal can depend on the parameters.
    var columns: [ResultColumn] { get }

    /// The calls of `set_config`.
    var changedSettings: [(name: String, value: String, isLocal: Bool)] { get }

    /// The number of rows that the statement has written.
    var writtenRows: Int { get }

    /// Returns nil at the end, and an empty batch if no rows have arrived in time.
    func next(waitingMilliseconds: Int) throws(QueryError) -> ColumnBatch?
}
