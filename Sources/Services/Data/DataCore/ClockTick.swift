internal import WireFormat

/// A reading of one node's wall clock, in milliseconds since 1970.
///
/// The reading is an interval, because the leader cannot know exactly when during a request the node read its clock.
package struct ClockReading: Hashable, Sendable {
    package var node: UInt32
    package var earliest: Int64
    package var latest: Int64

    /// The range to which readings are clamped.
    ///
    /// It spans about 35,000 years, so that sums and differences cannot overflow.
    static let range: ClosedRange<Int64> = 0...(1 << 50)

    package init(node: UInt32, earliest: Int64, latest: Int64) {
        self.node = node
        self.earliest = min(max(earliest, Self.range.lowerBound), Self.range.upperBound)
        self.latest = min(max(latest, self.earliest), Self.range.upperBound)
    }

    /// Creates a reading from a local clock value, which is truncated to whole milliseconds.
    package init(node: UInt32, clock: Int64) {
        self.init(node: node, earliest: clock, latest: min(clock, Self.range.upperBound) + 1)
    }

    func write(to writer: inout MessageWriter) {
        writer.write(self.node)
        writer.write(self.earliest)
        writer.write(self.latest)
    }

    init(from reader: inout MessageReader) throws(MessageError) {
        (self.node, self.earliest, self.latest) = (try reader.read(), try reader.read(), try reader.read())
        guard Self.range.contains(self.earliest), (self.earliest...Self.range.upperBound).contains(self.latest) else {
            throw .invalid("a clock reading", offset: reader.position)
        }
    }
}

/// A command that advances the store clock and carries the voters' clock readings, so that the store can account for
/// periods without a leader.
package struct ClockTick: Hashable, Sendable {
    /// The store version of the preceding tick.
    ///
    /// The store ignores this tick if another one has been applied in between.
    package var previous: UInt64

    /// The elapsed time since the previous tick as measured by the leader, or nil if leadership changed during that
    /// period.
    package var milliseconds: Int64?

    /// The latest store version whose deadlines start counting down at this tick.
    package var seen: UInt64

    /// The number of voters, including those that supplied no clock reading.
    package var voterCount: UInt8

    /// The clock readings, sorted by node number.
    package var readings: [ClockReading]

    static let readingsLimit = 64

    package init(previous: UInt64, milliseconds: Int64?, seen: UInt64, voterCount: UInt8, readings: [ClockReading]) {
        (self.previous, self.milliseconds, self.seen) = (previous, milliseconds, seen)
        (self.voterCount, self.readings) = (voterCount, readings)
    }

    var majority: Int { Int(self.voterCount) / 2 + 1 }

    func write(to writer: inout MessageWriter) {
        writer.write(self.previous)
        writer.write(self.milliseconds) { milliseconds, writer in writer.write(milliseconds) }
        writer.write(self.seen)
        writer.write(self.voterCount)
        writer.write(self.readings) { reading, writer in reading.write(to: &writer) }
    }

    init(from reader: inout MessageReader) throws(MessageError) {
        self.previous = try reader.read()
        self.milliseconds = try reader.readOptional { reader throws(MessageError) in try reader.read() }
        (self.seen, self.voterCount) = (try reader.read(), try reader.read())
        let readings = try reader.readArray { reader throws(MessageError) in try ClockReading(from: &reader) }
        guard readings.count <= Self.readingsLimit,
            zip(readings, readings.dropFirst()).allSatisfy({ $0.node < $1.node })
        else { throw .invalid("the list of clock readings", offset: reader.position) }
        self.readings = readings
    }
}
