internal import Columns
internal import Expressions

/// The number of records that a source passes to user-defined functions at once, because a checkpoint waits for them.
struct BatchPace {
    private static let targetMilliseconds: Int64 = 500

    /// The least length of a batch as a multiple of one call, so that concurrent calls keep overlapping.
    private static let callLimit: Int64 = 8
    private static let growthLimit: Int = 4

    private(set) var recordLimit: Int = 1

    /// The duration of the last batch of one record, or nil before the first, which may have loaded the code.
    private var callMilliseconds: Int64?

    mutating func observe(recordCount: Int, milliseconds: Int64) {
        guard let known = self.callMilliseconds else { return self.callMilliseconds = 0 }
        let call: Int64 = self.recordLimit == 1 ? milliseconds : known
        let target: Int64 = max(Self.targetMilliseconds, Self.callLimit * call)
        let fitting = Int(clamping: Int64(recordCount) * target / max(milliseconds, 1))
        let wanted: Int = milliseconds > target ? fitting : max(fitting, self.recordLimit)
        self.recordLimit = max(1, min(wanted, Self.growthLimit * self.recordLimit, ColumnBatch.rowLimit))
        self.callMilliseconds = call
    }
}

extension Expression {
    var callsUserFunction: Bool {
        self.contains { if case .external(let function) = $0.kind { function.source != nil } else { false } }
    }
}
