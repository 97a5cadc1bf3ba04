package import JobPlan

/// The properties of a stage that the coordinator needs.
package struct StageShape: Hashable, Sendable {
    /// The number of subtasks, at least 1.
    package let parallelism: Int

    /// Whether the subtasks read splits instead of records from earlier stages.
    package let readsSplits: Bool

    package init(parallelism: Int, readsSplits: Bool) {
        precondition(parallelism >= 1, "a stage has at least one subtask")
        self.parallelism = parallelism
        self.readsSplits = readsSplits
    }
}

extension JobGraph {
    /// The shapes of the stages, in stage order.
    package var stageShapes: [StageShape] {
        self.stages.map { StageShape(parallelism: $0.parallelism, readsSplits: $0.input == .splits) }
    }
}
