internal import ConnectorKit
internal import JobPlan
package import WireFormat

/// The merge of stored input before a count window, whose contents depend on the order of its records.
extension WindowStage {
    /// Receives individual records, which may be late.
    package mutating func receiveTimed(_ batch: RecordBatch) throws(EngineError) {
        guard let sorter = self.waiting.sorter, !sorter.isEmpty || self.waiting.frontier != .last else {
            return try self.takeRows(of: batch)
        }
        try sorter.add(batch)
    }

    /// Advances the position up to which the stored input has arrived.
    package mutating func advance(to frontier: MergePosition) { self.waiting.frontier = frontier }

    func restore(waiting chunk: [UInt8]) throws(EngineError) {
        // The conversion of changed aggregates does not apply to the states of single records.
        guard self.conversion == nil else {
            let message: String =
                "cannot change the aggregates of a count window while it reads a backlog; run the earlier program "
                + "until it has caught up"
            throw .connector(ConnectorError(.user, retry: .never, message))
        }
        try self.waiting.sorter?.restore(chunk)
    }

    /// Processes some waiting records, and returns false if none is due.
    mutating func releaseSome() throws(EngineError) -> Bool {
        let limit: MergePosition = max(MergePosition(passedBy: self.watermark), self.waiting.frontier)
        guard let batch = try self.waiting.sorter?.next(through: limit) else { return false }
        try self.takeRows(of: batch)
        return true
    }
}

extension CompiledStream {
    func makeWaitingInput(ofWindow stage: Int, _ stores: BlockStoreFactory?) -> WaitingInput {
        guard let stores, case .count = self.graph.stages[stage].window?.specification else {
            return WaitingInput(sorter: nil, frontier: .last)
        }
        let budget: Int = self.stateBytesLimit / Self.sorterShare
        return WaitingInput(
            sorter: RecordSorter(by: .windowPosition, budgetBytes: budget, makeStore: stores),
            frontier: self.receivesPositions(stage) ? .first : .last
        )
    }
}
