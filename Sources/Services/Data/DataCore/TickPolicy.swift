/// The policy that decides when the leader of a log proposes a clock tick, and what the tick contains.
///
/// Time that cannot be confirmed is not counted, so a deadline may expire late but never early.
package struct TickPolicy: Sendable {
    /// The voters of a replicated log, as seen from this node.
    package struct Voters: Sendable {
        let nodes: [UInt32]
        let own: ClockReading

        /// Whether all members can read a ``ClockTick``.
        let usesClocks: Bool

        package init(_ nodes: [UInt32], own: ClockReading, usesClocks: Bool) {
            self.nodes = Array(nodes.sorted().prefix(ClockTick.readingsLimit))
            (self.own, self.usesClocks) = (own, usesClocks)
        }
    }

    /// A reading of another voter's clock, with the local times of the request and the response.
    private struct Sample {
        let clock: Int64
        let askedAt: Int64
        let respondedAt: Int64
    }

    /// The tick from which elapsed time is measured, with its local time, or nil if unknown.
    private var last: (tick: UInt64, at: Int64)?

    /// The time at which the in-flight tick was proposed.
    private var proposedAt: Int64?

    private var samples: [UInt32: Sample] = [:]
    private var askedAt: Int64?

    /// The time when this node's uninterrupted leadership began, and the time when it last checked the store as leader.
    private var leading: (since: Int64, checkedAt: Int64)?
    private var hasCaughtUp = false

    /// The maximum interval between ticks while any deadline is pending, in milliseconds.
    private static let silenceLimit: Int64 = 10_000

    private static let pollMilliseconds: Int64 = 250
    private static let firstPollMilliseconds: Int64 = 100
    private static let sampleAgeLimit: Int64 = 5_000

    /// How long a new leader waits for clock readings from a majority before it proposes a tick without them.
    private static let clockTimeout: Int64 = 2_000

    /// The maximum time that requests are delayed while the leader processes overdue deadlines.
    private static let catchUpTimeout: Int64 = 3_000

    /// The maximum gap between checks.
    ///
    /// After a longer gap, the process is assumed to have been suspended and must catch up again.
    private static let pauseLimit: Int64 = 1_000

    package init() {}

    /// Returns whether the leader has processed the deadlines that expired before it became the leader or while it was
    /// suspended.
    package func isCurrent(at now: Int64) -> Bool {
        guard let leading, now - leading.checkedAt <= Self.pauseLimit else { return false }
        return self.hasCaughtUp || now - leading.since >= Self.catchUpTimeout
    }

    /// Returns the next tick to propose, if any.
    ///
    /// Its outcome must be passed to ``ended(_:)``.
    ///
    /// `now` is the monotonic time in milliseconds. `voters` is nil for a log that does not outlive its process.
    package mutating func inspect(
        at store: DataStore,
        isLeader: Bool,
        now: Int64,
        among voters: Voters? = nil
    ) -> DataCommand? {
        guard isLeader else {
            (self.last, self.leading, self.hasCaughtUp, self.askedAt) = (nil, nil, false, nil)
            self.samples.removeAll()
            return nil
        }
        let since = self.leading.flatMap { now - $0.checkedAt <= Self.pauseLimit ? $0.since : nil }
        if since == nil {
            self.hasCaughtUp = false
            // Samples taken before a process pause are too imprecise to measure the pause.
            self.samples = self.samples.filter { now - $0.value.askedAt <= Self.pauseLimit }
        }
        self.leading = (since ?? now, now)
        guard self.proposedAt == nil else { return nil }
        // Treat a process pause like an election, so that the pause does not delay deadlines whose countdown had not
        // yet started.
        if let last, last.at < since ?? now, voters?.usesClocks == true { self.last = nil }
        let elapsed = self.last.flatMap { $0.tick == store.lastTick ? now - $0.at : nil }
        // In a busy store another tick is always due, so the leader is considered caught up once a single tick leaves
        // no overdue deadlines.
        if !self.hasCaughtUp, elapsed != nil, let last, last.at >= since ?? now, !store.needsTick(after: 0) {
            self.hasCaughtUp = true
        }
        let tick: DataCommand?
        if let voters, voters.usesClocks || store.usesClocks {
            tick = self.clockTick(for: store, after: elapsed, voters, now: now)
        } else if let elapsed {
            let isDue = store.needsTick(after: elapsed) || Self.isSilent(store, for: elapsed)
            tick = isDue ? .tick(previous: store.lastTick, milliseconds: elapsed, seen: store.changes.newest) : nil
        } else if voters != nil {
            // Propose an empty tick. Its outcome shows whether this replica has applied the whole log, which may
            // contain clock readings.
            tick = .tick(previous: store.lastTick, milliseconds: 0, seen: 0)
        } else {
            self.last = (store.lastTick, now)
            return nil
        }
        if tick != nil { self.proposedAt = now } else if elapsed != nil { self.hasCaughtUp = true }
        return tick
    }

    private static func isSilent(_ store: DataStore, for elapsed: Int64) -> Bool {
        elapsed >= self.silenceLimit && store.hasDeadlines
    }

    private func clockTick(for store: DataStore, after elapsed: Int64?, _ voters: Voters, now: Int64) -> DataCommand? {
        // A tick without readings discards all offsets. If a former voter kept its offset and returned, the drift of its
        // clock would count as elapsed time.
        let isReset = store.clock.hasOffset(outside: voters.nodes)
        let nodes = isReset ? [] : voters.nodes
        let tick = ClockTick(
            previous: store.lastTick,
            milliseconds: elapsed,
            seen: store.changes.newest,
            voterCount: UInt8(voters.nodes.count),
            readings: nodes.compactMap { $0 == voters.own.node ? voters.own : self.reading(of: $0, at: now) }
        )
        if isReset { return .clockTick(tick) }
        guard let elapsed else {
            let hasWaited = now - (self.leading?.since ?? now) >= Self.clockTimeout
            return tick.readings.count >= tick.majority || hasWaited ? .clockTick(tick) : nil
        }
        let isDue =
            store.needsTick(after: store.clock.time(after: tick, from: store.time) - store.time)
            || Self.isSilent(store, for: elapsed)
            || !tick.readings.allSatisfy { store.clock.fits($0, at: store.time + elapsed) }
        return isDue ? .clockTick(tick) : nil
    }

    /// Records the outcome of the proposed tick.
    ///
    /// Pass nil if the outcome is unknown.
    package mutating func ended(_ outcome: DataOutcome?) {
        if let proposedAt, case .ticked(let index) = outcome, self.leading != nil {
            self.last = (index, proposedAt)
        } else {
            self.last = nil
        }
        self.proposedAt = nil
    }

    // MARK: The clocks of other voters

    /// Returns whether the leader should now poll the other voters for their clocks.
    package mutating func beginPoll(at now: Int64) -> Bool {
        let interval = self.last == nil ? Self.firstPollMilliseconds : Self.pollMilliseconds
        guard self.leading != nil, self.askedAt.map({ now - $0 >= interval }) ?? true else { return false }
        self.askedAt = now
        return true
    }

    /// Records a voter's response to a poll.
    package mutating func record(clock: Int64, of node: UInt32, askedAt: Int64, respondedAt: Int64) {
        guard self.leading != nil, ClockReading.range.contains(clock) else { return }
        self.samples[node] = Sample(clock: clock, askedAt: askedAt, respondedAt: respondedAt)
    }

    /// Returns the range of possible current readings of a voter's clock, given its last sample.
    ///
    /// The interval allows either clock to run up to 1.5 times as fast as the other. If it assumed equal rates, the
    /// next sample of a faster clock would add time that had passed before this tick, and the deadlines that this tick
    /// starts would expire early.
    private func reading(of node: UInt32, at now: Int64) -> ClockReading? {
        guard let sample = self.samples[node], now - sample.askedAt <= Self.sampleAgeLimit else { return nil }
        // The margins cover the truncation of both clocks to whole milliseconds.
        return ClockReading(
            node: node,
            earliest: sample.clock + (now - sample.respondedAt) * 2 / 3 - 1,
            latest: sample.clock + (now - sample.askedAt) * 3 / 2 + 2
        )
    }
}
