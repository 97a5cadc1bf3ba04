/// What is odd about the event times of some records, for people.
///
/// Only the rare ones that may be come here.
package struct TimeFindings: Hashable, Sendable {
    /// A record whose time is further ahead of the one before it in its split than that of any other.
    package struct Leap: Hashable, Sendable {
        package let from: Int64
        package let record: TimedPlace
    }

    private enum Pending: Hashable, Sendable {
        case future(Int64)
        case leap(from: Int64, to: Int64)
    }

    /// The unit that times seem to be in, where that isn't milliseconds, and one of them.
    package private(set) var unit: TimeUnit?
    package private(set) var unitExample: Int64 = 0

    /// The first record that was too far ahead of the clock, and how many were.
    package private(set) var future: TimedPlace?
    package private(set) var futureCount = 0
    package private(set) var leap: Leap?

    /// Milliseconds by which a time has to be ahead to be remarkable.
    private(set) var greatestLeap: UInt64 = 0
    private var pending: Pending?

    package init() {}

    /// Takes a time that is too far ahead of the clock.
    ///
    /// - Returns: Whether ``setPlace(_:)`` is to say where it is.
    mutating func noteFuture(_ time: Int64) -> Bool {
        self.noteUnit(of: time)
        self.futureCount += 1
        guard self.future == nil else { return false }
        self.pending = .future(time)
        return true
    }

    /// Takes a time that is further ahead of the one before than any other was; `from` is ``WatermarkTracker/none`` where there
    /// is none before it.
    ///
    /// - Returns: Whether ``setPlace(_:)`` is to say where it is.
    mutating func noteLeap(from: Int64, to time: Int64) -> Bool {
        self.noteUnit(of: time)
        guard from != WatermarkTracker.none else { return false }
        self.greatestLeap = UInt64(bitPattern: time &- from)
        self.pending = .leap(from: from, to: time)
        return true
    }

    mutating func noteUnit(of time: Int64) {
        guard self.unit == nil, let unit = TimeUnit(seemingOf: time) else { return }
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

/// A unit of time that isn't milliseconds, in which programs have event times by mistake.
package enum TimeUnit: Int64, Hashable, Sendable {
    // The raw value is how many of them a second has.
    case seconds = 1
    case microseconds = 1_000_000
    case nanoseconds = 1_000_000_000

    /// Seconds since 1970 at the beginnings of 2001 and 2100.
    private static let recentSeconds: Range<Int64> = 978_307_200..<4_102_444_800

    /// The unit in which a time lies in this century, where that isn't milliseconds; as those it would be one of some weeks of
    /// 1970, or in a far future.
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

    /// What makes milliseconds of an expression, in the words of the language.
    package func milliseconds(of expression: String) -> String {
        switch self {
        case .seconds: "(* 1000 \(expression))"
        case .microseconds, .nanoseconds: "(quot \(expression) \(self.rawValue / 1_000))"
        }
    }

    /// What a time in this unit is in milliseconds.
    package func milliseconds(of time: Int64) -> Int64 {
        self == .seconds ? time * 1_000 : time / (self.rawValue / 1_000)
    }
}
