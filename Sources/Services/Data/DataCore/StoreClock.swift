internal import WireFormat

/// The replicated mapping between the clock of a ``DataStore`` and its voters' wall clocks
/// (`docs/decisions/0102-deadlines-use-the-median-clock.md`).
///
/// Each wall clock is compared only with its own earlier readings, so constant clock skew has no effect.
struct StoreClock: Sendable {
    /// The difference between a node's clock and the store clock, as of the node's last reading.
    private struct Offset: Sendable {
        var earliest: Int64
        var latest: Int64

        /// The amount by which the clock has been set back.
        ///
        /// A later forward step of the same size is treated as a correction rather than as elapsed time.
        var setback: Int64 = 0
    }

    /// A range of versions whose deadlines have not started counting down, with the proposing node's clock reading.
    private struct Proposal: Sendable {
        let versions: ClosedRange<UInt64>
        let reading: ClockReading
    }

    /// A range of versions, with the time at which their deadlines start counting down.
    typealias Start = (versions: ClosedRange<UInt64>, time: Int64)

    private var offsets: [UInt32: Offset] = [:]
    private var proposals: [Proposal] = []

    /// The threshold below which a clock deviation is treated as measurement error rather than as a clock jump.
    private static let toleranceMilliseconds: Int64 = 1_000

    /// The maximum number of recorded proposals.
    ///
    /// For proposals beyond this limit, deadlines start at the next tick.
    private static let proposalsLimit = 256

    /// Whether the clock holds no offsets or proposals, which only commands in the ``DataCommand/clockForm`` format
    /// record.
    var isEmpty: Bool { self.offsets.isEmpty && self.proposals.isEmpty }

    func hasOffset(outside voters: [UInt32]) -> Bool { !self.offsets.keys.allSatisfy(voters.contains) }

    /// Returns whether a reading is consistent with its clock's recorded offset at the given store time.
    ///
    /// If not, the clock is new or has jumped.
    func fits(_ reading: ClockReading, at time: Int64) -> Bool {
        guard let offset = self.offsets[reading.node] else { return false }
        return reading.latest - time >= offset.earliest - Self.toleranceMilliseconds
            && reading.earliest - time <= offset.latest + Self.toleranceMilliseconds
    }

    /// Returns the store time after the given tick.
    ///
    /// This is the latest time that is confirmed by either the leader's measurement or a majority of the clocks.
    func time(after tick: ClockTick, from time: Int64) -> Int64 {
        let measured = Self.measured(by: tick, from: time)
        let estimates = tick.readings.compactMap { reading in
            self.offsets[reading.node].map { offset in
                let estimate = reading.earliest - offset.latest
                return Self.isCorrected(offset, estimate, measured) ? estimate - offset.setback : estimate
            }
        }
        let confirmed = estimates.sorted(by: >).dropFirst(tick.majority - 1).first ?? measured
        return min(max(measured, confirmed), time + Timetable.longest, Timetable.end - Timetable.longest)
    }

    private static func measured(by tick: ClockTick, from time: Int64) -> Int64 {
        time + min(max(tick.milliseconds ?? 0, 0), Timetable.longest)
    }

    private static func isCorrected(_ offset: Offset, _ estimate: Int64, _ measured: Int64) -> Bool {
        offset.setback > 0
            && estimate - measured >= max(offset.setback - self.toleranceMilliseconds, offset.setback / 2)
    }

