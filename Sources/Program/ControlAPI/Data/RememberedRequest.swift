import ClusterCore
import ClusterService
import Credentials
import DataCore
import HummingbirdCore
import RaftKV

/// A request with an `Idempotency-Key`, whose fingerprint and answer are stored in the transaction that executes it.
struct RememberedRequest: Sendable {
    typealias Answer = (text: String, version: UInt64?)

    static let space = KeySpace.requests.rawValue

    /// How long a retry is recognised.
    static let milliseconds: Int64 = 600_000

    /// The row with the fingerprint, followed by the answer.
    private let key: DataKey
    private let fingerprint: [UInt8]

    /// The row in which earlier releases store the answer.
    private let legacyKey: DataKey

    /// Whether a retry may reach a node of an earlier release.
    private let writesLegacyRow: Bool

    /// Returns nil if the request has no such header; see ``RequestIdentity`` for the arguments.
    init?(
        _ request: Request,
        _ route: String,
        _ target: DataKey? = nil,
        body: RequestIdentity.Body = .none,
        span: Int64? = nil,
        in data: DataAccess
    ) async throws {
        let resource = [Array(route.utf8), target?.bytes ?? []]
        guard let identity = try RequestIdentity(request, resource: resource, body: body, span: span) else {
            return nil
        }
        guard let key = DataKey(Self.space, identity.key.bytes),
            let legacyKey = DataKey(Self.space, identity.legacyKey.bytes)
        else { throw Problem.otherVersions }
        (self.key, self.legacyKey, self.fingerprint) = (key, legacyKey, identity.fingerprint.bytes)
        // Fingerprints were added to both stores in the same release.
        self.writesLegacyRow = await data.node.version(of: .raftKV) < KeyValueCommand.fingerprintVersion
    }

    /// The rows that exist if the request was executed before.
    var keys: [DataKey] { [self.key, self.legacyKey] }

    /// The number that earlier releases give to the question of this request.
    var legacyNumber: Int64 { self.legacyKey.key.prefix(8).reduce(0) { $0 << 8 | Int64($1) } & .max }

    /// The number for a question of this request to an actor.
    var questionNumber: Int64? { self.writesLegacyRow ? self.legacyNumber : nil }

    /// The rows that record the request.
    func rows(answer: String) -> [(key: DataKey, value: [UInt8])] {
        [(self.key, self.fingerprint + answer.utf8)]
            + (self.writesLegacyRow ? [(self.legacyKey, Array(answer.utf8))] : [])
    }

    /// The transaction, so that it happens once; `answer` is what is remembered.
    func once(_ transaction: DataTransaction, answer: String) -> DataTransaction {
        var transaction = transaction
        transaction.reads.insert(contentsOf: self.keys.map { DataTransaction.Read($0, version: 0) }, at: 0)
        transaction.operations += self.rows(answer: answer).map {
            .set($0.key, $0.value, milliseconds: Self.milliseconds)
        }
        return transaction
    }

    /// Returns the answer to the first execution, or nil if there was none.
    ///
    /// - Throws: A different request has used the key.
    func answer(in row: (DataKey) -> (value: [UInt8], version: UInt64?)?) throws(Problem) -> Answer? {
        guard let (value, version) = row(self.key) else {
            return row(self.legacyKey).map { (String(decoding: $0.value, as: UTF8.self), $0.version) }
        }
        guard value.starts(with: self.fingerprint) else { throw .reusedIdempotencyKey }
        return (String(decoding: value.dropFirst(self.fingerprint.count), as: UTF8.self), version)
    }

    /// Reads the answer to the first execution from the log.
    func answer(from data: DataAccess) async throws -> (text: String, version: UInt64)? {
        let rows = Array(zip(self.keys, try await data.rows(self.keys)))
        let answer = try self.answer { key in rows.first { $0.0 == key }?.1.map { ($0.value, $0.version) } }
        return answer.map { ($0.text, $0.version ?? 0) }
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
