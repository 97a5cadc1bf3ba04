/// The window boundaries for a given size and slide, and the boundaries of the time slices that make up the windows.
///
/// All times are in milliseconds. A window starts at each `offset + k × slide` and ends `size` later (exclusive). Every
/// window start and end is a slice boundary. A window therefore consists of whole slices, and each record is aggregated
/// once regardless of how many windows contain it.
///
/// Source: Krishnamurthy et al., "On-the-fly sharing for streamed aggregation", 2006 (paired windows).
package struct SliceGrid: Hashable, Sendable {
    package let size: Int64
    package let slide: Int64
    package let offset: Int64

    /// The time zone grid, if windows follow local time.
    ///
    /// In that case `size` and `slide` are only nominal.
    private let clock: Clock

    private enum Clock: Hashable, Sendable {
        case none
        indirect case zoned(ClockGrid)
    }

    /// The maximum magnitude of an event time, which ensures that arithmetic on times cannot overflow.
    ///
    /// Source: ECMA-262, time values; 273,790 years.
    package static let timeLimit: Int64 = 8_640_000_000_000_000

    /// Creates a grid of fixed-length windows.
    ///
    /// - Precondition: `size` and `slide` are in 1…``timeLimit``, and `offset` is in `0..<slide`.
    package init(size: Int64, slide: Int64, offset: Int64 = 0) {
        precondition(
            (1...Self.timeLimit).contains(size) && (1...Self.timeLimit).contains(slide),
            "invalid window size or slide"
        )
        precondition(offset >= 0 && offset < slide, "the offset must be less than the slide")
        self.size = size
        self.slide = slide
        self.offset = offset
        self.clock = .none
    }

    init(_ grid: ClockGrid, size: Int64, slide: Int64) {
        (self.size, self.slide, self.offset, self.clock) = (size, slide, 0, .zoned(grid))
    }

    /// A description of the windows.
    ///
    /// Two window states are compatible if and only if their descriptions are equal.
    var shape: String { self.clockGrid?.shape ?? "window \(self.size) every \(self.slide) from \(self.offset)" }

    /// Whether all windows have the same length and fixed boundaries.
    var isEven: Bool { self.clockGrid == nil }

    @inline(__always)
    private var clockGrid: ClockGrid? { if case .zoned(let grid) = self.clock { grid } else { nil } }

    /// A grid with a single global window that spans all time.
    static let everything = SliceGrid(
        uncheckedSize: 4 * Self.timeLimit,
        slide: 4 * Self.timeLimit,
        offset: 2 * Self.timeLimit
    )

    private init(uncheckedSize size: Int64, slide: Int64, offset: Int64) {
        self.size = size
        self.slide = slide
        self.offset = offset
        self.clock = .none
    }

    /// Returns the start of the latest window that starts at or before the given time.
    @inline(__always)
    private func lastStart(_ time: Int64) -> Int64 {
        let distance = time - self.offset
        let rest = distance % self.slide
        return time - (rest < 0 ? rest + self.slide : rest)
    }

    /// Returns the start of the slice that contains the given time.
    @inline(__always)
    package func sliceStart(of time: Int64) -> Int64 {
        if let clock = self.clockGrid { return clock.window(holding: time).lowerBound }
        return max(self.lastStart(time), self.lastStart(time - self.size) + self.size)
    }

    /// Returns the end of the slice that contains the given time.
    package func sliceEnd(of time: Int64) -> Int64 {
        if let clock = self.clockGrid { return clock.window(holding: time).upperBound }
        return min(self.lastStart(time), self.lastStart(time - self.size) + self.size) + self.slide
    }

    /// Returns whether any window contains the given time.
    ///
    /// There are gaps between windows if the slide is larger than the size.
    @inline(__always)
    package func contains(_ time: Int64) -> Bool {
        if self.clockGrid != nil { return true }
        return time - self.lastStart(time) < self.size
    }

    /// Returns the end of the first window that contains the given time, or of the next window if none does.
    @inline(__always)
    package func firstWindowEnd(holding time: Int64) -> Int64 {
        if let clock = self.clockGrid { return clock.window(holding: time).upperBound }
        return self.lastStart(time - self.size) + self.slide + self.size
    }

    /// Returns the end of the last window that starts at or before the given time.
    package func lastWindowEnd(holding time: Int64) -> Int64 {
        if let clock = self.clockGrid { return clock.lastEnd(holding: time) }
        return self.lastStart(time) + self.size
    }

    /// Returns the start of the window that has the given end.
    @inline(__always)
    package func start(ofWindowEnding end: Int64) -> Int64 {
        if let clock = self.clockGrid { return clock.start(ofWindowEnding: end) }
        return end - self.size
    }

    /// Returns the latest window end at or before the given time.
    package func lastWindowEnd(by time: Int64) -> Int64 {
        if let clock = self.clockGrid { return clock.window(holding: time).lowerBound }
        return self.firstWindowEnd(holding: time) - self.slide
    }

    /// Returns the first window end after the given time.
    package func windowEnd(after time: Int64) -> Int64 {
        self.firstWindowEnd(holding: time)
    }
}

extension SliceGrid {
    /// Returns the time range of the slice that contains the given time, and the slice's relation to the windows.
    func span(of time: Int64) -> SliceSpan {
        SliceSpan(
            start: self.sliceStart(of: time),
            end: self.sliceEnd(of: time),
            isInWindow: self.contains(time),
            firstWindowEnd: self.firstWindowEnd(holding: time)
        )
    }
}

/// The time range of one slice in a ``SliceGrid``.
///
/// Consecutive records usually fall in the same slice, so caching the range avoids a division per record.
struct SliceSpan {
    let start: Int64
    let end: Int64
    let isInWindow: Bool
    let firstWindowEnd: Int64

    /// An empty span.
    ///
    /// Its `isInWindow` is true, so that records are not dropped for window types that do not use slices.
    static let none = SliceSpan(start: 0, end: 0, isInWindow: true, firstWindowEnd: 0)

    @inline(__always)
    func contains(_ time: Int64) -> Bool { time >= self.start && time < self.end }
}
