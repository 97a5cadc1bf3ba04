/// The state signature of a window, divided so that a changed program can keep some of its aggregates.
package struct AggregateShape: Hashable, Sendable {
    package struct Aggregate: Hashable, Sendable {
        /// The function and its input, which identify the aggregate in every version of a program.
        package let name: String

        /// The operator's own description of where and how the aggregate is stored.
        package let places: [Int]

        package init(_ name: String, places: [Int]) { (self.name, self.places) = (name, places) }
    }

    /// The rest of the signature, such as the keys and the kind of window, which must not change.
    package let frame: String

    /// The operator's own description of the state that belongs to no aggregate.
    package let places: [Int]
    package let aggregates: [Aggregate]

    /// Whether a program aggregates the window's results again, and would skip the null of a new aggregate.
    package var feedsAggregate: Bool = false

    /// The names of the aggregates that a program's filter reads, which would drop a result because of that null.
    package var filtered: Set<String> = []

    /// Whether an earlier operator holds the open windows, so that this one receives each of them whole.
    package var followsWindow: Bool = false

    package init(frame: String, places: [Int], aggregates: [Aggregate]) {
        (self.frame, self.places, self.aggregates) = (frame, places, aggregates)
    }
}

/// The difference between the aggregates of a stored window and those of a program.
///
/// A *gap* marks an aggregate that has missed records of a stored window, and whose result is therefore null. The gaps
/// of a window are the bits of one word, and merging windows unites them.
package struct AggregateChange: Hashable, Sendable {
    package let stored: AggregateShape

    /// For each aggregate of the program, its index in ``stored``, or nil if it is new.
    package let origins: [Int?]
    package let gained: [String]
    package let lost: [String]

    /// The gained aggregates whose null would make a filter drop the windows that are open.
    package let filtered: [String]
    let followsWindow: Bool

    /// Compares two windows, or returns nil if the stored one cannot be converted.
    package init?(from stored: AggregateShape, to program: AggregateShape) {
        guard stored.frame == program.frame else { return nil }
        let (before, after) = (stored.aggregates.map(\.name), program.aggregates.map(\.name))
        let indexes: [String: Int] = Dictionary(zip(before, 0...)) { first, _ in first }
        let kept = Set<String>(after)
        self.stored = stored
        self.origins = after.map { indexes[$0] }
        (self.gained, self.lost) = (after.filter { indexes[$0] == nil }, before.filter { !kept.contains($0) })
        self.filtered =
            program.followsWindow ? [] : after.filter { indexes[$0] == nil && program.filtered.contains($0) }
        self.followsWindow = program.followsWindow
        guard self.gained.isEmpty || !program.feedsAggregate else { return nil }
    }

    /// Returns the bit of an aggregate.
    ///
    /// All aggregates after the first 63 share one, so they may be null without need, but are never partial.
    package static func gap(of aggregate: Int) -> UInt64 { 1 << UInt64(min(aggregate, 63)) }

    /// Returns the gaps of a stored window after the change.
    package func gaps(from stored: UInt64) -> UInt64 {
        var gaps: UInt64 = 0
        for (index, origin) in self.origins.enumerated() where origin.map({ stored & Self.gap(of: $0) != 0 }) ?? true {
            gaps |= Self.gap(of: index)
        }
        return gaps
    }
}

/// How a window operator reads its aggregates from a checkpoint, and stores them afterwards.
package struct RestoredAggregates: Hashable, Sendable {
    /// The change of the aggregates, or nil if the checkpoint has those of the program.
    package var change: AggregateChange?

    /// Whether the checkpoint stores a word of gaps for each window.
    package var hadGaps: Bool = false

    /// Whether the operator stores that word, which it continues to do once it has begun.
    package var hasGaps: Bool { self.hadGaps || self.change?.gained.isEmpty == false }

    package init() {}
}
