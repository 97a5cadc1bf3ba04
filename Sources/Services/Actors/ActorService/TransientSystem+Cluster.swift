package import ActorsCore
internal import DataCore
internal import DataService
internal import Engine
internal import Locks
internal import Platform

/// The handling of events from the log, from other nodes and from timers.
extension TransientSystem {
    // MARK: The log

    func use(_ homes: TransientPlacement) {
        self.board.change { state in
            state.homes = homes
            state.failureNotices.use(homes)
            state.schedule.add(.homes(homes))
            self.link(.peers(homes.nodes?.up.filter { $0 != homes.itself } ?? []), &state)
        }
        self.board.timer.signal()
    }

    /// Applies new restart commands from the store.
    ///
    /// This is a callback from the log.
    func inspect(at store: DataStore) {
        let version = self.board.state.withLock { exchange(&$0.version, with: store.changes.newest) }
        guard let version else { return }
        for order in RestartCommand.all(of: self.program, after: version, in: store) {
            self.board.change { $0.schedule.add(.restart(order)) }
        }
    }

    func makeMaker() -> FailureNotice.Maker { self.board.state.withLock { $0.failureNotices.makeMaker() } }

    /// Enqueues a batch of messages that were dequeued from the log.
    func add(_ batch: [UInt8]) { self.board.change { $0.add(batch) } }

    /// Records that a turn's commit has an unknown outcome, so its messages may or may not have been dequeued from the
    /// log.
    func doubt(_ maker: FailureNotice.Maker) {
        self.board.state.withLock { $0.failureNotices.doubt(maker) }
        self.board.timer.signal()
    }

    // MARK: Other nodes

    /// Handles a frame from another node.
    ///
    /// `typeCount` is the number of actor types that the sender knows.
    package func receive(_ frame: ActorFrame, typeCount: Int, from node: UInt32) {
        let receive = { (state: inout ShardBoard.State) in
            let hasCapacity = state.schedule.hasCapacity && typeCount <= state.types.count
            self.link(.received(frame, from: node, hasCapacity: hasCapacity), &state)
        }
        if frame.batch.count < Self.briefBytes { self.runBriefly(receive) } else { self.board.change(receive) }
    }

    func link(_ input: ActorLinks.Input, _ state: inout ShardBoard.State) {
        for effect in state.links.step(input) {
            switch effect {
            case .transmit(let frame, let node):
                self.context.transmit?(frame.encoded(for: self.program, typeCount: state.types.count), node)
            case .deliver(let batch): state.add(batch)
            case .lost(let node): state.schedule.add(.lost(node: node))
            }
        }
    }

    // MARK: Time

    func keepTime() {
        var nextTick = self.context.transmit == nil ? Int64.max : self.now
        while true {
            let now = self.now
            if self.board.state.withLock({ $0.failureNotices.nextScan.map { $0 <= now } ?? false }) {
                self.deliverFailureNotices(now)
            }
            let isTick = nextTick <= now
            if isTick { nextTick = now + ActorLinks.tickMilliseconds }
            let alarm = self.board.change { state -> Int64? in
                if isTick { self.link(.tick, &state) }
                state.schedule.pass(to: now)
                state.alarm = min(nextTick, state.schedule.deadline ?? .max, state.failureNotices.nextScan ?? .max)
                return state.isClosed ? nil : state.alarm
            }
            guard let alarm else { return }
            self.board.timer.wait(milliseconds: min(max(alarm, now + 1), now + Self.longestPause) - now)
        }
    }

    private static var longestPause: Int64 { 3_600_000 }

    private func deliverFailureNotices(_ now: Int64) {
        let transactions = self.log.inspect { [board = self.board] store in
            board.state.withLock { $0.failureNotices.inspect(at: store, now: now) }
        }
        guard let transactions, !transactions.isEmpty else { return }
        // The next scan retries any transactions that fail.
        self.log.commit(transactions.map { DataRequest($0) { _ in } })
    }
}
