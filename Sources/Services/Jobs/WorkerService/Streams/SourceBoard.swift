internal import Locks

/// A shared table in which the source subtasks of a stream publish their progress in event time.
///
/// Processes exchange the cells by index. Earlier releases know only the first row, and ignore the other indices.
///
/// Isolation: any thread.
final class SourceBoard: Sendable {
    /// A value of each subtask, which is ``absent`` if the subtask has none.
    enum Row: Int, CaseIterable {
        /// The lowest event time of the active splits.
        case leastActive
        /// The lowest event time of the splits that have unread records.
        case leastUnread
        /// A bit for each source, which is cleared once the source has received punctual records.
        case notLive
        /// A bit for each source, which is clear while the last record of a split is punctual.
        case notPunctual
        /// The newest event time of each side of a join.
        case firstSide, secondSide
    }

    static let absent = Int64.max

    /// The maximum event time, in milliseconds, by which a split may be ahead of the slowest split.
    let driftLimit: Int64?
    private let subtaskCount: Int
    private let cells: Mutex<[Int64]>

    init(driftLimit: Int64?, subtaskCount: Int) {
        self.driftLimit = driftLimit
        self.subtaskCount = subtaskCount
        var cells = Array(repeating: Self.absent, count: Row.allCases.count * subtaskCount)
        // A subtask that has not started may have a backlog.
        for subtask in 0..<subtaskCount { cells[Row.leastUnread.rawValue * subtaskCount + subtask] = .min }
        self.cells = Mutex(cells)
    }

    func set(_ row: Row, to value: Int64?, of subtask: Int) {
        self.cells.withLock { $0[row.rawValue * self.subtaskCount + subtask] = value ?? Self.absent }
    }

    /// Returns the values of the subtasks that have one.
    func values(_ row: Row) -> [Int64] {
        let start = row.rawValue * self.subtaskCount
        return self.cells.withLock { $0[start..<start + self.subtaskCount].filter { $0 != Self.absent } }
    }

    /// Publishes a subtask's flag for a source, and returns whether any subtask has raised it.
    ///
    /// The flags of sources after the 63rd are not shared.
    func exchange(_ row: Row, _ isRaised: Bool, source: Int, of subtask: Int) -> Bool {
        guard source < Int64.bitWidth - 1 else { return isRaised }
        let (bit, start) = (Int64(1) << source, row.rawValue * self.subtaskCount)
        return self.cells.withLock { cells in
            if isRaised { cells[start + subtask] &= ~bit } else { cells[start + subtask] |= bit }
            return cells[start..<start + self.subtaskCount].contains { $0 & bit == 0 }
        }
    }

    /// Returns whether another subtask has unread records.
    func isReading(besides subtask: Int) -> Bool {
        let start = Row.leastUnread.rawValue * self.subtaskCount
        return self.cells.withLock { cells in
            (0..<self.subtaskCount).contains { $0 != subtask && cells[start + $0] != Self.absent }
        }
    }

    var all: [Int64] { self.cells.withLock { $0 } }

    /// Records the cells that another process reports for its subtasks.
    func note(_ reported: [Int: Int64], of subtasks: Range<Int>) {
        self.cells.withLock { cells in
            for index in cells.indices where subtasks.contains(index % self.subtaskCount) {
                cells[index] = reported[index] ?? Self.absent
            }
        }
    }

    /// Records the cells of all remote subtasks.
    func note(_ all: [Int64], besides own: Range<Int>) {
        self.cells.withLock { cells in
            for (index, value) in zip(cells.indices, all) where !own.contains(index % self.subtaskCount) {
                cells[index] = value
            }
        }
    }
}
