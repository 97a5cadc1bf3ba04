import ClusterCore
import ClusterService
import Engine
import EventLoops
import EventualService
import FluentSyntax
import HTTPTypes
import RaftKV

/// The program data outside the transactional store: eventually consistent collections and Raft key-value groups.
///
/// Snapshots treat each of them as a space, whose name starts with its kind.
struct ExternalSpaces: Sendable {
    enum Space: Hashable, Sendable {
        case eventual(EventualCollection)
        case raft(String, GroupTimes?)

        private static let raftPrefix = "raft:"

        private static func prefix(of kind: EventualCollection.Kind) -> String {
            switch kind {
            case .map: "eventual-map:"
            case .counter: "counter:"
            case .set: "set:"
            }
        }

        /// Returns nil if the name is invalid or belongs to the transactional store.
        init?(_ name: String, replication: Int = 0, times: GroupTimes? = nil) {
            let own = String(decoding: name.utf8.drop { $0 != UInt8(ascii: ":") }.dropFirst(), as: UTF8.self)
            let kinds: [EventualCollection.Kind] = [.map, .counter, .set]
            if name.utf8.starts(with: Self.raftPrefix.utf8), ClusterNode.isGroupName(own) {
                self = .raft(own, times)
            } else if let kind = kinds.first(where: { name.utf8.starts(with: Self.prefix(of: $0).utf8) }),
                own.utf8.count <= EventualCollection.nameBytesLimit,
                (0...EventualCollection.replicationLimit).contains(replication)
            {
                self = .eventual(EventualCollection(kind, own, replication: replication))
            } else {
                return nil
            }
        }

        var name: String {
            switch self {
            case .eventual(let collection): Self.prefix(of: collection.kind) + collection.name
            case .raft(let group, _): Self.raftPrefix + group
            }
        }
    }

    /// A key of a space; a nil value removes it.
    struct Entry: Sendable {
        let space: Space
        let row: EventualRow
    }

    let node: ClusterNode
    let eventual: EventualNodeService

    /// The maximum number of concurrent writes to Raft groups.
    private static let writeLimit = 64

    /// Returns all spaces, including empty ones, sorted by name.
    func all() async throws -> [Space] {
        let groups = await self.node.directory.groups.filter { $0.value.service == ServiceKind.raftKV.name }
        let collections = try await self.withStore { $0.collections }
        let spaces: [Space] = collections.map { .eventual($0) } + groups.map { .raft($0.key, $0.value.times) }
        return spaces.sorted { $0.name < $1.name }
    }

    /// Returns some rows of a space, and the key after which the next page starts if there is one.
    func page(of space: Space, after key: [UInt8]?) async throws -> (rows: [EventualRow], next: [UInt8]?) {
        switch space {
        case .eventual(let collection): return (try await self.withStore { try $0.export(collection) }, nil)
        case .raft(let group, _):
            let reply = try await self.node.call(.query(KeyValueQuery.items(after: key).encoded), group: group)
            guard let page = KeyValuePage(reply) else { throw Problem.otherVersions }
            let rows = page.entries.map { EventualRow(key: $0.key, value: .bytes($0.item.value)) }
            return (rows, page.isLast ? nil : rows.last?.key)
        }
    }

    /// Returns the number and the size of the keys in a space, and removes them if `removes` is true.
    func measure(_ space: Space, removes: Bool = false) async throws -> (rows: Int, bytes: Int) {
        var (size, key) = ((rows: 0, bytes: 0), [UInt8]?.none)
        repeat {
            let page = try await self.page(of: space, after: key)
            size.rows += page.rows.count
            size.bytes += page.rows.reduce(0) { $0 + $1.key.count + ($1.value?.encoded.count ?? 0) }
            if removes {
                try await self.write(page.rows.map { Entry(space: space, row: EventualRow(key: $0.key, value: nil)) })
            }
            key = page.next
        } while key != nil
        return size
    }

    /// Gives the keys their values durably; repeating the call changes nothing.
    func write(_ entries: [Entry]) async throws {
        guard !entries.isEmpty else { return }
        try await self.withStore { store in
            for entry in entries {
                if case .eventual(let collection) = entry.space { try Self.write(entry.row, to: collection, store) }
            }
            try store.flush()
        }
        var made: Set<String> = []
        try await withThrowingTaskGroup(of: Void.self) { tasks in
            var count = 0
            for entry in entries {
                guard case .raft(let group, let times) = entry.space else { continue }
                if made.insert(group).inserted { try await self.node.makeGroup(group, of: .raftKV, times: times) }
                count += 1
                if count > Self.writeLimit { try await tasks.next() }
                let command = KeyValueCommand(key: entry.row.key, value: entry.row.value?.encoded).encoded
                tasks.addTask {
                    let result = try await self.node.call(.command(command), group: group)
                    if KeyValueOutcome(result) != .absent { _ = try KeyResponse(toChange: result) }
                }
            }
            try await tasks.waitForAll()
        }
    }

    private static func write(_ row: EventualRow, to collection: EventualCollection, _ store: LocalEventualStore) throws
    {
        let number = try store.open(collection)
        var change = EventualChange.remove
        switch row.value {
        case .bytes(let bytes)?: change = .put(bytes, milliseconds: row.milliseconds)
        case .count(let count)?:
            change = .increment(count)
            if case .count(let old)? = try store.read(row.key, in: number, mayWait: true) {
                change = .increment(count &- old)
            }
        case nil: break
        }
        try store.write(change, to: row.key, in: number)
    }

    private func withStore<Result: Sendable>(
        _ body: @escaping @Sendable (LocalEventualStore) throws -> Result
    ) async throws -> Result {
        guard let store = self.eventual.local else {
            throw Problem(.serviceUnavailable, "the node is starting; retry later")
        }
        do {
            return try await BlockingThreads.shared.runIfActive { try body(store) }
        } catch let error as EvaluationError.Code {
            throw Problem(.serviceUnavailable, error.message)
        }
    }
}
