package import DataCore
package import Engine

/// A snapshot of the transactional store, from which actor steps read.
///
/// The log detects concurrent changes when the turn commits, and the turn is then retried.
package struct StoreCopy: ActorSource {
    private let store: DataStore

    package init(_ store: DataStore) { self.store = store }

    package func row(at place: DataPlace) -> DataRow? { self.store[place.dataKey].map { DataRow($0) } }

    package func firstItem(of queue: DataPlace, after number: UInt64) -> DataItem? {
        self.store.firstItem(of: queue.dataKey, after: number).map { DataItem($0) }
    }

    package func mayHold(_ number: UInt64, attempt: UInt16, of queue: DataPlace) -> Bool {
        self.store.mayHold(number, attempt: attempt, of: queue.dataKey)
    }

    package func row(_ key: DataKey) -> DataStore.Row? { self.store[key] }

    package func actors(
        ofType type: String,
        of program: String,
        after last: DataKey?,
        limit: Int
    ) -> (keys: [DataKey], isLast: Bool) {
        let (space, prefix) = (ActorAddress.space(of: program), Array(type.utf8) + [0])
        let query = DataQuery.rows(space: space, prefix: prefix, after: last)
        guard let page = try? DataStore.rows(from: self.store.reply(query.encoded)) else { return ([], true) }
        let end = page.isLast ? nil : page.elements.last?.key
        // These actors have no state yet because their first message is still waiting.
        let unstarted = self.store.filledQueues(in: space).filter { mailbox in
            mailbox.key.starts(with: prefix) && self.store[mailbox] == nil
                && last.map { Self.precedes($0, mailbox) } ?? true && end.map { Self.precedes(mailbox, $0) } ?? true
        }
        let keys = (page.elements.map(\.key) + unstarted).sorted(by: Self.precedes)
        return (Array(keys.prefix(limit)), page.isLast && keys.count <= limit)
    }

    /// Compares keys in pagination order.
    private static func precedes(_ left: DataKey, _ right: DataKey) -> Bool {
        left.bucket == right.bucket ? left < right : left.bucket < right.bucket
    }
}
