package import Columns
internal import RecordCodecs
internal import WireFormat

/// The layout of the catalog in the transactional store.
package enum CatalogRows {
    package static let space = "sql:catalog"

    /// The space of the secrets.
    ///
    /// Its name has no colon, so only administrators can read it, and default backups omit it.
    package static let secretSpace = "sql-secret"

    /// The key of the row that every transaction checks and changes.
    package static let headKey = "version"
    static let format = 1
}

/// The row that orders the transactions of the catalog, and lists the keys that the recent ones have changed.
package struct CatalogHead: Sendable {
    /// The number of listed keys, beyond which a reader that is further behind reads all rows.
    private static let recentLimit = 32

    private var format = CatalogRows.format
    private var nextOID = CatalogState.firstOID

    /// The changed keys, each with the version that its transaction replaced.
    private var recent: [(after: UInt64, key: ObjectKey)] = []

    /// Decodes the row.
    ///
    /// A missing or damaged row lists no changes, which makes every reader read all rows.
    package init(_ row: [UInt8]?) {
        guard let json = row.flatMap({ try? JSONValue(parsing: $0) }) else { return }
        self.format = json.integer("format") ?? self.format
        self.nextOID = json.integer("nextOID").flatMap { CatalogState.oids.contains($0) ? $0 : nil } ?? self.nextOID
        self.recent = json.list("recent").compactMap { entry in
            guard let after = entry.string("after").flatMap({ UInt64($0) }) else { return nil }
            return entry.string("key").flatMap { ObjectKey(text: $0) }.map { (after, $0) }
        }
    }

    package var row: [UInt8] {
        let recent = self.recent.map { JSONValue(["after": .string("\($0.after)"), "key": .string($0.key.text)]) }
        return Array(
            JSONValue(["format": .count(self.format), "nextOID": .count(self.nextOID), "recent": .array(recent)]).text
                .utf8
        )
    }

    /// Returns the keys that have changed since a version, or nil if they are no longer known.
    package func changes(after version: UInt64) -> [ObjectKey]? {
        guard version != 0, let first = self.recent.firstIndex(where: { $0.after == version }) else { return nil }
        return Set(self.recent[first...].map(\.key)).sorted()
    }

    /// Records the changes of a state, and returns its rows to write, or nil for those to remove.
    package mutating func takeChanges(
        of state: inout CatalogState
    ) throws(QueryError) -> [(key: ObjectKey, row: [UInt8]?)] {
        guard self.format == CatalogRows.format || state.changed.isEmpty else {
            throw QueryError("unsupported", "a newer version of Weir wrote the catalog", help: "upgrade this node")
        }
        let keys = exchange(&state.changed, with: []).sorted()
        self.nextOID = state.nextOID
        self.recent += keys.map { (state.version, $0) }
        while self.recent.count > Self.recentLimit, let oldest = self.recent.first?.after {
            self.recent.removeAll { $0.after == oldest }
        }
        return keys.map { key in
            (key, (key.namespace == .secret ? state.secrets[key.name] : state[key]?.json.text).map { Array($0.utf8) })
        }
    }

    /// Applies rows that were read together with this head.
    package func apply(_ rows: [(key: ObjectKey, row: [UInt8]?)], version: UInt64, to state: inout CatalogState) {
        for (key, row) in rows {
            if key.namespace == .secret {
                state.secrets[key.name] = row.map { String(decoding: $0, as: UTF8.self) }
            } else {
                state[key] = row.map { StoredObject(key, json: try? JSONValue(parsing: $0)) }
                state.nextOID = max(state.nextOID, (state[key]?.oid ?? 0) + 1)
            }
        }
        (state.version, state.nextOID, state.changed) = (version, max(state.nextOID, self.nextOID), [])
    }
}

extension CatalogState {
    static let oids = 0..<1_000_000_000
}

extension JSONValue {
    func string(_ name: String) -> String? { self[member: name]?.stringValue }
    func integer(_ name: String) -> Int? { self[member: name]?.integerValue }
    func flag(_ name: String) -> Bool { self[member: name] == .boolean(true) }
    func list(_ name: String) -> [JSONValue] { self[member: name]?.arrayElements ?? [] }

    func strings(_ name: String) -> [String: String] {
        Dictionary((self[member: name]?.objectMembers ?? []).map { ($0.name, $0.value.stringValue ?? "") }) { $1 }
    }

    init(strings: [String: String]) {
        self = .object(strings.sorted { $0.key < $1.key }.map { Member($0.key, .string($0.value)) })
    }
}
