internal import ConnectorKit
internal import DataService
internal import Environment
internal import Locks
internal import Platform

/// A stream source that reads a queue or the change feed of a map.
///
/// It has a single split, whose name encodes the stream's registration in the store. Checkpoints and worker processes
/// therefore receive the registration along with the position.
final class StoreSource: StreamSource, CapableSource {
    enum Origin: Sendable {
        case queue
        case changes(limitBytes: Int)
    }

    private let origin: Origin
    private let name: String
    private let timeoutMilliseconds: Int64
    private let store: JobStore
    private let hasCheckpoints: Bool
    private let splitName = Mutex<String?>(nil)

    /// The suffix of a split's name if its records are acknowledged as soon as they are read, rather than at
    /// checkpoints.
    private static let uncheckpointedSuffix = "!"

    /// The position of the first record.
    ///
    /// Items and changes are numbered from 1.
    private static let firstPosition: Int64 = 1

    init(_ origin: Origin, _ call: ConnectorSettings, in store: JobStore, hasCheckpoints: Bool) {
        self.origin = origin
        self.name = call.storeName
        self.timeoutMilliseconds = call.storeTimeoutMilliseconds
        self.store = store
        self.hasCheckpoints = hasCheckpoints
    }

    var summary: String {
        if case .queue = self.origin { "queue \(self.name)" } else { "changes of map \(self.name)" }
    }

    private var splitPrefix: String { "\(self.summary)#" }
    var discoveryMilliseconds: Int64 { .max }

    var sourceCapabilities: SourceCapabilities { .init { $0.acknowledge = self.acknowledge } }

    func title(ofSplit name: String) -> String { name.hasPrefix(self.splitPrefix) ? self.summary : name }

    func recall(_ splits: [StreamSplit]) {
        let known = splits.first { self.identity(in: $0.name) != nil }
        self.splitName.withLock { $0 = known?.name }
    }

    func discoverSplits() throws(ConnectorError) -> [StreamSplit] {
        let identity = try self.reading { () throws(StoreFailure) in try self.register() }
        let numbers = identity.map { String($0, radix: 16) }.joined(separator: "-")
        let name = self.splitPrefix + numbers + (self.hasCheckpoints ? "" : Self.uncheckpointedSuffix)
        self.splitName.withLock { $0 = name }
        return try self.discoverLaterSplits()
    }

    func discoverLaterSplits() throws(ConnectorError) -> [StreamSplit] {
        self.splitName.withLock { $0 }.map { [StreamSplit(name: $0, position: Self.firstPosition)] } ?? []
    }

    private func register() throws(StoreFailure) -> [UInt64] {
        let (client, id) = (
            try self.store.client(timeoutMilliseconds: self.timeoutMilliseconds), SystemEntropy().next()
        )
        if case .changes(let limitBytes) = self.origin {
            return try MapCursor(client, map: self.name, id: id, limitBytes: limitBytes).identity
        }
        try QueueCursor(client, queue: self.name, identity: [id])?.register()
        return [id]
    }

    private func identity(in split: String) -> [UInt64]? {
        guard split.hasPrefix(self.splitPrefix) else { return nil }
        let rest = split.dropFirst(self.splitPrefix.count).dropLast(split.hasSuffix(Self.uncheckpointedSuffix) ? 1 : 0)
        let parts = rest.split(separator: "-")
        let numbers = parts.compactMap { UInt64($0, radix: 16) }
        return numbers.count == parts.count ? numbers : nil
    }

    /// Returns the cursor for the given split, and whether its records are acknowledged at checkpoints.
    func cursor(
        of split: String,
        isCancelled: @escaping @Sendable () -> Bool = { false }
    ) throws(StoreFailure) -> (cursor: any StoreCursor, hasCheckpoints: Bool) {
        let client = try self.store.client(timeoutMilliseconds: self.timeoutMilliseconds, isCancelled: isCancelled)
        let identity = self.identity(in: split) ?? []
        let cursor: (any StoreCursor)? =
            switch self.origin {
            case .queue: QueueCursor(client, queue: self.name, identity: identity)
            case .changes: MapCursor(client, identity: identity)
            }
        guard let cursor else { throw StoreFailure("it has no split \(split)", isTransient: false) }
        return (cursor, !split.hasSuffix(Self.uncheckpointedSuffix))
    }

    /// Runs `body`, and converts any store failure to a connector error that names this source.
    func reading<Result>(_ body: () throws(StoreFailure) -> Result) throws(ConnectorError) -> Result {
        try ConnectorError.wrapping("read \(self.summary)", body)
    }

    func acknowledge(_ positions: [StreamSplit]) throws(ConnectorError) {
        try self.reading { () throws(StoreFailure) in
            for split in positions {
                try self.cursor(of: split.name).cursor.acknowledge(through: UInt64(clamping: split.position - 1))
            }
        }
    }

    func makeStreamReader(wake: @escaping @Sendable () -> Void) throws(ConnectorError) -> any StreamReader {
        StoreReader(self, wake: wake)
    }

    private var endless: ConnectorError {
        ConnectorError(
            .user,
            retry: .never,
            "cannot read \(self.summary) as a bounded input: only a stream can read it"
        )
    }

    func enumerateSplits(framing: Framing, targetBytes: Int64) throws(ConnectorError) -> [Split] { throw self.endless }

    func makeReader(for split: Split, framing: Framing) throws(ConnectorError) -> any SourceReader {
        throw self.endless
    }
}
