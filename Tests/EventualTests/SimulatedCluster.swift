import CoreTypes
import Engine
import FluentSyntax

@testable import EventualCore

/// Replicas with a virtual clock, disks and a network, through which messages and records pass as bytes.
struct SimulatedCluster {
    /// A fault in the shell or on the wire that the checks of the simulation must detect.
    enum PlantedBug: CaseIterable {
        case sendsBeforeSync
        case repairOmitsRemovals
        case handoffOmitsEntries
        case messagesOmitClock
        case restartForgetsSequence
    }

    struct Node {
        var replica: EventualReplica
        var isUp = true
        var inputs: [EventualReplica.Input] = []
        var disk: [[UInt8]] = []
        var syncedCount = 0

        /// The differences between the virtual time and the two clocks of the node.
        var clockOffset: Int64 = 0
        var wallOffset: Int64 = 0

        /// The highest stamp of any put that this node has performed or learned of through a chain of messages.
        var knownStamp: UInt64 = 0
    }

    private struct Packet {
        let arrival: Int64
        let source: UInt32
        let target: UInt32
        let bytes: [UInt8]
        let knownStamp: UInt64
    }

    static let tickMilliseconds: Int64 = 20

    var random: SplitMix64
    var nodes: [UInt32: Node] = [:]
    var time: Int64 = 0
    var bug: PlantedBug?

    /// The directions in which all messages are lost, as source and target.
    var cuts: Set<[UInt32]> = []
    var lossPercent = 0
    var duplicationPercent = 0
    var delayTicks = 1
    private(set) var sentBytes = 0
    private(set) var warnings: [String] = []
    private(set) var replies: [UInt64: Result<[EventualRow], EvaluationError.Code>] = [:]
    private var packets: [Packet] = []
    private var lastRequest: UInt64 = 0

    init(nodeCount: UInt32, seed: UInt64 = 1) {
        self.random = SplitMix64(seed: seed)
        for number in 1...nodeCount {
            var replica = EventualReplica(node: number, seed: self.random.next())
            replica.use(EventualMembers(replicas: Array(1...nodeCount)))
            self.nodes[number] = Node(replica: replica)
        }
    }

    subscript(number: UInt32) -> Node {
        get {
            guard let node = self.nodes[number] else { preconditionFailure("there is no node \(number)") }
            return node
        }
        set { self.nodes[number] = newValue }
    }

    var numbers: [UInt32] { self.nodes.keys.sorted() }

    func moment(of number: UInt32) -> EventualReplica.Moment {
        let wall = 1_700_000_000_000 + self.time + self[number].wallOffset
        return EventualReplica.Moment(now: self.time + self[number].clockOffset, wall: wall)
    }

    // MARK: Time

    mutating func run(milliseconds: Int64) {
        for _ in 0..<(milliseconds / Self.tickMilliseconds) { self.tick() }
    }

    mutating func tick() {
        self.time += Self.tickMilliseconds
        let due = self.packets.filter { $0.arrival <= self.time }
        self.packets.removeAll { [time] in $0.arrival <= time }
        for packet in due where self[packet.target].isUp {
            guard let message = try? EventualMessage(packet.bytes, now: self.moment(of: packet.target).now) else {
                preconditionFailure("a node cannot read a message")
            }
            self.nodes[packet.target]?.inputs.append(.received(message, from: packet.source))
            self[packet.target].knownStamp = max(self[packet.target].knownStamp, packet.knownStamp)
        }
        for number in self.numbers where self[number].isUp { self.step(number) }
    }

    private mutating func step(_ number: UInt32, crashesBeforeWrite: Bool = false) {
        let (inputs, moment) = (self[number].inputs, self.moment(of: number))
        self.nodes[number]?.inputs = []
        guard let output = self.nodes[number]?.replica.step(inputs, at: moment) else { return }
        for (request, result) in output.replies { self.replies[request] = result }
        self.warnings += output.warnings
        if !crashesBeforeWrite {
            self.nodes[number]?.disk += output.records.map(\.encoded)
            if output.needsSync { self[number].syncedCount = self[number].disk.count }
        }
        guard !crashesBeforeWrite || self.bug == .sendsBeforeSync else { return }
        for (target, message) in output.messages { self.send(self.tampered(message), from: number, to: target) }
    }

    private mutating func send(_ message: EventualMessage, from source: UInt32, to target: UInt32) {
        let bytes = message.encoded(now: self.moment(of: source).now)
        self.sentBytes += bytes.count
        guard !self.cuts.contains([source, target]), !self.random.chance(percent: self.lossPercent) else { return }
        for _ in 0..<(self.random.chance(percent: self.duplicationPercent) ? 2 : 1) {
            let arrival = self.time + Self.tickMilliseconds * Int64(1 + self.random.next(in: 0..<self.delayTicks))
            self.packets.append(
                Packet(
                    arrival: arrival,
                    source: source,
                    target: target,
                    bytes: bytes,
                    knownStamp: self[source].knownStamp
                )
            )
        }
    }

