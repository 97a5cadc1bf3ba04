internal import FluentSyntax

/// An event stream's read position in the change feed of an eventually consistent map.
package struct EventualCursor: Hashable, Sendable {
    private let handle: EventualHandle
    private var position: UInt64

    /// Creates a cursor positioned after the map's most recent change.
    ///
    /// This may block while entries are copied from other nodes.
    init(_ handle: EventualHandle) throws(EvaluationError.Code) {
        self.handle = handle
        self.position = try handle.store.changes(of: handle.collection, after: nil).position
    }

    /// Whether ``advance(map:)`` would return changes or an error.
    package var isOutdated: Bool {
        (try? self.handle.store.changes(of: self.handle.collection, after: self.position))?.position != self.position
    }

    mutating func advance(map: String) throws(EvaluationError.Code) -> [CallOutcome.Change] {
        let changes = try self.handle.store.changes(of: self.handle.collection, after: self.position)
        guard let rows = changes.rows else { throw CallOutcome.lostChanges(of: map) }
        self.position = changes.position
        return rows.map { CallOutcome.Change(map: map, key: $0.key, value: $0.value?.encoded, version: 0) }
    }

    /// Compares the collections and positions.
    ///
    /// The stores need no comparison, because a process has only one.
    package static func == (left: Self, right: Self) -> Bool {
        (left.handle.collection, left.position) == (right.handle.collection, right.position)
    }

    package func hash(into hasher: inout Hasher) { hasher.combine(self.position) }
}
