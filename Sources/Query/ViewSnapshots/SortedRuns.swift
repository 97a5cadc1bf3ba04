internal import Columns

/// A multiset of changes, which is kept as a few sorted runs whose sizes grow geometrically.
struct SortedRuns {
    /// The sizes between which changes are sorted without waiting for a checkpoint, depending on the memory.
    private static let unsortedBytesRange = (1 << 20)...(64 << 20)

    /// The size below which a run is always merged with the newer ones.
    private static let runBytesMinimum = 64 << 10

    /// The number of steps in which all runs could be read, which bounds the parts of a run.
    private static let stepCountLimit = 16

    /// The smallest ratio of a step to the changes before it, which lets merges keep up with them.
    private static let stepChangeFactor = 8

    /// The number of runs at which all are merged immediately, because restarts have kept merges from finishing.
    private static let runCountLimit = ViewSnapshot.runLimit / 4 * 3

    let layout: ViewLayout
    let space: RunSpace

    /// The runs, from the oldest to the newest.
    var runs: [ViewRun] = []
    private var unsorted: UnsortedRows

    /// The size up to which a merge is never divided into steps, or nil if none is.
    let stepBytesMinimum: Int?

    /// The unfinished merge, whose inputs stay in ``runs`` until its last step.
    private var pending: (inputs: Range<Int>, merge: RunMerge, parts: [ViewRun])?

    /// The size of the changes that have been sorted since the last step.
    private var changedBytes = 0

    init(_ layout: ViewLayout, in space: RunSpace, stepBytesMinimum: Int? = nil) {
        (self.layout, self.space, self.unsorted) = (layout, space, UnsortedRows(layout))
        self.stepBytesMinimum = stepBytesMinimum
    }

    var draft: RunDraft { self.pending.map { RunDraft(position: $0.inputs.lowerBound, parts: $0.parts) } ?? RunDraft() }
    var memoryBytes: Int { (self.runs + self.draft.parts).reduce(self.unsorted.byteCount) { $0 + $1.memoryBytes } }
    var diskBytes: Int { (self.runs + self.draft.parts).reduce(0) { $0 + $1.byteCount - $1.memoryBytes } }

    private var stepBytes: Int {
        let total: Int = self.runs.reduce(0) { $0 + $1.byteCount }
        return max(
            self.stepBytesMinimum ?? .max,
            total / Self.stepCountLimit,
            Self.stepChangeFactor * self.changedBytes
        )
    }

    /// Adds changes, and returns whether they have filled the buffer, which has then been sorted.
    @discardableResult mutating func add(_ changes: ChangeBatch) throws(QueryError) -> Bool {
        let range = Self.unsortedBytesRange
        let limit = min(max(self.space.limitBytes / 2, range.lowerBound), range.upperBound)
        var hasSorted = false
        for fragment in changes.fragments() {
            self.unsorted.append(fragment)
            guard self.unsorted.byteCount >= limit else { continue }
            try self.sort()
            hasSorted = true
        }
        return hasSorted
    }

    /// Adds a run, and merges the newest runs until each is twice as large as the next, as far as one step allows.
    mutating func sort(mergesAll: Bool = false) throws(QueryError) {
        if !self.unsorted.isEmpty {
            let run = try exchange(&self.unsorted, with: UnsortedRows(self.layout)).sorted(in: self.space)
            self.changedBytes += run.byteCount
            self.push(run)
        }
        guard self.runs.count > 1 else { return }
        var inputs = self.inputs(endingAt: self.runs.count - 1, limitBytes: self.stepBytes)
        if mergesAll || self.runs.count >= Self.runCountLimit { (inputs, self.pending) = (self.runs.indices, nil) }
        guard inputs.count > 1 else { return }
        let merged = try ViewRun.merging(Array(self.runs[inputs]), self.layout, in: self.space)
        self.runs.removeSubrange(inputs)
        self.push(merged)
    }

    /// Starts or continues a merge that was too large for ``sort(mergesAll:)``.
    mutating func step() throws(QueryError) {
        defer { self.changedBytes = 0 }
        if self.pending == nil, self.stepBytesMinimum != nil,
            let inputs = self.runs.indices.map({ self.inputs(endingAt: $0) }).last(where: { $0.count > 1 })
        {
            self.pending = (inputs, RunMerge(Array(self.runs[inputs]), self.layout), [])
        }
        guard var pending = self.pending else { return }
        let part = try pending.merge.step(byteCount: self.stepBytes, in: self.space)
        if part.rows.count > 0 { pending.parts.append(part) }
        guard pending.merge.isFinished else { return self.pending = pending }
        let merged: [ViewRun] = pending.parts.isEmpty ? [] : [try ViewRun.joining(pending.parts, self.layout)]
        self.runs.replaceSubrange(pending.inputs, with: merged)
        self.pending = nil
    }

    /// Discards the unfinished merge, which the next step starts again.
    mutating func cancelMerge() { self.pending = nil }

    /// Returns a run and the older ones that are small enough to be merged with it.
    private func inputs(endingAt last: Int, limitBytes: Int = .max) -> Range<Int> {
        var (start, bytes) = (last, self.runs[last].byteCount)
        while start > self.pending?.inputs.upperBound ?? 0 {
            let older = self.runs[start - 1].byteCount
            guard older < max(2 * bytes, Self.runBytesMinimum), bytes + older <= limitBytes else { break }
            (start, bytes) = (start - 1, bytes + older)
        }
        return start..<last + 1
    }

    private mutating func push(_ run: ViewRun) { if run.rows.count > 0 { self.runs.append(run) } }
}
