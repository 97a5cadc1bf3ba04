import ClusterCore
import ClusterService
import Credentials
import DataCore
import HummingbirdCore
import RaftKV

/// A request that has an `Idempotency-Key` header.
///
/// Its fingerprint and response are stored by the same transaction that executes it.
struct RememberedRequest: Sendable {
    typealias Reply = (text: String, version: UInt64?)

    static let space = KeySpace.requests.rawValue

    /// How long the idempotency record is retained.
    ///
    /// A retry is recognised only during this period.
    static let milliseconds: Int64 = 600_000

    /// The key of the row that stores the request's fingerprint and its response.
    private let key: DataKey
    private let fingerprint: [UInt8]

    /// The key of the row in which earlier releases store the response.
    private let legacyKey: DataKey

    /// Whether to also write the row in the legacy format, because a retry may reach a node that runs an earlier
    /// release.
    private let writesLegacyRow: Bool

    /// Creates the idempotency record for a request, or returns nil if it has no `Idempotency-Key` header.
    ///
    /// See ``RequestIdentity`` for the arguments.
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
        // The Raft key-value version applies here too, because both stores gained fingerprints in the same release.
        self.writesLegacyRow = await data.node.version(of: .raftKV) < KeyValueCommand.fingerprintVersion
    }

    /// The row keys to check in order to detect an earlier execution of this request.
    var keys: [DataKey] { [self.key, self.legacyKey] }

    /// The ID with which earlier releases match an actor's reply to this request.
    var legacyNumber: Int64 { self.legacyKey.key.prefix(8).reduce(0) { $0 << 8 | Int64($1) } & .max }

    /// The ID with which to match an actor's reply to this request, or nil if any ID is acceptable.
    var replyNumber: Int64? { self.writesLegacyRow ? self.legacyNumber : nil }

    /// Returns the idempotency rows to store for this request.
    func rows(reply: String) -> [(key: DataKey, value: [UInt8])] {
        [(self.key, self.fingerprint + reply.utf8)]
            + (self.writesLegacyRow ? [(self.legacyKey, Array(reply.utf8))] : [])
    }

    /// Extends the given transaction so that it commits at most once and stores `reply` as the response.
    func once(_ transaction: DataTransaction, reply: String) -> DataTransaction {
        var transaction = transaction
        transaction.reads.insert(contentsOf: self.keys.map { DataTransaction.Read($0, version: 0) }, at: 0)
        transaction.operations += self.rows(reply: reply).map {
            .set($0.key, $0.value, milliseconds: Self.milliseconds)
        }
        return transaction
    }

    /// Returns the stored response from the request's first execution, or nil if it has not been executed.
    ///
    /// - Throws: An error if a different request has used the same idempotency key.
    func reply(in row: (DataKey) -> (value: [UInt8], version: UInt64?)?) throws(Problem) -> Reply? {
        guard let (value, version) = row(self.key) else {
            return row(self.legacyKey).map { (String(decoding: $0.value, as: UTF8.self), $0.version) }
        }
        guard value.starts(with: self.fingerprint) else { throw .reusedIdempotencyKey }
        return (String(decoding: value.dropFirst(self.fingerprint.count), as: UTF8.self), version)
    }

    /// Reads the stored response from the request's first execution, or returns nil if it has not been executed.
    func reply(from data: DataAccess) async throws -> (text: String, version: UInt64)? {
        let rows = Array(zip(self.keys, try await data.rows(self.keys)))
        let reply = try self.reply { key in rows.first { $0.0 == key }?.1.map { ($0.value, $0.version) } }
        return reply.map { ($0.text, $0.version ?? 0) }
    }
}

extension DataAccess {
    enum Commit {
        /// The transaction committed.
        ///
        /// `reply` is the response for the client; for a retry, it is the original response.
        case done(version: UInt64, items: [QueueItem?], reply: String)
        /// Another transaction changed a row that was read.
        case conflict
        /// The queue item for the operation at this index does not exist.
        case missing(operation: Int)
    }

    /// Commits a transaction, at most once if the request has an idempotency key.
    func commit(
        _ transaction: DataTransaction,
        for request: RememberedRequest?,
        reply: String = ""
    ) async throws -> Commit {
        switch try await self.commit(request?.once(transaction, reply: reply) ?? transaction) {
        case .done(let version, let items): return .done(version: version, items: items, reply: reply)
        case .conflict:
            // A retry conflicts with the rows of its first execution, so return the stored response.
            if let known = try await request?.reply(from: self) {
                return .done(version: known.version, items: [], reply: known.text)
            }
            return .conflict
        case .missing(let operation): return .missing(operation: operation)
        case let outcome: throw Problem(outcome)
        }
    }
}
