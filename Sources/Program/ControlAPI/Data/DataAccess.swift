import ActorsCore
import ClusterCore
import ClusterService
import DataCore
import DataService
import HTTPTypes
import WireFormat

/// An asynchronous interface to the cluster's transactional store, so that routes can wait without blocking a thread.
struct DataAccess: Sendable {
    let node: ClusterNode
    private let log: any DataLog
    let watch = DataWatch()

    /// The cache of known Raft groups, to which the store's group is added once it exists.
    private let groups: KnownMaps

    static let group = ServiceKind.data.ownGroup ?? ""

    /// The maximum number of attempts for a transaction that conflicts with others.
    static let attemptLimit = 100

    /// The maximum number of times to poll while waiting for the local replica to catch up with all acknowledged
    /// writes.
    private static let copyPollLimit = 100

    /// The maximum number of attempts to fetch the latest version.
    ///
    /// An attempt is retried if the leader fails during the request.
    private static let entryAttempts = 5
    private static let pollMilliseconds: Int64 = 50

    init(node: ClusterNode, log: any DataLog, groups: KnownMaps) {
        self.node = node
        self.log = log
        self.groups = groups
        log.add(self.watch)
    }

    func commit(_ transaction: DataTransaction) async throws(ClusterError) -> DataOutcome {
        let result = await withCheckedContinuation { continuation in
            self.log.commit([DataRequest(transaction) { continuation.resume(returning: $0) }])
        }
        let outcome = try result.get()
        self.groups.add(Self.group)
        return outcome
    }

    func ask(_ query: DataQuery) async throws(ClusterError) -> [UInt8] {
        let result = await withCheckedContinuation { continuation in
            self.log.ask(query) { continuation.resume(returning: $0) }
        }
        return try result.get()
    }

    /// Collects information on transient actors from the nodes that respond.
    func survey(_ request: TransientSurvey.Request) async -> TransientSurvey {
        // Skip the request if possible, because a stalled node would delay queries about durable actors.
        if let known = await self.known, !ActorSurvey.hasTransients(in: known) {
            // The replica of a restarted node may not contain the program yet.
            let current = (try? await self.copy()) ?? known
            if !ActorSurvey.hasTransients(in: current) { return TransientSurvey() }
        }
        let result = await withCheckedContinuation { continuation in
            self.log.askNodes(request.encoded) { continuation.resume(returning: $0) }
        }
        return TransientSurvey(replies: (try? result.get()) ?? [])
    }

    // MARK: Reading

    func row(_ key: DataKey) async throws -> DataStore.Row? {
        try Self.read(try await self.ask(.row(key)), DataStore.row)
    }

    /// Returns the rows with the given keys, all read from one consistent snapshot.
    func rows(_ keys: [DataKey]) async throws -> [DataStore.Row?] {
        keys.isEmpty ? [] : try Self.read(try await self.ask(.these(keys)), DataStore.theseRows)
    }

    func rows(
        of space: String,
        prefix: [UInt8],
        after key: DataKey?
    ) async throws -> DataPage<(key: DataKey, row: DataStore.Row)> {
        try Self.read(try await self.ask(.rows(space: space, prefix: prefix, after: key)), DataStore.rows)
    }

    func items(of queue: DataKey, after number: UInt64) async throws -> DataPage<QueueItem> {
        try Self.read(try await self.ask(.items(queue, after: number)), DataStore.items)
    }

    func extent(of queue: DataKey) async throws -> QueueExtent {
        try Self.read(try await self.ask(.extent(of: queue)), DataStore.extent)
    }

    func firstItem(of queue: DataKey) async throws -> QueueItem? {
        try Self.read(try await self.ask(.firstItem(queue, after: 0)), DataStore.items(from:)).elements.first
    }

    private static func read<Value>(
        _ reply: [UInt8],
        _ value: ([UInt8]) throws(MessageError) -> Value
    ) throws(Problem) -> Value {
        do { return try value(reply) } catch { throw .otherVersions }
    }

    // MARK: The whole store

    /// This node's replica, which may be stale, or nil if the node has none.
    var known: DataStore? {
        get async { await self.node.view(of: Self.group)?.state as? DataStore }
    }

    /// Returns a consistent snapshot of the whole store that includes all acknowledged writes.
    func copy() async throws -> DataStore {
        let version = try await self.newestVersion()
        for _ in 0..<Self.copyPollLimit {
            if let store = await self.known {
                if store.changes.newest >= version { return store }
            } else if let problem = await self.missingCopy {
                throw problem
            }
            await self.node.waitForChange(of: Self.group, milliseconds: Self.pollMilliseconds)
        }
        let reason = "cannot copy the data: this node lags behind the others; retry, or use another node"
        throw Problem(.serviceUnavailable, reason)
    }

    /// Returns the store's latest version, which is obtained by committing an empty transaction.
    private func newestVersion() async throws -> UInt64 {
        var attempt = 1
        while true {
            do {
                guard case .done(let version, _) = try await self.commit(DataTransaction(operations: [])) else {
                    throw Problem.otherVersions
                }
                return version
            } catch ClusterError.unknownOutcome where attempt < Self.entryAttempts {
                // The transaction changes nothing, so it is safe to retry.
                attempt += 1
            }
        }
    }

    /// The redirect to a voting node, which is sent if this node has no replica of the store.
    ///
    /// It is nil if this node is itself a voter and will therefore have a replica soon.
    private var missingCopy: Problem? {
        get async {
            let status = await self.node.status
            let voters = status.nodes.filter { $0.votes && $0.answers && !$0.http.isEmpty }
            guard let other = voters.first, !voters.contains(where: { $0.id == status.node }) else { return nil }
            return Problem(
                .temporaryRedirect,
                "this node has no replica of the data; send the request to \(other.http), which has one",
                headers: [.location: "//\(other.http)"]
            )
        }
    }
}

extension Problem {
    static var otherVersions: Problem {
        Problem(.internalServerError, "cannot decode the response: the nodes are running different versions")
    }

    /// Creates the error response for an unsuccessful outcome.
    init(_ outcome: DataOutcome) {
        switch outcome {
        case .full:
            self.init(
                HTTPResponse.Status(code: 507, reasonPhrase: "Insufficient Storage"),
                "cannot store the data: the limit is 1 GiB for each map, each queue and the actors of each program, "
                    + "and 8 GiB in total; remove some data"
            )
        case .conflict:
            self.init(
                .conflict,
                "the transaction was aborted after repeated conflicts with other writes; nothing was changed; retry "
                    + "the request"
            )
        default: self = .otherVersions
        }
    }
}
