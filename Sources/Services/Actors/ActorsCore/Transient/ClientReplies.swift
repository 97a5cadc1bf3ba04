package import Engine

/// The pending requests of the in-process client, and the replies that it has not collected.
package struct ClientReplies: Sendable {
    /// The most recent request.
    ///
    /// It is stored separately to avoid hashing, because most clients wait for a reply before they send the next
    /// request.
    private var newest: (request: ActorRequest, reply: ActorReply?)?
    private var older: [ActorRequest: ActorReply?] = [:]

    /// The maximum number of tracked requests.
    ///
    /// Replies to further requests are stored in the log.
    private static let limit = 100_000

    package init() {}

    package mutating func expect(_ request: ActorRequest) {
        guard self.older.count < Self.limit else { return }
        if let newest = self.newest { self.older[newest.request] = .some(newest.reply) }
        self.newest = (request, nil)
    }

    /// Stores a reply unless the request already has one.
    ///
    /// - Returns: False if the request is not being tracked.
    package mutating func add(_ reply: ActorReply, to request: ActorRequest) -> Bool {
        if let newest = self.newest, newest.request == request {
            self.newest = (request, newest.reply ?? reply)
            return true
        }
        guard let place = self.older.index(forKey: request) else { return false }
        self.older.values[place] = self.older.values[place] ?? reply
        return true
    }

    /// Removes and returns the reply to a request, or returns nil if it has not arrived.
    package mutating func take(_ request: ActorRequest) -> ActorReply? {
        if let newest = self.newest, newest.request == request {
            if newest.reply != nil { self.newest = nil }
            return newest.reply
        }
        guard let place = self.older.index(forKey: request), self.older.values[place] != nil else { return nil }
        return self.older.remove(at: place).value
    }

    package mutating func forget(_ request: ActorRequest) {
        if self.newest?.request == request { self.newest = nil } else { self.older[request] = nil }
    }
}
