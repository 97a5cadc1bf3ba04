/// Operations for starting, stopping and inspecting the actors of a shard.
extension ActorShard {
    /// Whether the shard has enough memory to start new actors and to let actor states grow.
    package var hasCapacity: Bool { self.cells.byteCount &* self.setting.shardCount < ActorLimits.transientBytes }

    package static var fullReason: String {
        "the state of transient actors on this node has reached the limit of \(ActorLimits.transientBytes >> 30) GiB; "
            + "stop some actors, or add nodes"
    }

    /// Returns the encoded state of an actor, or nil if the actor does not exist.
    package func state(of actor: TransientID) -> [UInt8]? {
        self.cells.slot(of: actor).map { self.cells.state(at: $0) }
    }

    package func contains(_ actor: TransientID) -> Bool { self.cells.slot(of: actor) != nil }

    /// Sets the encoded state of an actor, creating the actor if it does not exist.
    package mutating func setState(_ state: [UInt8], of actor: TransientID) {
        guard !state.isEmpty else { return }
        guard let slot = self.cells.slot(of: actor) else { return self.cells.insert(actor, state: state) }
        state.withBytes { self.cells.setState($0, at: slot) }
    }

    package mutating func remove(_ actor: TransientID) {
        if let slot = self.cells.slot(of: actor) { self.cells.remove(at: slot) }
    }

    /// Pauses or resumes direct delivery to the given actor.
    ///
    /// While delivery is paused, ``run()`` returns each of the actor's messages to the caller.
    package mutating func hold(_ actor: TransientID, _ isHeld: Bool) {
        if let slot = self.cells.slot(of: actor) { self.cells.hold(isHeld, at: slot) }
    }

    /// Calls `body` for each actor, in an order that is determined by the keys.
    package func forEachActor(_ body: (TransientID) -> Void) {
        for slot in 0..<self.cells.slotCount where !self.cells[slot].isFree { body(self.cells[slot].id) }
    }

    /// Returns the number of pending messages for each actor, in both the queue and `batches`.
    package func messageCounts(with batches: [[UInt8]]) -> [TransientID: Int] {
        var counts: [TransientID: Int] = [:]
        self.forEachRow { counts[$0.name.id, default: 0] += 1 }
        for batch in batches { batch.withBytes { Self.forEachRow(of: $0) { counts[$0.name.id, default: 0] += 1 } } }
        return counts
    }

    func forEachRow(_ body: (MessageRow) -> Void) {
        Self.forEachRow(of: self.queue.slice(self.position, self.queue.count), body)
        Self.forEachRow(of: self.arrivals.bytes, body)
    }

    private static func forEachRow(of batch: Bytes, _ body: (MessageRow) -> Void) {
        var position = 0
        while position < batch.count {
            let row = MessageRow(at: position, of: batch)
            position += row.bytes.count
            body(row)
        }
    }
}
