import CoreTypes

/// The gossip protocol of one cluster member, as a pure state machine.
///
/// It probes the other members in turn, suspects those that do not respond, and exchanges updates with all of them. Its
/// results are only suspicions, because the voters decide which nodes are down. Monitored members are also sent
/// heartbeats, which a phi accrual detector evaluates.
///
/// ## Order of calls
/// Inputs may arrive in any order. The first tick sets the clock, and there must be several ticks per probe timeout.
///
/// Source: Das, Gupta, Motivala, "SWIM: Scalable Weakly-consistent Infection-style Process Group Membership Protocol",
/// DSN 2002; Dadgar, Phillips, Currey, "Lifeguard: Local Health Awareness for More Accurate Failure Detection",
/// DSN-W 2018.
package struct GossipMember: Sendable {
    package enum Input: Sendable {
        /// Advances the clock to `now`, which is monotonic time in milliseconds.
        case tick(now: Int64)
        case received(GossipMessage)
        /// Replaces the seed nodes, and contacts those that are new.
        case join([NodeID])
        /// Makes this node leave gracefully.
        case leave
        /// A connection was reset or refused, so the machine is reachable but the process has exited.
        case refused(NodeID)
        /// The voters removed a member from the cluster, so its record is deleted.
        case removed(NodeID)
        /// Replaces the set of members that are monitored with heartbeats.
        case monitor([NodeID])
        /// Other traffic arrived from a member, which shows that the member is alive.
        case traffic(from: NodeID)
        /// A relayed record arrived without a signature.
        ///
        /// It is not trusted, but may prompt a direct ping to the member that it describes.
        case unverified(MemberRecord)
    }

    package enum Effect: Hashable, Sendable {
        case send(GossipMessage)
        /// The status of a member has changed.
        case changed(MemberRecord)
    }

    struct Peer: Sendable {
        var record: MemberRecord
        var suspicion: Suspicion?

        /// Another member's report that this one is unreachable, and the time until which it can be refuted.
        var challenge: (record: MemberRecord, deadline: Int64)?
    }

    struct Probe: Sendable {
        let target: NodeID
        let sequence: UInt64
        let indirectAt: Int64
        let deadline: Int64
        var isIndirect = false
        var isAcknowledged = false

        /// The number of members that were asked to probe indirectly.
        ///
        /// `replyCount` is the number that replied.
        var askedCount = 0
        var replyCount = 0
    }

    /// An indirect probe on behalf of another member.
    struct Relay: Sendable {
        let sequence: UInt64
        let target: NodeID
        let asker: NodeID
        let askerSequence: UInt64
        let deadline: Int64
    }

    /// The maximum amount by which one accusation can increase a member's refutation number (SWIM's incarnation
    /// number).
    ///
    /// The limit prevents an accuser from exhausting the range of numbers.
    static let refutationStepLimit: UInt64 = 1 << 32

    package let id: NodeID
    package let configuration: GossipConfiguration

    /// The local health score, where 0 is healthy.
    ///
    /// Each point lengthens the probe interval and timeout.
    package private(set) var awareness = 0
    package private(set) var refutation: UInt64
    package private(set) var hasLeft = false

    var random: SplitMix64
    var now: Int64 = 0
    var effects: [Effect] = []

    /// The other members, by ID.
    var peers: [NodeID: Peer] = [:]
    var updates: UpdateQueue
    var probe: Probe?
    var relays: [Relay] = []
    var heartbeats: HeartbeatMonitor
    var nextHeartbeatAt: Int64 = 0
    private var sequence: UInt64
    private var probeOrder: [NodeID] = []
    private var nextProbeAt: Int64 = 0
    private var nextSyncAt: Int64 = 0
    private var seeds: Set<NodeID> = []

    /// Creates a member.
    ///
    /// `startCount` is the number of times that the process has started. Each run uses its own range of refutation
    /// numbers, so its first record overrides all records from earlier runs.
    package init(
        id: NodeID,
        configuration: GossipConfiguration = GossipConfiguration(),
        seed: UInt64,
        startCount: UInt64 = 0
    ) {
        self.id = id
        self.refutation = startCount << 20
        self.sequence = seed >> 2
        self.heartbeats = HeartbeatMonitor(configuration: configuration)
        self.configuration = configuration
        self.random = SplitMix64(seed: seed)
        self.updates = UpdateQueue(limit: configuration.membersLimit)
    }

    /// The other members, ordered by ID.
    package var members: [MemberRecord] { self.peers.values.map(\.record).sorted { $0.id < $1.id } }

    /// The record that describes this member.
    package var ownRecord: MemberRecord {
        MemberRecord(id: self.id, status: self.hasLeft ? .left : .alive, refutation: self.refutation)
    }

    /// Applies one input and returns the resulting effects, in the order in which they must be performed.
    package mutating func step(_ input: Input) -> [Effect] {
        switch input {
        case .tick(let now): self.tick(now)
        case .received(let message): self.receive(message)
        case .join(let seeds): self.join(seeds)
        case .leave: self.leave()
        case .refused(let node): self.declareUnreachable(node)
        case .removed(let node): (self.peers[node], self.seeds) = (nil, self.seeds.subtracting([node]))
        case .monitor(let nodes): self.heartbeats.monitor(nodes.filter { self.peers[$0] != nil })
        case .traffic(let node): self.heartbeats.noteTraffic(from: node)
        case .unverified(let record): self.verify(record)
        }
        defer { self.effects = [] }
        return self.effects
    }

    private var memberCount: Int { self.peers.values.count { $0.record.status != .left } + 1 }

    // MARK: Time

    private mutating func tick(_ now: Int64) {
        self.heartbeats.advance(by: max(0, now - self.now))
        self.now = max(self.now, now)
        self.expireChallenges()
        self.expireSuspicions()
        self.expireRelays()
        self.advanceProbe()
        guard !self.hasLeft else { return }
        self.checkHeartbeats()
        if self.now >= self.nextProbeAt { self.beginProbe() }
        if self.now >= self.nextSyncAt {
            self.nextSyncAt = self.now + self.configuration.syncInterval
            self.syncWithRandomMember()
        }
    }

    /// Scales a timeout or interval by the local health score, so that an unhealthy member is slower to suspect others
    /// (Lifeguard).
    private func stretched(_ time: Int64) -> Int64 { time * Int64(self.awareness + 1) }

    private mutating func adjustAwareness(_ change: Int) {
        self.awareness = max(0, min(self.configuration.awarenessMaximum, self.awareness + change))
    }

    // MARK: Probing

    /// Returns the next member to probe.
    ///
    /// Each round visits every member once in random order, so no member waits longer than two rounds (SWIM §4.3).
    private mutating func nextTarget() -> NodeID? {
        for _ in 0..<2 {
            while let target = self.probeOrder.popLast() {
                if let peer = self.peers[target], peer.record.status != .left { return target }
            }
            self.probeOrder = self.peers.keys.sorted()
            self.probeOrder.shuffle(using: &self.random)
        }
        return nil
    }

    private mutating func beginProbe() {
        self.nextProbeAt = self.now + self.stretched(self.configuration.probeInterval)
        guard self.probe == nil, let target = self.nextTarget() else { return }
        let sequence = self.nextSequence()
        self.probe = Probe(
            target: target,
            sequence: sequence,
            indirectAt: self.now + self.stretched(self.configuration.probeTimeout),
            deadline: self.nextProbeAt
        )
        self.send(.ping(sequence: sequence), to: target)
    }

    mutating func nextSequence() -> UInt64 {
        self.sequence += 1
        return self.sequence
    }

    /// Asks other members to probe a target, and returns how many were asked.
    @discardableResult
    mutating func requestProbes(of target: NodeID, sequence: UInt64) -> Int {
        let helpers = self.others(than: target, count: self.configuration.indirectProbeCount)
        let relayed = RelayedProbe(requester: self.id, target: target, sequence: sequence)
        for helper in helpers {
            self.send(.pingRequest(target: target, sequence: sequence), to: helper, relayed: relayed)
        }
        return helpers.count
    }

    private mutating func advanceProbe() {
        guard var probe = self.probe else { return }
        if !probe.isAcknowledged, !probe.isIndirect, self.now >= probe.indirectAt {
            probe.isIndirect = true
            probe.askedCount = self.requestProbes(of: probe.target, sequence: probe.sequence)
        }
        self.probe = probe
        guard self.now >= probe.deadline else { return }
        self.probe = nil
        // Heartbeats are more reliable than probes, because a probe also fails if this member was paused.
        guard !probe.isAcknowledged, !self.heartbeats.contains(probe.target) else { return }
        // If the members that were asked to probe did not reply either, this member may itself be unreachable.
        self.adjustAwareness(probe.askedCount == 0 ? 1 : probe.askedCount - probe.replyCount)
        self.suspect(probe.target)
    }

    private mutating func others(than target: NodeID, count: Int) -> [NodeID] {
        var candidates = self.peers.values.filter { $0.record.status == .alive && $0.record.id != target }.map(
            \.record.id
        )
        candidates.sort()
        candidates.shuffle(using: &self.random)
        return Array(candidates.prefix(count))
    }

    private mutating func expireRelays() {
        for relay in self.relays where self.now >= relay.deadline {
            self.send(.negativeAcknowledgement(sequence: relay.askerSequence), to: relay.asker)
        }
        self.relays.removeAll { self.now >= $0.deadline }
    }

    // MARK: Suspecting

    private mutating func suspect(_ node: NodeID) {
        guard let record = self.accusation(.suspect, of: node) else { return }
        if self.peers[node]?.record.status == .suspect { self.confirm(record) } else { self.set(record) }
    }

    /// Returns a record in which this member reports the given node as unresponsive, or nil if the node is unknown or
    /// already considered unreachable.
    private func accusation(_ status: MemberRecord.Status, of node: NodeID) -> MemberRecord? {
        guard let known = self.peers[node]?.record, known.status == .alive || known.status == .suspect else {
            return nil
        }
        return MemberRecord(id: node, status: status, refutation: known.refutation, accuser: self.id)
    }

    /// Records an independent confirmation of a suspicion, and disseminates it if it is new.
    private mutating func confirm(_ record: MemberRecord) {
        guard let accuser = record.accuser, self.peers[record.id]?.suspicion?.confirm(accuser) == true else { return }
        self.updates.add(record)
    }

    private mutating func expireSuspicions() {
        let expired = self.peers.filter { [now = self.now] in $0.value.suspicion.map { now >= $0.deadline } ?? false }
        for node in expired.keys.sorted() { self.declareUnreachable(node) }
    }

    mutating func declareUnreachable(_ node: NodeID) {
        if let record = self.accusation(.unreachable, of: node) { self.set(record) }
    }

    /// Stores and disseminates a member record, and starts or cancels the suspicion timer.
    mutating func set(_ record: MemberRecord) {
        let before = self.peers[record.id]
        guard before != nil || self.peers.count < self.configuration.membersLimit else { return }
        var peer = Peer(record: record, challenge: before?.challenge)
        if record.status == .suspect {
            peer.suspicion = Suspicion(
                by: record.accuser ?? self.id,
                at: self.now,
                memberCount: self.memberCount,
                configuration: self.configuration
            )
        }
        if before?.record.status == .unreachable, record.status == .alive { self.heartbeats.restart(record.id) }
        self.peers[record.id] = peer
        self.updates.add(record)
        if before?.record.status != record.status { self.effects.append(.changed(record)) }
    }

    // MARK: Updates

    private mutating func take(_ record: MemberRecord) {
        guard record.id != self.id else { return self.refute(record) }
        guard let known = self.peers[record.id]?.record else {
            // An accusation must not add an unknown member, because it could name a later incarnation and so evict the
            // real one.
            guard record.status == .alive else { return }
            // An earlier incarnation of a node is obsolete as soon as a later one is known.
            if let other = self.peers.keys.first(where: { $0.node == record.id.node }) {
                guard other.incarnation < record.id.incarnation else { return }
                self.peers[other] = nil
            }
            return self.set(record)
        }
        if record.isAccusation {
            guard record.refutation <= Self.furthestStep(from: known.refutation) else { return }
            // Trust the local heartbeat detector over an accuser, which may itself have been partitioned.
            guard !self.heartbeats.contains(record.id) else {
                if record.overrides(known) { self.ping(record.id, about: [record]) }
                return
            }
            if record.status == .unreachable, known.status != .unreachable { return self.challenge(record) }
        }
        if record.overrides(known) {
            self.set(record)
        } else if record.status == .suspect, known.status == .suspect, record.refutation == known.refutation {
            self.confirm(record)
        }
    }

    private static func furthestStep(from refutation: UInt64) -> UInt64 {
        min(refutation, .max - 1 - Self.refutationStepLimit) + Self.refutationStepLimit
    }

    /// Pings a suspected member directly if an unsigned record claims that the member has refuted the suspicion.
    private mutating func verify(_ record: MemberRecord) {
        guard record.status == .alive, let known = self.peers[record.id]?.record, known.isAccusation,
            record.overrides(known)
        else { return }
        self.ping(record.id, about: [known])
    }

    /// Refutes an accusation against this member by announcing that it is alive with a higher refutation number (SWIM
    /// §4.2).
    private mutating func refute(_ record: MemberRecord) {
        guard !self.hasLeft, record.status != .alive else { return }
        if record.refutation >= self.refutation {
            self.refutation = min(record.refutation, Self.furthestStep(from: self.refutation)) + 1
            // This member was suspected, so it may have been responding too slowly.
            self.adjustAwareness(1)
        }
        // Announce the refutation again if necessary, because the sender evidently has not seen it.
        self.updates.add(self.ownRecord)
    }

    // MARK: Joining and leaving

    /// Contacts the seeds that are new.
    ///
    /// Only a member that has just started exchanges the full state, and only with a few seeds. The others get a ping
    /// with this member's record, so that the cost of a join is linear in the number of members.
    private mutating func join(_ seeds: [NodeID]) {
        let new = seeds.filter { $0 != self.id && !self.seeds.contains($0) }
        let syncCount = self.seeds.isEmpty ? self.configuration.indirectProbeCount : 0
        self.seeds = Set(seeds).subtracting([self.id])
        for (place, seed) in new.enumerated() {
            if place < syncCount {
                self.send(.sync(isReply: false), to: seed, updates: self.everything)
            } else {
                self.send(.ping(sequence: self.nextSequence()), to: seed, updates: [self.ownRecord])
            }
            // Probe the seed even before it replies, so that an unresponsive seed is also detected.
            self.take(MemberRecord(id: seed))
        }
    }

    private mutating func leave() {
        self.hasLeft = true
        self.updates.add(self.ownRecord)
        for helper in self.others(than: self.id, count: self.configuration.indirectProbeCount) {
            self.send(.sync(isReply: false), to: helper, updates: self.everything)
        }
    }

    private var everything: [MemberRecord] { [self.ownRecord] + self.members }

    /// Exchanges the full state with a random member.
    ///
    /// Unreachable members and seeds are included, so that a network partition heals regardless of its duration.
    private mutating func syncWithRandomMember() {
        let known = self.peers.values.filter { $0.record.status != .left }.map(\.record.id)
        let candidates = self.seeds.union(known).sorted()
        guard !candidates.isEmpty else { return }
        let target = candidates[self.random.next(in: 0..<candidates.count)]
        self.send(.sync(isReply: false), to: target, updates: self.everything)
    }

    // MARK: Messages

    private mutating func receive(_ message: GossipMessage) {
        guard message.receiver == self.id, message.sender != self.id else { return }
        for record in message.updates.prefix(self.configuration.membersLimit) { self.take(record) }
        switch message.body {
        case .ping(Self.heartbeatSequence): self.acknowledge(heartbeat: message)
        case .acknowledgement(Self.heartbeatSequence): self.heartbeatAcknowledged(by: message.sender)
        case .ping(let sequence):
            var relayed = message.relayed?.target == self.id ? message.relayed : nil
            relayed?.signature = nil
            self.send(.acknowledgement(sequence: sequence), to: message.sender, relayed: relayed)
        case .acknowledgement(let sequence): self.acknowledged(sequence, in: message)
        case .pingRequest(let target, let sequence): self.relay(target, sequence, for: message)
        case .negativeAcknowledgement(let sequence):
            if self.probe?.sequence == sequence { self.probe?.replyCount += 1 }
        case .sync(let isReply):
            if !isReply { self.send(.sync(isReply: true), to: message.sender, updates: self.everything) }
        }
    }

    /// Returns whether an acknowledgement proves that the target itself responded to this probe.
    private func isAuthentic(_ message: GossipMessage, _ sequence: UInt64, of target: NodeID) -> Bool {
        guard self.configuration.requiresSignedRelays, message.sender != target else { return true }
        guard let relayed = message.relayed else { return false }
        return relayed.requester == self.id && relayed.target == target && relayed.sequence == sequence
    }

    private mutating func acknowledged(_ sequence: UInt64, in message: GossipMessage) {
        let sender = message.sender
        if let probe = self.probe, probe.sequence == sequence {
            if probe.target != sender { self.probe?.replyCount += 1 }
            if !probe.isAcknowledged, self.isAuthentic(message, sequence, of: probe.target) {
                self.adjustAwareness(-1)
                self.probe?.isAcknowledged = true
            }
        }
        if let target = self.heartbeats.target(ofRelayed: sequence), self.isAuthentic(message, sequence, of: target) {
            self.heartbeatAcknowledged(by: target, relayed: sequence)
        }
        for relay in self.relays where relay.sequence == sequence && relay.target == sender {
            self.send(.acknowledgement(sequence: relay.askerSequence), to: relay.asker, relayed: message.relayed)
        }
        self.relays.removeAll { $0.sequence == sequence && $0.target == sender }
    }

    private mutating func relay(_ target: NodeID, _ sequence: UInt64, for request: GossipMessage) {
        guard self.relays.count < self.configuration.membersLimit else { return }
        let own = self.nextSequence()
        self.relays.append(
            Relay(
                sequence: own,
                target: target,
                asker: request.sender,
                askerSequence: sequence,
                deadline: self.now + self.configuration.probeTimeout
            )
        )
        self.send(.ping(sequence: own), to: target, relayed: request.relayed)
    }

    mutating func send(
        _ body: GossipMessage.Body,
        to receiver: NodeID,
        updates: [MemberRecord]? = nil,
        relayed: RelayedProbe? = nil
    ) {
        let freshUpdates = updates ?? self.freshUpdates(for: receiver)
        var message = GossipMessage(sender: self.id, receiver: receiver, body: body, updates: freshUpdates)
        message.relayed = relayed
        self.effects.append(.send(message))
    }

    /// Returns the updates to piggyback on a message.
    ///
    /// A suspected receiver is always sent the accusation against it, so that it can refute it early (Lifeguard's buddy
    /// system).
    private mutating func freshUpdates(for receiver: NodeID) -> [MemberRecord] {
        let times = Int(
            (Double(self.configuration.transmitMultiplier) * Logarithm.ofTen(self.memberCount + 1)).rounded(.up)
        )
        var freshUpdates = self.updates.take(self.configuration.updatesPerMessageLimit, times: max(1, times))
        if let record = self.peers[receiver]?.record, record.status != .alive, !freshUpdates.contains(record) {
            freshUpdates.append(record)
        }
        return freshUpdates
    }
}