    private func tampered(_ original: EventualMessage) -> EventualMessage {
        var message = original
        if self.bug == .messagesOmitClock { message.stamp = 0 }
        for index in message.sections.indices {
            guard case .page(var delta, let ticket, let handoff) = message.sections[index].body else { continue }
            if self.bug == .repairOmitsRemovals { delta.removed = DotSet() }
            if self.bug == .handoffOmitsEntries, handoff != 0 { delta.entries = [] }
            message.sections[index].body = .page(delta, ticket: ticket, handoff: handoff)
        }
        return message
    }

    // MARK: Faults

    mutating func isolate(_ number: UInt32) {
        for other in self.numbers { self.cuts.formUnion([[number, other], [other, number]]) }
    }

    /// Cuts the power in the middle of a step, which loses the writes since the last step and some unsynced records.
    mutating func crash(_ number: UInt32) {
        self.step(number, crashesBeforeWrite: true)
        let kept = self.random.next(in: self[number].syncedCount..<(self[number].disk.count + 1))
        self.nodes[number]?.disk.removeSubrange(kept...)
        self[number].isUp = false
    }

    mutating func restart(_ number: UInt32) {
        var replica = EventualReplica(node: number, seed: self.random.next())
        for bytes in self[number].disk {
            guard var record = try? EventualRecord(bytes) else { preconditionFailure("a node cannot read its record") }
            if self.bug == .restartForgetsSequence, case .shard(let name, let delta, _, let hasCounted) = record.content
            {
                record.content = .shard(name, delta, issued: 0, hasCounted: hasCounted)
            }
            replica.restore(record)
        }
        let now = replica.restoredMoment?.now ?? 0
        replica.start(isComplete: true, now: now)
        let old = self[number]
        self[number] = Node(replica: replica, disk: old.disk, syncedCount: old.disk.count)
        (self[number].clockOffset, self[number].wallOffset) = (now - self.time, old.wallOffset)
    }

    /// Replaces the log of a node by a snapshot.
    mutating func compact(_ number: UInt32) {
        guard !self[number].replica.isDirty, !self[number].replica.collections.isEmpty else { return }
        var cursor = EventualReplica.SnapshotCursor()
        var disk: [[UInt8]] = []
        while let part = self[number].replica.snapshot(from: &cursor) { disk += part.map(\.encoded) }
        (self[number].disk, self[number].syncedCount) = (disk, disk.count)
    }

    // MARK: Calls

    mutating func open(_ collection: EventualCollection, on number: UInt32) -> Int {
        self.nodes[number]?.replica.index(of: collection) ?? -1
    }

    mutating func submit(
        _ operation: EventualReplica.Operation,
        _ collection: EventualCollection,
        on node: UInt32
    ) -> UInt64 {
        let index = self.open(collection, on: node)
        self.lastRequest += 1
        self.nodes[node]?.inputs.append(.request(self.lastRequest, collection: index, operation))
        return self.lastRequest
    }

    mutating func request(
        _ operation: EventualReplica.Operation,
        _ collection: EventualCollection,
        on node: UInt32
    ) throws -> [EventualRow] {
        let request = self.submit(operation, collection, on: node)
        for _ in 0..<1_000 where self.replies[request] == nil { self.tick() }
        return try (self.replies[request] ?? .failure(.cancelled)).get()
    }

    mutating func write(
        _ change: EventualChange,
        _ key: [UInt8],
        _ collection: EventualCollection,
        on node: UInt32
    ) throws {
        let (index, moment) = (self.open(collection, on: node), self.moment(of: node))
        guard try self.nodes[node]?.replica.write(change, to: key, in: index, at: { moment }) == false else { return }
        _ = try self.request(.write(key, change, isChecked: true), collection, on: node)
    }

    mutating func read(_ key: [UInt8], _ collection: EventualCollection, on node: UInt32) throws -> EventualValue? {
        let (index, now) = (self.open(collection, on: node), self.moment(of: node).now)
        if let value = self[node].replica.read(key, in: index, now: { now }) { return value }
        return try self.request(.read(key), collection, on: node).first?.value
    }

    mutating func readEverywhere(_ key: [UInt8], _ collection: EventualCollection) throws -> Set<EventualValue?> {
        var values: Set<EventualValue?> = []
        for number in self.numbers { values.insert(try self.read(key, collection, on: number)) }
        return values
    }
}
