internal import Columns
internal import SQLSyntax
struct StoredCommand { let tag: String; let fields: [Field]?; let changesCatalog, isSubscription: Bool }
extension QuerySession {
    func catalogVersion() throws(QueryError) -> UInt64 { 0 }
    func storedCommand(_ s: Statement) -> StoredCommand? { nil }
}
extension StatementRun {
    func perform(stored s: Statement) throws(QueryError) -> [[String]] { [] }
    func subscriptionFields(_ s: Statement) throws(QueryError) -> [Field] { [] }
    func subscribe(_ s: Statement) throws(QueryError) -> any RowCursor { throw .cancelled }
}
