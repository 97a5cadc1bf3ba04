/// A state machine that assigns connections to calls and decides when to open and close them.
///
/// A connection serves one call at a time. If none is available, calls wait in FIFO order.
package struct ConnectionPool: Sendable {
    package typealias CallID = UInt64
    package typealias ConnectionID = UInt64

    package struct Limits: Sendable {
        package var connectionCount = 512
        package var connectionCountPerOrigin = 128

        /// The maximum number of waiting calls, in total and per origin.
        ///
        /// Further calls are rejected.
        package var waitingCount = 16_384
        package var waitingCountPerOrigin = 4_096

        package init() {}
    }

    package enum Input: Hashable, Sendable {
        case acquire(CallID, Origin)
        /// A call that was waiting for a connection has been cancelled.
        case cancel(CallID, Origin)
        /// A connection has finished its call and can serve another one.
        case release(ConnectionID)
        /// A connection has been closed or could not be opened.
        case remove(ConnectionID)
    }

    package enum Effect: Hashable, Sendable {
        case open(ConnectionID, for: CallID)
        case reuse(ConnectionID, for: CallID)
        /// Closes an idle connection to make room for a connection to another origin.
        case evict(ConnectionID)
        case refuse(CallID)
    }

    private struct Group: Sendable {
        var connectionCount = 0
        var waiting: [(ticket: UInt64, call: CallID)] = []
    }

    private let limits: Limits
    private var groups: [Origin: Group] = [:]
    private var origins: [ConnectionID: Origin] = [:]

    /// The idle connections, least recently used first.
    private var idle: [(id: ConnectionID, origin: Origin)] = []
    private var waitingCount = 0

    /// The counter that generates both connection IDs and the sequence numbers of waiting calls.
    private var serial: UInt64 = 0

    package init(limits: Limits) { self.limits = limits }

    package var isEmpty: Bool { self.groups.isEmpty }

    package mutating func step(_ input: Input) -> [Effect] {
        switch input {
        case .acquire(let call, let origin):
            let effects = self.assign(call, origin)
            return effects.isEmpty ? self.enqueue(call, origin) : effects
        case .cancel(let call, let origin):
            guard let index = self.groups[origin]?.waiting.firstIndex(where: { $0.call == call }) else { return [] }
            self.dequeue(at: index, origin)
            return []
        case .release(let id):
            guard let origin = self.origins[id] else { return [] }
            self.idle.append((id, origin))
            return self.admitWaitingCall()
        case .remove(let id):
            self.remove(id)
            return self.admitWaitingCall()
        }
    }

    /// Assigns a connection to a call.
    ///
    /// Returns no effects if the call has to wait.
    private mutating func assign(_ call: CallID, _ origin: Origin) -> [Effect] {
        // The server is least likely to have closed the most recently used connection.
        if let index = self.idle.lastIndex(where: { $0.origin == origin }) {
            return [.reuse(self.idle.remove(at: index).id, for: call)]
        }
        guard self.groups[origin]?.connectionCount ?? 0 < self.limits.connectionCountPerOrigin else { return [] }
        var effects: [Effect] = []
        if self.origins.count >= self.limits.connectionCount {
            guard let oldest = self.idle.first?.id else { return [] }
            self.remove(oldest)
            effects.append(.evict(oldest))
        }
        self.serial += 1
        self.origins[self.serial] = origin
        self.groups[origin, default: Group()].connectionCount += 1
        return effects + [.open(self.serial, for: call)]
    }

    private mutating func enqueue(_ call: CallID, _ origin: Origin) -> [Effect] {
        guard self.waitingCount < self.limits.waitingCount,
            self.groups[origin]?.waiting.count ?? 0 < self.limits.waitingCountPerOrigin
        else { return [.refuse(call)] }
        self.serial += 1
        self.waitingCount += 1
        self.groups[origin, default: Group()].waiting.append((self.serial, call))
        return []
    }

    private mutating func dequeue(at index: Int, _ origin: Origin) {
        self.groups[origin]?.waiting.remove(at: index)
        self.waitingCount -= 1
        self.removeIfUnused(origin)
    }

    private mutating func remove(_ id: ConnectionID) {
        guard let origin = self.origins.removeValue(forKey: id) else { return }
        self.idle.removeAll { $0.id == id }
        self.groups[origin]?.connectionCount -= 1
        self.removeIfUnused(origin)
    }

    private mutating func removeIfUnused(_ origin: Origin) {
        if let group = self.groups[origin], group.connectionCount == 0, group.waiting.isEmpty {
            self.groups[origin] = nil
        }
    }

    /// Assigns a connection to the oldest waiting call that can proceed.
    ///
    /// Each pool event frees at most one connection, so at most one call is admitted.
    private mutating func admitWaitingCall() -> [Effect] {
        guard self.waitingCount > 0 else { return [] }
        var oldest: (ticket: UInt64, call: CallID, origin: Origin)?
        for (origin, group) in self.groups {
            guard let first = group.waiting.first, first.ticket < oldest?.ticket ?? .max,
                group.connectionCount < self.limits.connectionCountPerOrigin || self.idle.last?.origin == origin
            else { continue }
            oldest = (first.ticket, first.call, origin)
        }
        guard let oldest else { return [] }
        let effects = self.assign(oldest.call, oldest.origin)
        if !effects.isEmpty { self.dequeue(at: 0, oldest.origin) }
        return effects
    }
}
