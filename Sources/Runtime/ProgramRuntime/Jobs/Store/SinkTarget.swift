internal import ActorService
internal import ActorsCore
internal import ConnectorKit
internal import DataCore
internal import DataService
internal import Engine
internal import FluentSyntax
internal import JobPlan
internal import Locks
internal import Platform

/// A resolver that maps an actor type name to the mailboxes that a sink writes to.
struct SinkActors: Sendable {
    /// The location of the mailboxes of one actor type.
    struct Mailboxes: Sendable {
        let program: String
        let placement: ActorPlacement?
        let isForeign: Bool
    }

    private let actors: ProgramActors
    private let program: Program

    /// Whether this program is the only user of the store.
    private let isAlone: Bool

    /// The maximum number of attempts to find an actor type.
    ///
    /// Retries are needed because a cluster may start a stream shortly before the actors are registered.
    private static let attemptLimit = 50
    private static let pauseMilliseconds: Int64 = 200

    init(_ actors: ProgramActors, definedIn program: Program, isAlone: Bool) {
        self.actors = actors
        self.program = program
        self.isAlone = isAlone
    }

    func find(_ type: String, with client: StoreClient) throws(StoreFailure) -> Mailboxes {
        if let own = self.actors.types.first(where: { $0.name == type }) {
            return Mailboxes(program: self.actors.program, placement: own.placement, isForeign: false)
        }
        for _ in 0..<(self.isAlone ? 0 : Self.attemptLimit) {
            let found = try self.published(type, client)
            guard found.count < 2 else {
                let programs = found.map(\.program).sorted().joined(separator: " and ")
                throw StoreFailure(
                    "\(programs) each export a type with this name; rename one of them",
                    isTransient: false
                )
            }
            if let only = found.first { return only }
            Wakeup().wait(milliseconds: Self.pauseMilliseconds)
        }
        let message = "this program has not defined such a type before the job, and no other program exports one"
        throw StoreFailure(message, isTransient: false)
    }

    private func published(_ type: String, _ client: StoreClient) throws(StoreFailure) -> [Mailboxes] {
        let isOwn = self.program.definesActor(type)
        let rows = try client.calling { calls throws(EvaluationError.Code) in try calls.rows(in: ActorProgram.space) }
        return rows.compactMap { key, row in
            let program = String(decoding: key.key, as: UTF8.self)
            let isForeign = program != self.actors.program
            guard let outline = (try? ActorProgram(row.value))?.outlines.first(where: { $0.name == type }),
                isOwn ? !isForeign : outline.isExported
            else { return nil }
            return Mailboxes(program: program, placement: outline.placement, isForeign: isForeign)
        }
    }
}

/// A map, a queue or an actor type to which a job writes.
///
/// Isolation: any thread.
final class SinkTarget: Sendable {
    enum Kind: Sendable {
        case map
        case queue(isOfFailures: Bool)
        case actors(SinkActors?)
    }

    private let kind: Kind
    private let name: String
    private let timeoutMilliseconds: Int64
    private let store: JobStore
    private let resolved = Mutex<RecordRouting?>(nil)

    init(_ kind: Kind, _ call: ConnectorSettings, in store: JobStore) {
        self.kind = kind
        self.name = call.storeName
        self.timeoutMilliseconds = call.storeTimeoutMilliseconds
        self.store = store
    }

    var isMap: Bool { if case .map = self.kind { true } else { false } }
    var isQueue: Bool { if case .queue = self.kind { true } else { false } }

    var summary: String {
        switch self.kind {
        case .map: "map \(self.name)"
        case .queue: "queue \(self.name)"
        case .actors: "actors \(self.name)"
        }
    }

    /// The time after which the check for existing entries is abandoned.
    private static let checkMilliseconds: Int64 = 5_000

    /// Whether the map has entries, or nil if the store does not respond.
    var hasEntries: Bool? {
        let query = DataQuery.rows(space: DataKey.space(ofMap: self.name), prefix: [], after: nil)
        let client = try? self.store.client(timeoutMilliseconds: min(self.timeoutMilliseconds, Self.checkMilliseconds))
        let page = try? client?.calling { calls throws(EvaluationError.Code) in
            try calls.read(query) { try DataStore.rows(from: $0) }
        }
        return page.map { !$0.elements.isEmpty }
    }

    /// Runs `body`, and converts any store failure to a connector error that names this sink.
    func writing<Result>(_ body: () throws(StoreFailure) -> Result) throws(ConnectorError) -> Result {
        try ConnectorError.wrapping("write to \(self.summary)", body)
    }

    func client(isCancelled: @escaping @Sendable () -> Bool = { false }) throws(StoreFailure) -> StoreClient {
        try self.store.client(timeoutMilliseconds: self.timeoutMilliseconds, isCancelled: isCancelled)
    }

    /// Returns a write session with a commit marker that is private to this run, and the key of that marker.
    func makePrivateSession() throws(StoreFailure) -> (session: SinkSession, marker: DataKey) {
        let marker = try Self.markerKey("run-\(SystemEntropy().next())")
        return (try self.makeSession(marker), marker)
    }

