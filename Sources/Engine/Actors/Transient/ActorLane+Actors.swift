/// The actors of a lane, for whoever begins, ends and shows them.
extension ActorLane {
    /// Whether actors may begin, and states grow.
    package var hasRoom: Bool { self.cells.byteCount &* self.setting.laneCount < ActorLimits.transientBytes }

    package static var fullReason: String {
        "the actors that aren't durable have \(ActorLimits.transientBytes >> 30) GiB of states on this node: let some "
            + "stop, or add nodes"
    }

    /// Nil for an actor that isn't there.
    package func state(of actor: TransientID) -> [UInt8]? {
        self.cells.slot(of: actor).map { self.cells.slots[$0].state }
    }

    /// Gives an actor an encoded state, with which it begins where it isn't there.
    package mutating func setState(_ state: [UInt8], of actor: TransientID) {
        guard !state.isEmpty else { return }
        guard let slot = self.cells.slot(of: actor) else { return self.cells.insert(actor, state: state) }
        state.withBytes { self.cells.setState($0, at: slot) }
    }

    package mutating func remove(_ actor: TransientID) {
        if let slot = self.cells.slot(of: actor) { self.cells.remove(at: slot) }
    }

    /// The letters of an actor that is held make ``run()`` halt.
    package mutating func hold(_ actor: TransientID, _ isHeld: Bool) {
        if let slot = self.cells.slot(of: actor) { self.cells.hold(isHeld, at: slot) }
    }

    /// In an order that follows from their keys.
    package func forEachActor(_ body: (TransientID, _ state: [UInt8]) -> Void) {
        for cell in self.cells.slots where !cell.isFree { body(cell.id, cell.state) }
    }

    /// How many letters there are for each actor, in the queue and in some batches.
    package func letterCounts(with batches: [[UInt8]]) -> [TransientID: Int] {
        var counts: [TransientID: Int] = [:]
        self.forEachRow { counts[$0.name.id, default: 0] += 1 }
        for batch in batches { batch.withBytes { Self.forEachRow(of: $0) { counts[$0.name.id, default: 0] += 1 } } }
        return counts
    }

    func forEachRow(_ body: (LetterRow) -> Void) {
        Self.forEachRow(of: self.queue.slice(self.position, self.queue.count), body)
        Self.forEachRow(of: self.arrivals.bytes, body)
    }

    private static func forEachRow(of batch: Bytes, _ body: (LetterRow) -> Void) {
        var position = 0
        while position < batch.count {
            let row = LetterRow(at: position, of: batch)
            position += row.bytes.count
            body(row)
        }
    }
}
