/// The work that a subtask has done since it started, or the total for all subtasks of an operator.
package struct OperatorWork: Hashable, Sendable {
    /// The number of input items, which are either records or per-key aggregates that were precomputed upstream.
    package var records: Int64 = 0
    package var bytes: Int64 = 0

    /// The busy time in nanoseconds, which excludes waiting for input, the next subtask or a sink.
    package var busyNanoseconds: Int64 = 0

    /// The current watermark, or the minimum value if there is none.
    package var watermark: Int64 = .min

    package init(records: Int64 = 0, bytes: Int64 = 0, busyNanoseconds: Int64 = 0, watermark: Int64 = .min) {
        (self.records, self.bytes) = (records, bytes)
        (self.busyNanoseconds, self.watermark) = (busyNanoseconds, watermark)
    }

    package init(sumOf subtasks: [Self]) {
        for subtask in subtasks {
            self.records += subtask.records
            self.bytes += subtask.bytes
            self.busyNanoseconds += subtask.busyNanoseconds
        }
        self.watermark = subtasks.map(\.watermark).min() ?? .min
    }
}
