internal import Columns

/// A merge of sorted runs, which adds up the weights of equal rows.
struct RunSum {
    private struct Cursor: BitwiseCopyable {
        let rows: RowAccess
        let run: Int
        let sign: Int64
        var position = 0
    }

    /// The number of rows of a run that are counted as read at a time, which divides the rows of a page.
    private static let countedRowCount = 256

    private let layout: ViewLayout
    private let runs: [ViewRun]

    /// The unfinished runs, in the order of their next rows.
    private var cursors: [Cursor]

    /// The size of the rows that may still be read before the merge pauses.
    var allowedBytes = Int.max

    var isFinished: Bool { self.cursors.isEmpty }

    init(_ layout: ViewLayout, adding added: [ViewRun], subtracting subtracted: [ViewRun] = []) {
        self.layout = layout
        self.runs = added + subtracted
        let cursors = self.runs.enumerated().map { Cursor(rows: $1.rows, run: $0, sign: $0 < added.count ? 1 : -1) }
        self.cursors = cursors.filter { $0.rows.count > 0 }.sorted { layout.compare($0.rows[0], $1.rows[0]) < 0 }
    }

    /// Fills a page with the next rows whose weights are in a range and not zero, and returns false if there are none.
    mutating func fill(_ page: inout PageBuilder, weights: ClosedRange<Int64> = .min ... .max) -> Bool {
        while !page.isFull, !self.cursors.isEmpty, self.allowedBytes > 0 {
            let row = self.row(of: 0)
            var equalCount = 1
            while equalCount < self.cursors.count, self.layout.compare(row, self.row(of: equalCount)) == 0 {
                equalCount &+= 1
            }
            var weight: Int64 = 0
            for index in (0..<equalCount).reversed() {
                weight &+= self.cursors[index].sign &* self.row(of: index).weight
                self.advance(index)
            }
            if weight != 0, weights.contains(weight) { page.append(row, weight: weight) }
        }
        return page.count > 0
    }

    @inline(__always) private func row(of cursor: Int) -> RowReference {
        self.cursors[cursor].rows[self.cursors[cursor].position]
    }

    private mutating func countRows(of cursor: Cursor) {
        let run = self.runs[cursor.run]
        let page = run.pages[(cursor.position - 1) / ColumnBatch.rowLimit]
        run.noteScan(of: Self.countedRowCount)
        self.allowedBytes -= page.byteCount * Self.countedRowCount / page.count
    }

    /// Moves a cursor by insertion, which needs about two comparisons because the sizes of the runs grow geometrically.
    @inline(__always) private mutating func advance(_ cursor: Int) {
        self.cursors[cursor].position &+= 1
        if self.cursors[cursor].position % Self.countedRowCount == 0 { self.countRows(of: self.cursors[cursor]) }
        guard self.cursors[cursor].position < self.cursors[cursor].rows.count else {
            self.cursors.remove(at: cursor)
            return
        }
        var next = cursor &+ 1
        let row = self.row(of: cursor)
        while next < self.cursors.count, self.layout.compare(row, self.row(of: next)) > 0 {
            self.cursors.swapAt(next &- 1, next)
            next &+= 1
        }
    }
}

/// A merge that can pause, and whose steps return the consecutive parts of one run.
struct RunMerge {
    private let layout: ViewLayout
    private var sum: RunSum

    /// The rows that wait for the next step, because only the last page of a run may be short.
    private var page: PageBuilder

    init(_ runs: [ViewRun], _ layout: ViewLayout) {
        (self.layout, self.sum, self.page) = (layout, RunSum(layout, adding: runs), PageBuilder(layout.storages))
    }

    var isFinished: Bool { self.sum.isFinished }

    /// Reads about `byteCount` bytes of the runs, and returns the next part, which may be empty.
    mutating func step(byteCount: Int, in space: RunSpace) throws(QueryError) -> ViewRun {
        var builder = RunBuilder(self.layout, in: space)
        self.sum.allowedBytes = byteCount
        while self.sum.fill(&self.page), self.page.isFull || self.isFinished {
            try builder.append(self.page.takeBorrowingText())
        }
        extendLifetime(self.sum)
        return try builder.finish()
    }
}

/// The output of an unfinished merge, which is stored and loaded in advance, but which no query reads.
struct RunDraft {
    /// The index of the first run that the output will replace.
    var position = 0
    var parts: [ViewRun] = []
}
