import WireFormat

/// The election timeout and heartbeat interval of a Raft group, in milliseconds, as set when the group was created.
package struct GroupTimes: Hashable, Sendable {
    package let electionTimeout: UInt32
    package let heartbeatInterval: UInt32

    package static let limit: UInt32 = 60_000

    /// The minimum election timeout.
    ///
    /// Nodes check their timers every ten milliseconds.
    private static let electionMinimum: UInt32 = 50
    private static let heartbeatMinimum: UInt32 = 10

    /// The minimum number of heartbeats that must fit into the election timeout.
    private static let heartbeatsMinimum: UInt32 = 2

    /// The default timeouts of a group.
    package static let usual = GroupTimes(checked: 150, 50)

    private init(checked electionTimeout: UInt32, _ heartbeatInterval: UInt32) {
        self.electionTimeout = electionTimeout
        self.heartbeatInterval = heartbeatInterval
    }

    /// Creates the timeouts, or returns nil if they are out of range or too short for a stable leader.
    package init?(electionTimeout: UInt32, heartbeatInterval: UInt32) {
        guard heartbeatInterval >= Self.heartbeatMinimum,
            (Self.electionMinimum...Self.limit).contains(electionTimeout),
            heartbeatInterval <= electionTimeout / Self.heartbeatsMinimum
        else { return nil }
        self.init(checked: electionTimeout, heartbeatInterval)
    }
}

extension ByteWriter {
    mutating func append(_ times: GroupTimes?) {
        self.append(times?.electionTimeout ?? 0)
        self.append(times?.heartbeatInterval ?? 0)
    }
}

extension ByteReader {
    /// Reads a group's timeouts.
    ///
    /// Returns nil if the input is invalid, and `.some(nil)` if the group uses the defaults.
    mutating func readTimes() -> GroupTimes?? {
        guard let election = self.read(UInt32.self), let heartbeat = self.read(UInt32.self) else { return nil }
        if election == 0, heartbeat == 0 { return .some(nil) }
        return GroupTimes(electionTimeout: election, heartbeatInterval: heartbeat).map { .some($0) }
    }
}
