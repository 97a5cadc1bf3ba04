/// A reply cache for commands that the sender resends until they have completed.
struct RememberedReplies<Key: Hashable & Sendable>: Sendable {
    private var replies: [Key: NodeReply] = [:]

    /// The keys in order of insertion.
    private var keys: [Key] = []
    private let limit: Int

    /// Creates a cache that evicts the oldest entries when it has more than `limit`.
    init(limit: Int) {
        self.limit = limit
    }

    /// The reply to a command, or nil if the command was never started or has been evicted.
    subscript(key: Key) -> NodeReply? { self.replies[key] }

    /// The number of commands that are still in progress.
    var workingCount: Int { self.replies.values.count { $0 == .working } }

    mutating func begin(_ key: Key) {
        if self.keys.count == self.limit { self.replies[self.keys.removeFirst()] = nil }
        self.keys.append(key)
        self.replies[key] = .working
    }

    mutating func end(_ key: Key, with reply: NodeReply) {
        if self.replies[key] != nil { self.replies[key] = reply }
    }
}
