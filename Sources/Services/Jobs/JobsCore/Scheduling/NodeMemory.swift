/// The memory budget of a node and its holders, as `GET /v1/load` reports them.
package struct NodeMemory: Hashable, Sendable, Codable {
    package struct Holder: Hashable, Sendable, Codable {
        /// `node`, `sql`, or the name of a job.
        package let name: String

        /// The anonymous memory of the holder's processes on the node.
        package var usedBytes: Int64

        /// The memory that the node grants to a job's workers, or nil if they have an explicit limit.
        package var shareBytes: Int64?

        package init(name: String, usedBytes: Int64, shareBytes: Int64? = nil) {
            (self.name, self.usedBytes, self.shareBytes) = (name, usedBytes, shareBytes)
        }
    }

    package let budgetBytes: Int64
    package let usedBytes: Int64

    /// The number of further workers that fit after the running ones have spilled.
    package let spareWorkers: Int
    package let holders: [Holder]

    package init(budgetBytes: Int64, spareWorkers: Int, holders: [Holder]) {
        (self.budgetBytes, self.spareWorkers, self.holders) = (budgetBytes, spareWorkers, holders)
        self.usedBytes = holders.reduce(0) { $0 + $1.usedBytes }
    }
}