    /// Applies a tick that advances the store clock from `before` to `now`.
    ///
    /// - Returns: The start times for the deadlines whose countdown an earlier leader never started.
    mutating func apply(_ tick: ClockTick, from before: Int64, to now: Int64) -> [Start] {
        let earlier = self.offsets
        // Clocks missing from the tick must remain a minority. Otherwise they could advance the store clock later and
        // expire new deadlines early.
        if tick.readings.count < tick.majority || earlier.count + tick.readings.count > 2 * ClockTick.readingsLimit {
            self.offsets = [:]
        }
        if tick.milliseconds == nil { self.discountAbsentClocks(tick, now: now) }
        let measured = Self.measured(by: tick, from: before)
        for reading in tick.readings {
            var offset = Offset(earliest: reading.earliest - now, latest: reading.latest - now)
            if let old = earlier[reading.node] {
                offset.setback = Self.isCorrected(old, reading.earliest - old.latest, measured) ? 0 : old.setback
                let step = old.earliest - offset.latest
                if step > Self.toleranceMilliseconds { offset.setback = min(offset.setback + step, Timetable.longest) }
            }
            self.offsets[reading.node] = offset
        }
        defer { self.proposals.removeAll { $0.versions.upperBound <= tick.seen } }
        guard tick.milliseconds == nil else { return [] }
        return self.proposals.map { proposal in
            // If the proposer's clock has jumped, use the later of the two estimates, which is the safe choice.
            let offset = [earlier, self.offsets].compactMap { $0[proposal.reading.node]?.earliest }.min()
            return (proposal.versions, offset.map { min(max(proposal.reading.latest - $0, before), now) } ?? now)
        }
    }

    /// Adjusts the offsets of the clocks that are missing from a tick.
    ///
    /// Otherwise those clocks, together with one clock that jumps, could later form a majority and add elapsed time
    /// that this tick excluded.
    private mutating func discountAbsentClocks(_ tick: ClockTick, now: Int64) {
        let estimates = tick.readings.compactMap { reading in
            self.offsets[reading.node].map { reading.earliest - $0.latest }
        }
        let omitted = max((estimates.max() ?? now) - now, 0)
        let isKnown = estimates.count >= tick.majority && omitted <= Self.toleranceMilliseconds
        for (node, offset) in self.offsets where !tick.readings.contains(where: { $0.node == node }) {
            let latest = min(offset.latest + omitted, ClockReading.range.upperBound)
            self.offsets[node] =
                isKnown ? Offset(earliest: offset.earliest, latest: latest, setback: offset.setback) : nil
        }
    }

    /// Records the proposal time of a range of versions that set deadlines.
    ///
    /// The time is needed if the leader fails before its next tick.
    mutating func record(_ reading: ClockReading, for versions: ClosedRange<UInt64>) {
        guard self.proposals.count < Self.proposalsLimit else { return }
        self.proposals.append(Proposal(versions: versions, reading: reading))
    }
}

extension StoreClock {
    func write(to writer: inout MessageWriter) {
        writer.write(self.offsets.sorted { $0.key < $1.key }) { entry, writer in
            writer.write(entry.key)
            for number in [entry.value.earliest, entry.value.latest, entry.value.setback] { writer.write(number) }
        }
        writer.write(self.proposals) { proposal, writer in
            writer.write(proposal.versions.lowerBound)
            writer.write(proposal.versions.upperBound)
            proposal.reading.write(to: &writer)
        }
    }

    init(from reader: inout MessageReader) throws(MessageError) {
        let offsets = try reader.readArray { reader throws(MessageError) in
            let node = try reader.read(UInt32.self)
            let offset = Offset(
                earliest: try reader.read(),
                latest: try reader.read(),
                setback: Int64(try reader.readCount(limit: Int(Timetable.longest)))
            )
            let range = -Timetable.end...ClockReading.range.upperBound
            guard range.contains(offset.earliest), range.contains(offset.latest) else {
                throw .invalid("the offset of a clock", offset: reader.position)
            }
            return (node, offset)
        }
        self.offsets = Dictionary(offsets) { first, _ in first }
        self.proposals = try reader.readArray { reader throws(MessageError) in
            let (first, last) = (try reader.read(UInt64.self), try reader.read(UInt64.self))
            guard first <= last else { throw .invalid("the version range of a proposal", offset: reader.position) }
            return Proposal(versions: first...last, reading: try ClockReading(from: &reader))
        }
    }
}
