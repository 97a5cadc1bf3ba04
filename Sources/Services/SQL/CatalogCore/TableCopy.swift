internal import CoreTypes

/// One snapshot of a table and its later changes, in a capture whose tables join and fail separately.
///
/// Source: docs/decisions/0204-a-table-joins-a-running-capture.md
package struct TableCopy: Hashable, Sendable {
    package enum State: String, Sendable { case reading, ready, failed }

    /// The number and the name in the capture's job, which no other copy of that job has had.
    package let number: Int
    package let alias: String
    package var state: State

    /// The times at which the copy was added, and at which it entered its state, in milliseconds since 1970.
    package let startedAt: Int64
    package var changedAt: Int64

    /// The cause of its failure, or else of the failure of the copy that it replaces.
    package var cause: String?

    /// The number of recent failures of the table, without which its next snapshot starts at once.
    package var failureCount = 0

    package init(number: Int, alias: String, _ state: State, at now: Int64) {
        (self.number, self.alias, self.state, self.startedAt, self.changedAt) = (number, alias, state, now, now)
    }

    /// The earliest time of the snapshot that replaces a failed copy.
    var retryAt: Int64 {
        self.failureCount == 0 ? 0 : self.changedAt + RestartBudget.snapshot.pause(afterFailures: self.failureCount)
    }
}

/// What the newest checkpoint of a capture shows about its tables, in a cluster whose nodes can all separate them.
package struct TableReport: Hashable, Sendable {
    let generation: String?

    /// The cause of each failed table by its number, and nil for each table that is ready.
    let failures: [Int: String?]

    package init(of generation: String? = nil, failures: [Int: String?] = [:]) {
        (self.generation, self.failures) = (generation, failures)
    }
}

extension CapturedRows {
    var isReady: Bool { self.copy?.state ?? .ready == .ready }
}

extension Generation {
    /// The number of the next copy that this generation of a capture adds, if its tables are separate.
    var nextTableNumber: Int? {
        get { self.notes["next-table"].flatMap { Int($0) }.map { min(max($0, 0), 1 << 40) } }
        set { self.notes["next-table"] = newValue.map { String($0) } }
    }

    /// Returns the parts of this generation of a capture that a reader may use for a table, from the oldest.
    func parts(serving need: CapturedRows, of reader: Generation) -> [CapturedRows] {
        let first: Int = reader.firstAcceptedNumber(of: self)
        return (self.capture?.parts ?? []).filter { $0.serves(need) && $0.copy?.number ?? 0 >= first }
    }

    /// Returns the tables of a reader that this generation of a capture cannot provide yet.
    func unservedNeeds(of reader: Generation) -> [CapturedRows] {
        (reader.capture?.parts ?? []).filter { !self.parts(serving: $0, of: reader).contains(where: \.isReady) }
    }
}

extension CatalogState {
    /// Returns the newest copy of each table that a view reads, if that has failed or replaces one that has.
    package func troubledCopies(of reader: Generation) -> [(table: String, copy: TableCopy)] {
        guard let capture = self.capture(of: reader)?.current else { return [] }
        return (reader.capture?.parts ?? []).compactMap { need in
            let parts: [CapturedRows] = (capture.capture?.parts ?? []).filter { $0.serves(need) }
            guard let copy = (parts.last(where: \.isReady) ?? parts.last)?.copy, copy.cause != nil else { return nil }
            return (need.table, copy)
        }
    }

    /// Ends the pauses before the next snapshots of a view's failed tables.
    package mutating func hurryTables(of reader: Generation) {
        guard let capture = self.capture(of: reader), var use = capture.current?.capture else { return }
        let failed = Set(self.troubledCopies(of: reader).filter { $0.copy.state == .failed }.map(\.copy.number))
        for index in use.parts.indices where failed.contains(use.numbers[index]) {
            use.parts[index].copy?.failureCount = 0
        }
        if use != capture.current?.capture { self[capture.key]?.current?.capture = use }
    }
}
