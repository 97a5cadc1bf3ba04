/// The division of a job's memory limit among its buffers and tables.
///
/// If the job uses lookup tables, they get a quarter of the limit, and the shares below apply to the remainder.
///
/// | share of the limit         | use                                              |
/// | -------------------------- | ------------------------------------------------ |
/// | 1/8                        | source blocks and output buffers                 |
/// | 1/8 with a shuffle         | exchange buffers                                 |
/// | 1/4 with a combiner        | combine tables, divided equally among subtasks   |
/// | the rest with a shuffle    | reduce tables, divided equally among subtasks    |
///
/// A table that reaches its share is sorted and spilled. A job without a shuffle has no tables and leaves the rest
/// unused. An optional per-table limit caps each share, and also bounds the batches that fill the tables. Memory
/// that this cap frees is not redistributed.
package struct MemoryPlan: Hashable, Sendable {
    package let limitBytes: Int64

    /// The budget for all lookup tables, or 0 if there are none.
    package let lookupBytes: Int64
    package let ioBytes: Int64
    package let exchangeBytes: Int64

    /// The budget of one combine table, or 0 without a combiner.
    package let combineTableBytes: Int64

    /// The budget of one reduce table, or 0 without a shuffle.
    package let reduceTableBytes: Int64

    /// The total budget of the combine tables.
    package let combineBytes: Int64

    /// The total budget of the reduce tables.
    package let reduceBytes: Int64

    /// An upper limit on the size of each table, regardless of its share of the memory budget.
    ///
    /// If nil, only that share applies.
    package let tableLimitBytes: Int64?

    /// Returns the maximum memory use of a stage: its tables plus its share of the exchange and I/O buffers.
    package func estimatedBytes(of stage: Stage) -> Int64 {
        switch (stage.input, stage.output) {
        case (.splits, .sink): self.ioBytes
        case (_, .exchange): (self.ioBytes + self.exchangeBytes) / 2 + self.combineBytes
        case (.exchange, .sink): (self.ioBytes + self.exchangeBytes) / 2 + self.reduceBytes
        }
    }

    package init(
        limitBytes: Int64,
        tableLimitBytes: Int64? = nil,
        looksUp: Bool = false,
        combineSubtasks: Int,
        reduceSubtasks: Int
    ) {
        self.limitBytes = limitBytes
        self.lookupBytes = looksUp ? limitBytes / 4 : 0
        let limitBytes = limitBytes - self.lookupBytes
        self.tableLimitBytes = tableLimitBytes
        self.ioBytes = limitBytes / 8
        guard reduceSubtasks > 0 else {
            self.exchangeBytes = 0
            self.combineBytes = 0
            self.reduceBytes = 0
            self.combineTableBytes = 0
            self.reduceTableBytes = 0
            return
        }
        let combineShare = combineSubtasks > 0 ? limitBytes / 4 : 0
        self.exchangeBytes = limitBytes / 8
        let reduceShare = limitBytes - self.ioBytes - self.exchangeBytes - combineShare
        let tableLimit = tableLimitBytes ?? limitBytes
        self.combineTableBytes = combineSubtasks > 0 ? min(combineShare / Int64(combineSubtasks), tableLimit) : 0
        self.reduceTableBytes = min(reduceShare / Int64(reduceSubtasks), tableLimit)
        self.combineBytes = min(combineShare, Self.product(combineSubtasks, tableLimit))
        self.reduceBytes = min(reduceShare, Self.product(reduceSubtasks, tableLimit))
    }

    private static func product(_ count: Int, _ bytes: Int64) -> Int64 {
        let product = Int64(count).multipliedReportingOverflow(by: bytes)
        return product.overflow ? .max : product.partialValue
    }
}
