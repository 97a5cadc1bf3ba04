/// Anomalies in the event times of records, collected for diagnostics.
///
/// Only the rare records that may be anomalous are passed to this type.
package struct TimeFindings: Hashable, Sendable {
    /// The largest forward jump in event time between consecutive records of a split.
    package struct Leap: Hashable, Sendable {
        package let from: Int64
        package let record: TimedPlace
    }

    private enum Pending: Hashable, Sendable {
        case future(Int64)
        case leap(from: Int64, to: Int64)
    }

    /// The unit that the timestamps appear to use, if it is not milliseconds.
    ///
    /// `unitExample` is one such timestamp.
    package private(set) var unit: TimeUnit?
    package private(set) var unitExample: Int64 = 0

    /// Whether any of the times that were inspected is plausible in milliseconds.
    private(set) var hasPlausibleTime = false

    /// The first record that was too far ahead of the wall clock.
    ///
    /// `futureCount` is the number of such records.
    package private(set) var future: TimedPlace?
    package private(set) var futureCount = 0
    package private(set) var leap: Leap?

    /// The largest jump so far in milliseconds, which a new jump must exceed to be recorded.
    private(set) var greatestLeap: UInt64 = 0
    private var pending: Pending?

    package init() {}

    /// Records a time that is too far ahead of the wall clock.
    ///
    /// - Returns: Whether the caller must report the record's location with ``setPlace(_:)``.
    mutating func noteFuture(_ time: Int64) -> Bool {
        self.noteUnit(of: time)
        self.futureCount += 1
        guard self.future == nil else { return false }
        self.pending = .future(time)
        return true
    }

    /// Records the largest forward jump so far.
    ///
    /// `from` is ``WatermarkTracker/none`` for the first record of a split.
    ///
    /// - Returns: Whether the caller must report the record's location with ``setPlace(_:)``.
    mutating func noteLeap(from: Int64, to time: Int64) -> Bool {
        self.noteUnit(of: time)
        guard from != WatermarkTracker.none else { return false }
        self.greatestLeap = UInt64(bitPattern: time &- from)
        self.pending = .leap(from: from, to: time)
        return true
    }

    mutating func noteUnit(of time: Int64) {
        guard time != WatermarkTracker.none else { return }
        guard let unit = TimeUnit(seemingOf: time) else { return self.hasPlausibleTime = true }
        guard self.unit == nil else { return }
        self.unit = unit
        self.unitExample = time
    }

    mutating func setPlace(_ place: RecordPlace) {
        switch self.pending {
        case .future(let time): self.future = TimedPlace(place: place, time: time)
        case .leap(let from, let time): self.leap = Leap(from: from, record: TimedPlace(place: place, time: time))
        case nil: break
        }
        self.pending = nil
    }
}

/// A time unit other than milliseconds that a program may be using for event times by mistake.
package enum TimeUnit: Int64, Hashable, Sendable {
    // The raw value is the number of units per second.
    case seconds = 1
    case microseconds = 1_000_000
    case nanoseconds = 1_000_000_000

    /// The range from the start of 2001 to the start of 2100, in seconds since 1970.
    private static let recentSeconds: Range<Int64> = 978_307_200..<4_102_444_800

    /// Guesses that a timestamp uses a unit other than milliseconds, if that unit would place it in this century.
    ///
    /// Interpreted as milliseconds, such a timestamp would be in the first weeks of 1970 or in the far future.
    package init?(seemingOf time: Int64) {
        for unit in [Self.seconds, .microseconds, .nanoseconds]
        where Self.recentSeconds.contains(time / unit.rawValue) && time >= unit.rawValue {
            self = unit
            return
        }
        return nil
    }

    package var name: String {
        switch self {
        case .seconds: "seconds"
        case .microseconds: "microseconds"
        case .nanoseconds: "nanoseconds"
        }
    }

    /// Returns FluentAI code that converts the given expression from this unit to milliseconds.
    package func milliseconds(of expression: String) -> String {
        switch self {
        case .seconds: "(* 1000 \(expression))"
        case .microseconds, .nanoseconds: "(quot \(expression) \(self.rawValue / 1_000))"
        }
    }

    /// Converts a time from this unit to milliseconds.
    package func milliseconds(of time: Int64) -> Int64 {
        self == .seconds ? time * 1_000 : time / (self.rawValue / 1_000)
    }
}