    func makeSession(
        _ marker: DataKey,
        epoch: UInt64 = 0,
        isCancelled: @escaping @Sendable () -> Bool = { false }
    ) throws(StoreFailure) -> SinkSession {
        let client = try self.client(isCancelled: isCancelled)
        var session = SinkSession(client, marker: marker, owner: SystemEntropy().next(), epoch: epoch)
        session.onCommit = { Failpoint.partCommitted.reach() }
        return session
    }

    static func markerKey(_ name: String) throws(StoreFailure) -> DataKey {
        guard let key = DataKey(KeySpace.sinkMarkers.rawValue, name.utf8) else {
            throw StoreFailure("the name of the job is too long", isTransient: false)
        }
        return key
    }

    /// Removes a private commit marker.
    ///
    /// Failures are ignored, because a leftover marker occupies only a few bytes.
    func removeMarker(_ key: DataKey) {
        _ = try? self.store.client(timeoutMilliseconds: 0).commit(DataTransaction(operations: [.remove(key)]))
    }

    /// Returns the mapping from records to store operations.
    ///
    /// The first call may block on the store.
    func routing() throws(StoreFailure) -> RecordRouting {
        try self.resolved.withLock { known throws(StoreFailure) in
            if let known { return known }
            let routing = try self.resolve()
            known = routing
            return routing
        }
    }

    private func resolve() throws(StoreFailure) -> RecordRouting {
        switch self.kind {
        case .map: return .entries(space: DataKey.space(ofMap: self.name))
        case .queue(let isOfFailures):
            guard let queue = isOfFailures ? DataKey(failuresOf: self.name) : DataKey(queue: self.name) else {
                throw StoreFailure("its name is too long", isTransient: false)
            }
            return .items(queue)
        case .actors(let actors):
            guard let found = try actors?.find(self.name, with: self.client()) else {
                throw StoreFailure("only the process that coordinates the job can resolve actors", isTransient: false)
            }
            guard found.placement == .keyed || found.placement == .singleton else {
                let message =
                    "records cannot be routed to actors of this type; define the type with :placement 'keyed or "
                    + "'singleton"
                throw StoreFailure(message, isTransient: false)
            }
            let address = ActorAddress(program: found.program, type: self.name)
            guard let first = address.dataKey else {
                throw StoreFailure("the type's name is too long", isTransient: false)
            }
            return .messages(first, isKeyed: found.placement == .keyed, Envelope(isForeign: found.isForeign))
        }
    }
}

/// The mapping from a job's records to operations on the store.
enum RecordRouting: Sendable {
    case entries(space: String)
    case items(DataKey)

    /// Records are sent as messages to actors.
    ///
    /// The key is the mailbox key of a singleton actor, or the common key prefix of a keyed actor type.
    case messages(DataKey, isKeyed: Bool, Envelope)

    /// Throws if the length of an encoded key or value is out of range.
    ///
    /// `keyCount` is 0 for a record without a key.
    func check(keyCount: Int, valueCount: Int) throws(StoreFailure) {
        let keyLimit: Int? =
            switch self {
            case .entries: DataLimits.keyBytes
            case .messages(let prefix, true, _): DataLimits.keyBytes - prefix.key.count
            case .items, .messages: nil
            }
        if let keyLimit, !(1...max(keyLimit, 1)).contains(keyCount) {
            let message =
                keyCount == 0
                ? "a record has no key; emit a key that is not nil, group the records, or give them a field :key"
                : "a key is \(keyCount) bytes long, but the limit is \(keyLimit); choose a shorter key"
            throw StoreFailure(message, isTransient: false)
        }
        guard valueCount > DataLimits.valueBytes else { return }
        let message =
            "a value is \(valueCount) bytes long, but the limit is \(DataLimits.valueBytes); split it into smaller "
            + "values"
        throw StoreFailure(message, isTransient: false)
    }

    func operation(key: [UInt8], value: [UInt8]) throws(StoreFailure) -> DataTransaction.Operation {
        try self.check(keyCount: key.count, valueCount: value.count)
        switch self {
        case .entries(let space):
            let entry = try Self.key(space, key)
            return StoredRecord.isNil(value) ? .remove(entry) : .set(entry, value, milliseconds: nil)
        case .items(let queue): return .append(queue, value, milliseconds: 0)
        case .messages(let first, let isKeyed, let envelope):
            let mailbox = isKeyed ? try Self.key(first.space, Array(first.key) + key) : first
            return .append(
                mailbox,
                MailboxMessage.message(StoredRecord.message(value), envelope).encoded,
                milliseconds: 0
            )
        }
    }

    func operation(_ index: Int, of block: OutputBlock) throws(StoreFailure) -> DataTransaction.Operation {
        let (key, value): ([UInt8], [UInt8]) = unsafe block.withRecord(index) { key, value, _ in
            unsafe (key.map { unsafe Array($0) } ?? [], value.map { unsafe Array($0) } ?? [])
        }
        return try self.operation(key: key, value: value)
    }

    private static func key(_ space: String, _ bytes: [UInt8]) throws(StoreFailure) -> DataKey {
        guard let key = DataKey(space, bytes) else { throw StoreFailure("a key is too long", isTransient: false) }
        return key
    }
}
