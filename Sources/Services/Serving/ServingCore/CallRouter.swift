internal import CoreTypes
package import FluentSyntax

/// A state machine that selects a service instance for each call and decides whether to retry.
///
/// A call is retried only if it is known not to have started, or if its operation is idempotent. Times are in
/// milliseconds on a monotonic clock.
package struct CallRouter: Sendable {
    package enum Input: Sendable {
        /// A new call.
        ///
        /// If the service is unknown, the call waits until `graceEnd` for it to appear. A call with an empty operation
        /// name only waits for the service and invokes nothing.
        case call(id: UInt64, RemoteCall, deadline: Int64, graceEnd: Int64)
        case announced(Announcement, by: UInt32)
        case replied(attempt: UInt64, CallReply)
        /// A node was lost.
        ///
        /// `wereSent` is false if the pending messages are known not to have reached the node.
        case lost(UInt32, wereSent: Bool)
        case tick
    }

    package enum Effect: Hashable, Sendable {
        case send(attempt: UInt64, RemoteCall, to: UInt32, timeoutMilliseconds: Int64)
        case complete(id: UInt64, Result<[UInt8], CallFailure>)
    }

    private struct Peer {
        var announcement: Announcement
        var announcedAt: Int64
        var inFlight = 0
    }

    fileprivate struct Pending {
        let id: UInt64
        let call: RemoteCall
        let deadline: Int64
        let graceEnd: Int64

        /// The nodes that have rejected the call since it last left the wait queue.
        var refusers: [UInt32] = []
        var overloadCount = 0
        var lossCount = 0
    }

    private let itself: UInt32
    private var random: SplitMix64
    private var peers: [UInt32: Peer] = [:]
    private var lastAttempt: UInt64
    private var attempts: [UInt64: (pending: Pending, node: UInt32, isIdempotent: Bool)] = [:]

    /// Calls for which no instance is ready.
    private var waiting: [Pending] = []

    /// The services that ran only on lost nodes, each mapped to the end of its grace period.
    ///
    /// Until then, calls wait instead of failing.
    private var orphans: [String: Int64] = [:]

    package static let depthLimit = 16
    package static let pendingLimit = 65_536

    /// The announcement timeout.
    ///
    /// A node that sends no announcement for this long is considered lost.
    package static let silenceMilliseconds: Int64 = 4_000
    private static let orphanMilliseconds: Int64 = 10_000
    package static let retryMilliseconds: Int64 = 20
    private static let lossLimit = 3

    package init(itself: UInt32, seed: UInt64) {
        (self.itself, self.random) = (itself, SplitMix64(seed: seed))
        // Start at a random number, so that replies addressed to an earlier process cannot match new attempts.
        self.lastAttempt = self.random.next() >> 2
    }

    /// The latest announcement from each live node, including this node.
    package var announcements: [(node: UInt32, announcement: Announcement)] {
        self.peers.map { ($0.key, $0.value.announcement) }.sorted { $0.node < $1.node }
    }

    package var hasWaitingCalls: Bool { !self.waiting.isEmpty }

    package func isPending(attempt: UInt64) -> Bool { self.attempts[attempt] != nil }

    /// Returns the time by which the next tick is needed.
    package func nextTick(after now: Int64) -> Int64 {
        self.attempts.values.reduce(self.waiting.isEmpty ? .max : now + Self.retryMilliseconds) {
            min($0, $1.pending.deadline)
        }
    }

    package mutating func step(_ input: Input, at now: Int64) -> [Effect] {
        switch input {
        case .call(let id, let call, let deadline, let graceEnd):
            let pending = Pending(id: id, call: call, deadline: deadline, graceEnd: graceEnd)
            guard call.depth < Self.depthLimit else {
                return [
                    pending.failing(
                        .failed,
                        "calls are nested more than \(Self.depthLimit) levels deep; do services call each other in a "
                            + "cycle?"
                    )
                ]
            }
            guard self.attempts.count + self.waiting.count < Self.pendingLimit else {
                return [pending.failing(.unavailable, "this node already has \(Self.pendingLimit) calls in progress")]
            }
            return self.dispatch(pending, at: now)
        case .announced(let announcement, let node):
            let hasRestarted = self.peers[node].map { $0.announcement.incarnation != announcement.incarnation } ?? false
            let effects = hasRestarted ? self.lose(node, wereSent: true, at: now) : []
            self.peers[node] = Peer(
                announcement: announcement,
                announcedAt: now,
                inFlight: self.peers[node]?.inFlight ?? 0
            )
            for instance in announcement.instances { self.orphans[instance.service] = nil }
            return effects + self.dispatchWaiting(at: now)
        case .replied(let attempt, let reply): return self.conclude(attempt, reply, at: now)
        case .lost(let node, let wereSent): return self.lose(node, wereSent: wereSent, at: now)
        case .tick: return self.expire(at: now) + self.dispatchWaiting(at: now)
        }
    }

    private mutating func dispatch(_ pending: Pending, at now: Int64) -> [Effect] {
        let call = pending.call
        var (isDefined, hasOperation) = (false, false)
        var candidates: [(node: UInt32, rank: Int, isIdempotent: Bool)] = []
        for (node, peer) in self.peers {
            for instance in peer.announcement.instances
            where instance.service == call.service && instance.state != .failed {
                isDefined = true
                // The next version of a draining service may define the operation.
                hasOperation = hasOperation || instance.state == .draining || instance.operations[call.operation] != nil
                guard let isIdempotent = instance.operations[call.operation], !pending.refusers.contains(node),
                    let rank = instance.rank(forCallerOf: call.job)
                else { continue }
                candidates.append((node, rank, isIdempotent))
            }
        }
        let isOrphan = self.orphans[call.service].map { $0 > now } ?? false
        if call.operation.isEmpty, isDefined || isOrphan { return [.complete(id: pending.id, .success([]))] }
        guard isDefined || isOrphan || now < min(pending.graceEnd, pending.deadline) else {
            return [
                pending.failing(
                    .noSuchService,
                    "no running program defines the service \(call.service); 'weir services' lists the services"
                )
            ]
        }
        guard hasOperation || !isDefined else {
            return [pending.failing(.noSuchOperation, self.missingOperation(of: call))]
        }
        guard now < pending.deadline else { return [pending.failing(.unavailable, "no instance was ready in time")] }
        guard let best = candidates.map(\.rank).min() else {
            guard pending.overloadCount == 0 else {
                return [pending.failing(.unavailable, "every instance has reached its :max-in-flight limit")]
            }
            self.waiting.append(pending)
            return []
        }
        let chosen = self.choose(among: candidates.filter { $0.rank == best }.sorted { $0.node < $1.node })
        self.lastAttempt += 1
        self.attempts[self.lastAttempt] = (pending, chosen.node, chosen.isIdempotent)
        self.peers[chosen.node]?.inFlight += 1
        return [.send(attempt: self.lastAttempt, call, to: chosen.node, timeoutMilliseconds: pending.deadline - now)]
    }

    /// Picks two instances at random and returns the one with fewer calls in flight.
    private mutating func choose(
        among candidates: [(node: UInt32, rank: Int, isIdempotent: Bool)]
    ) -> (node: UInt32, rank: Int, isIdempotent: Bool) {
        guard candidates.count > 1 else { return candidates[0] }
        let first = Int.random(in: candidates.indices, using: &self.random)
        let second = (first + Int.random(in: 1..<candidates.count, using: &self.random)) % candidates.count
        let loads = (
            self.peers[candidates[first].node]?.inFlight ?? 0, self.peers[candidates[second].node]?.inFlight ?? 0
        )
        return candidates[loads.1 < loads.0 ? second : first]
    }

    private func missingOperation(of call: RemoteCall) -> String {
        let instances = self.peers.values.flatMap(\.announcement.instances).filter { $0.service == call.service }
        let names = Set(instances.flatMap(\.operations.keys)).sorted()
        return "the service has no such operation; available operations: "
            + "\(names.isEmpty ? "none" : names.joined(separator: ", "))"
    }

    private mutating func dispatchWaiting(at now: Int64) -> [Effect] {
        exchange(&self.waiting, with: []).flatMap { pending in
            var pending = pending
            pending.refusers = []
            return self.dispatch(pending, at: now)
        }
    }

    private mutating func conclude(_ attempt: UInt64, _ reply: CallReply, at now: Int64) -> [Effect] {
        guard let (known, node, isIdempotent) = self.attempts.removeValue(forKey: attempt) else { return [] }
        var pending = known
        self.peers[node]?.inFlight -= 1
        switch reply {
        case .value(let bytes): return [.complete(id: pending.id, .success(bytes))]
        case .failure(let failure): return [.complete(id: pending.id, .failure(failure))]
        case .refused(let isOverloaded): pending.overloadCount += isOverloaded ? 1 : 0
        case .interrupted:
            pending.lossCount += 1
            guard isIdempotent, pending.lossCount < Self.lossLimit else {
                return [
                    pending.failing(
                        .unavailable,
                        "the instance on node \(node) was lost, and the operation may have run"
                    )
                ]
            }
        }
        pending.refusers.append(node)
        return self.dispatch(pending, at: now)
    }

    private mutating func lose(_ node: UInt32, wereSent: Bool, at now: Int64) -> [Effect] {
        guard node != self.itself, let peer = self.peers.removeValue(forKey: node) else { return [] }
        let others = Set(self.peers.values.flatMap(\.announcement.instances).map(\.service))
        for instance in peer.announcement.instances where !others.contains(instance.service) {
            self.orphans[instance.service] = now + Self.orphanMilliseconds
        }
        let reply: CallReply = wereSent ? .interrupted : .refused(isOverloaded: false)
        return self.attempts.filter { $0.value.node == node }.keys.sorted().flatMap {
            self.conclude($0, reply, at: now)
        }
    }

    private mutating func expire(at now: Int64) -> [Effect] {
        self.orphans = self.orphans.filter { $0.value > now }
        let silent = self.peers.filter {
            !$0.value.announcement.instances.isEmpty && $0.value.announcedAt + Self.silenceMilliseconds <= now
        }
        var effects = silent.keys.sorted().flatMap { self.lose($0, wereSent: true, at: now) }
        for (attempt, late) in self.attempts.filter({ $0.value.pending.deadline <= now }).sorted(by: { $0.key < $1.key }
        ) {
            let failure = CallFailure(.timeout, "\(late.pending.call.name): the call to node \(late.node) timed out")
            effects += self.conclude(attempt, .failure(failure), at: now)
        }
        return effects
    }
}

extension CallRouter.Pending {
    fileprivate func failing(_ kind: CallFailure.Kind, _ reason: String) -> CallRouter.Effect {
        .complete(id: self.id, .failure(CallFailure(kind, "\(self.call.name): \(reason)")))
    }
}

extension AnnouncedInstance {
    /// Returns the routing rank of this instance, or nil if it does not accept calls from the given job.
    ///
    /// Calls are routed to the instances with the lowest rank.
    fileprivate func rank(forCallerOf job: UInt64) -> Int? {
        switch self.state {
        case .healthy: 0
        // These instances still accept calls, because a health check may itself call the service.
        case .unhealthy, .starting: 1
        case .draining: self.job == job ? 0 : nil
        case .failed: nil
        }
    }
}
