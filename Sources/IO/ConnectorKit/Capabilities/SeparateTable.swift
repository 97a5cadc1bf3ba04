/// A table of a transaction log whose snapshot and failure do not stop the job's other tables.
///
/// Its reader has the position 0 while its rows do not belong to the same transaction as theirs. Its snapshot starts
/// with a truncation, because the job may have stored a part of an earlier one.
///
/// Isolation: any thread.
package protocol SeparateTable: Sendable {
    /// The reason why this run no longer reads the table.
    var failure: String? { get }

    /// Records the first failure, which must precede any position that lacks a change of the table.
    func fail(because cause: String)

    /// Notes that the reader has received its first position.
    func noteChange()
}

/// A pure state machine that decides which tables one reader of a transaction log delivers, and from which position.
package struct LogMembers: Sendable {
    package enum Standing: Hashable, Sendable {
        case following
        /// The table's own snapshot and later changes are being read separately.
        case joining
        /// The separate reading has ended at a position, from which the log has the table's changes.
        case admitted(from: Int64)
        case lost
    }

    package private(set) var standings: [Standing]

    /// Resumes at the members' positions, of which 0 needs a snapshot; `failed` holds those that cannot have one.
    package init(positions: [Int64], failed: Set<Int>) {
        let isNew: Bool = positions.allSatisfy { $0 == 0 }
        let lost: Set<Int> = isNew && failed.count == positions.count ? [] : failed
        self.standings = positions.enumerated().map { member, position in
            position > 0 ? .following : lost.contains(member) ? .lost : isNew ? .following : .joining
        }
    }

    /// Creates members of which only the given ones are read.
    package init(count: Int, following: [Int]) {
        self.standings = (0..<count).map { following.contains($0) ? .following : .lost }
    }

    /// The members whose changes are taken from the log.
    package var followed: [Int] { self.standings.indices.filter { self.start(of: $0) != nil } }
    package var joining: [Int] { self.standings.indices.filter { self.standings[$0] == .joining } }

    /// Returns the position from which a member needs the log's transactions, or nil if it needs none.
    package func start(of member: Int) -> Int64? {
        switch self.standings[member] {
        case .following: 0
        case .admitted(let start): start
        case .joining, .lost: nil
        }
    }

    package mutating func admit(from position: Int64) {
        for member in self.joining { self.standings[member] = .admitted(from: position) }
    }

    /// Notes the delivered position, once everything that was read separately has been delivered.
    ///
    /// - Returns: The members that now have the same transactions as the others.
    package mutating func advance(to position: Int64) -> [Int] {
        let reached: [Int] = self.standings.indices.filter {
            if case .admitted(let start) = self.standings[$0] { start <= position } else { false }
        }
        for member in reached { self.standings[member] = .following }
        return reached
    }

    /// Stops reading a member, or returns false if the whole job must fail because no other member would continue.
    package mutating func lose(_ member: Int) -> Bool {
        guard self.standings.indices.contains(where: { $0 != member && self.standings[$0] == .following }) else {
            return false
        }
        self.standings[member] = .lost
        return true
    }
}
