import ClusterCore
import DataCore
import HummingbirdCore

/// A request with an `Idempotency-Key`: a row says what it was answered, written with what it did.
struct RememberedRequest: Sendable {
    static let space = KeySpace.requests.rawValue

    /// For so long the same request isn't done again.
    static let milliseconds: Int64 = 600_000

    /// Where the answer is.
    let key: DataKey

    /// Nil where the request has no such header.
    init?(_ request: Request, body: [UInt8]) throws {
        guard let name = try KeyValueRoutes.idempotencyKey(request, body: body) else { return nil }
        guard let key = DataKey(Self.space, name.bytes) else { throw Problem.otherVersions }
        self.key = key
    }

    /// A number of its own, the same for the same request.
    var number: Int64 {
        let bytes = self.key.key.prefix(8)
        return bytes.reduce(0) { $0 << 8 | Int64($1) } & .max
    }

    /// The transaction, so that it happens once; `answer` is what is remembered.
    func once(_ transaction: DataTransaction, answer: String) -> DataTransaction {
        var transaction = transaction
        transaction.reads.insert(DataTransaction.Read(self.key, version: 0), at: 0)
        transaction.operations.append(.set(self.key, Array(answer.utf8), milliseconds: Self.milliseconds))
        return transaction
    }

    /// What the request was answered when it came before, with the version that it made; nil where it didn't.
    func answer(from data: DataAccess) async throws -> (text: String, version: UInt64)? {
        try await data.row(self.key).map { (String(decoding: $0.value, as: UTF8.self), $0.version) }
    }
}

extension DataAccess {
    enum Commit {
        /// `answer`: What goes to the client; of a request that came before, what that was answered.
        case done(version: UInt64, items: [QueueItem?], answer: String)
        /// Somebody has changed what was read.
        case conflict
        /// The item of this operation isn't there.
        case missing(operation: Int)
    }

    /// Carries out a transaction, once for a request that is remembered.
    func commit(
        _ transaction: DataTransaction,
        for request: RememberedRequest?,
        answer: String = ""
    ) async throws -> Commit {
        switch try await self.commit(request?.once(transaction, answer: answer) ?? transaction) {
        case .done(let version, let items): return .done(version: version, items: items, answer: answer)
        case .conflict:
            // Whoever sends it again finds what it did.
            if let known = try await request?.answer(from: self) {
                return .done(version: known.version, items: [], answer: known.text)
            }
            return .conflict
        case .missing(let operation): return .missing(operation: operation)
        case let outcome: throw Problem(outcome)
        }
    }
}
