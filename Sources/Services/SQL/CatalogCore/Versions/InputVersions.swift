package import JobsCore

/// A pure state machine that decides when a stream advances to which checkpoints of the views that it reads.
///
/// A view skips versions so as to keep its freshness, but stops at the last one before each round time. Related views
/// therefore have checkpoints of the same version, however different their intervals are. `now` is a monotonic time
/// in milliseconds.
///
/// Source: docs/decisions/0205-readers-use-a-common-version-of-related-views.md
package struct InputVersions<Content: Sendable>: Sendable {
    package struct Entry: Sendable {
        package fileprivate(set) var version: SourceVersion
        package var content: Content
        fileprivate let arrivedAt: Int64
    }

    private struct Input {
        var current: Entry?
        var pending: [Entry] = []

        var all: [Entry] { (self.current.map { [$0] } ?? []) + self.pending }
    }

    /// The time for which a request to catch up lasts.
    private static var hurryMilliseconds: Int64 { 300 }

    /// The freshness of a view, or nil for a job, which takes each version at once.
    private let freshness: Int64?
    private let allowsSkew: Bool
    private var inputs: [Input]
    private var releasedAt: Int64 = 0
    private var hurriedUntil: Int64 = .min

    /// Whether the last version must be part of a checkpoint before the next one is released.
    private var awaitsBarrier = false

    /// The time since which some input has had a version that the others have not reached.
    package private(set) var blockedSince: Int64?

    /// The test for versions from both sides of a deployment, which the stream never reads together.
    package var sides = GroupSides()

    package init(count: Int, freshness: Int64?, allowsSkew: Bool) {
        (self.inputs, self.freshness, self.allowsSkew) = (
            Array(repeating: Input(), count: count), freshness, allowsSkew
        )
    }

    /// The versions that the stream reads.
    // A key path into a generic type is built at every use, so this file has closures instead.
    package var current: [Entry?] { self.inputs.map { $0.current } }

    package func newest(of input: Int) -> Entry? { self.inputs[input].pending.last ?? self.inputs[input].current }

    /// The inputs whose newest versions are behind that of another.
    package var lagging: [Int] {
        let newest: [Entry?] = self.inputs.indices.map(self.newest)
        guard !newest.contains(where: { $0 == nil }) else { return newest.indices.filter { newest[$0] == nil } }
        return CommonVersion.lagging(among: newest.compactMap { $0?.version })
    }

    /// Adds a checkpoint whose rows or whose ancestors differ from those of the previous one.
    package mutating func add(_ content: Content, _ version: SourceVersion, to input: Int, now: Int64) {
        let all: [Entry] = self.inputs[input].pending + [Entry(version: version, content: content, arrivedAt: now)]
        self.inputs[input].pending = CommonVersion.retained(of: all.map { $0.version.time }).map { all[$0] }
    }

    /// Changes an input's newest version, which a later checkpoint has shown to last at least until the given time.
    package mutating func extend(_ input: Int, until: Int64, _ change: (inout Content) -> Void) {
        guard var entry = self.newest(of: input) else { return }
        entry.version.until = max(entry.version.until, until)
        change(&entry.content)
        if let last = self.inputs[input].pending.indices.last {
            self.inputs[input].pending[last] = entry
        } else {
            self.inputs[input].current = entry
        }
    }

    /// Whether the stream is waiting for some of its inputs to reach the other side of a deployment.
    package var isWaitingForDeployment: Bool {
        self.sides.areMixed(self.inputs.indices.compactMap { self.newest(of: $0)?.version })
    }

    package mutating func hurry(now: Int64) { self.hurriedUntil = now + Self.hurryMilliseconds }
    package mutating func noteBarrier() { self.awaitsBarrier = false }

    /// Returns whether a client or the start of the stream is waiting for the newest versions.
    package func isAwaited(now: Int64) -> Bool { now < self.hurriedUntil || self.isStarting }

    private var isStarting: Bool { self.inputs.contains { $0.current == nil } }

    /// The time at which ``release(now:)`` must be called again even if nothing happens.
    package var dueAt: Int64? {
        guard let freshness, !self.awaitsBarrier, let cut = self.cut(before: .max),
            let oldest = self.advancing(in: cut).map({ self.inputs[$0].pending[0].arrivedAt }).min()
        else { return nil }
        return min(oldest + freshness, self.releasedAt + freshness / 2 * 3)
    }

    /// Advances to the next versions if they are due, and returns the inputs that have changed.
    package mutating func release(now: Int64) -> [Int] {
        var cut: [Int]? = self.cut(before: .max)
        let isBlocked: Bool = cut.map { zip(self.inputs, $0).contains { $0.pending.count > $1 } } ?? true
        self.blockedSince = isBlocked ? self.blockedSince ?? now : nil
        if let freshness, !self.isStarting, let newest = cut {
            let isDue: Bool = now < self.hurriedUntil || now >= self.dueAt ?? .max
            cut = self.awaitsBarrier ? nil : self.choose(upTo: newest, freshness: freshness, isDue: isDue)
        }
        guard let cut, case let changed = self.advancing(in: cut), !changed.isEmpty else { return [] }
        for index in changed {
            self.inputs[index].current = self.inputs[index].pending[cut[index] - 1]
            self.inputs[index].pending.removeFirst(cut[index])
        }
        let waiting: [Int64] = self.inputs.compactMap { $0.pending.first?.arrivedAt }
        self.blockedSince = isBlocked ? waiting.min() : nil
        (self.releasedAt, self.awaitsBarrier) = (now, self.freshness != nil && !self.isStarting)
        return changed
    }

    private func advancing(in cut: [Int]) -> [Int] { cut.indices.filter { cut[$0] > 0 } }

    /// Prefers the versions before a round time to the newest ones, or returns nil if the view should wait.
    private func choose(upTo newest: [Int], freshness: Int64, isDue: Bool) -> [Int]? {
        var period: Int64 = CommonVersion.finestPeriod
        while 2 * period <= freshness { period *= 2 }
        let changed: [Int] = self.advancing(in: newest)
        let last: [SourceVersion] = changed.map { self.inputs[$0].pending[newest[$0] - 1].version }
        guard let start = changed.map({ self.inputs[$0].pending[0].version.time }).min(),
            let end = last.map({ max($0.time, min($0.until, $0.time + period)) }).max(),
            let time = CommonVersion.roundestTime(after: start, through: end, period: period)
        else { return isDue ? newest : nil }
        // Another busy input may still deliver a version before that time.
        let isComplete: Bool = self.inputs.indices.allSatisfy { index in
            self.newest(of: index).map { $0.version.until >= time || $0.version.until + period < time } ?? true
        }
        guard isComplete || isDue else { return nil }
        return self.cut(before: time).flatMap { self.advancing(in: $0).isEmpty ? nil : $0 } ?? newest
    }

    /// Returns the number of pending versions of each input that the newest common version before a time includes.
    private func cut(before time: Int64) -> [Int]? {
        let counts: [Int] = self.inputs.map { input in input.pending.prefix { $0.version.time < time }.count }
        let newest: [Int]? = self.commonCut(within: counts)
        guard newest.map(self.isMixed) ?? self.isWaitingForDeployment else { return newest }
        // The inputs stay on their side of the deployment until they can all leave it.
        let current: [SourceVersion] = self.inputs.compactMap { $0.current?.version }
        let staying: [Int] = zip(self.inputs, counts).map { input, count in
            input.pending.prefix(count).prefix { !self.sides.areMixed(current + [$0.version]) }.count
        }
        return self.commonCut(within: staying).flatMap { self.isMixed($0) ? nil : $0 }
    }

    private func isMixed(_ cut: [Int]) -> Bool {
        self.sides.areMixed(
            zip(self.inputs, cut).compactMap { $1 > 0 ? $0.pending[$1 - 1].version : $0.current?.version }
        )
    }

    private func commonCut(within counts: [Int]) -> [Int]? {
        guard !self.allowsSkew else { return counts }
        let offsets: [Int] = self.inputs.map { $0.current == nil ? 1 : 0 }
        let lists: [[SourceVersion]] = self.inputs.indices.map { index in
            self.inputs[index].all.prefix(counts[index] + 1 - offsets[index]).map { $0.version }
        }
        return CommonVersion.newest(among: lists).map { zip($0, offsets).map(+) }
    }
}
