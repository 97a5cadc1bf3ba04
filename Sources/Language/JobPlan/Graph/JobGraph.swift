package import CoreTypes
package import FluentSyntax

/// The physical plan of a batch job, which consists of stages of fused operators and the exchanges between them.
package struct JobGraph: Sendable {
    package let name: String

    /// The stages in topological order, which is also the order of their indices.
    ///
    /// A job with a reduce function has two stages, and any other job has one.
    package let stages: [Stage]

    /// The number of output partitions, each of which is a file.
    package let partitionCount: Int
    package let keyGroupCount: Int
    package let onError: ErrorPolicy
    package let memory: MemoryPlan
    package let kernelsEnabled: Bool

    package init(
        name: String,
        stages: [Stage],
        partitions: (count: Int, keyGroupCount: Int),
        onError: ErrorPolicy,
        memory: MemoryPlan,
        kernelsEnabled: Bool
    ) {
        precondition(!stages.isEmpty, "a job must have at least one stage")
        precondition(
            stages.enumerated().allSatisfy { $0.offset == $0.element.index.rawValue },
            "stages are numbered in order"
        )
        self.name = name
        self.stages = stages
        self.partitionCount = partitions.count
        self.keyGroupCount = partitions.keyGroupCount
        self.onError = onError
        self.memory = memory
        self.kernelsEnabled = kernelsEnabled
    }
}

/// A chain of operators that each subtask runs in a single pass.
package struct Stage: Sendable {
    package enum Input: Hashable, Sendable {
        /// The splits of a source, assigned on demand.
        case splits
        case exchange(from: StageIndex)
    }

    package enum Output: Hashable, Sendable {
        case exchange(to: StageIndex)
        case sink
    }

    package let index: StageIndex
    package let operators: [PlannedOperator]

    /// The number of subtasks.
    package let parallelism: Int
    package let input: Input
    package let output: Output

    package init(
        index: StageIndex,
        operators: [PlannedOperator],
        parallelism: Int,
        input: Input,
        output: Output
    ) {
        precondition(parallelism >= 1 && !operators.isEmpty, "a stage must have at least one operator and one subtask")
        self.index = index
        self.operators = operators
        self.parallelism = parallelism
        self.input = input
        self.output = output
    }
}

/// An operator of a job graph, with an id that is stable when other operators are added or removed.
package struct PlannedOperator: Sendable {
    package let id: OperatorID
    package let kind: OperatorKind

    package init(id: OperatorID, kind: OperatorKind) {
        self.id = id
        self.kind = kind
    }
}

extension JobGraph {
    /// Returns the partitions that a subtask of the last stage writes.
    ///
    /// The ranges are contiguous and disjoint, and cover all partitions.
    package func partitions(ofSubtask index: Int) -> Range<Int> {
        let parallelism = self.stages[self.stages.count - 1].parallelism
        precondition((0..<parallelism).contains(index), "no such subtask")
        return index * self.partitionCount / parallelism..<(index + 1) * self.partitionCount / parallelism
    }

    /// Returns the subtask of the last stage that writes a partition.
    package func subtask(ofPartition partition: Int) -> Int {
        precondition((0..<self.partitionCount).contains(partition), "no such partition")
        let parallelism = self.stages[self.stages.count - 1].parallelism
        return ((partition + 1) * parallelism - 1) / self.partitionCount
    }

    package var source: ConnectorCall? {
        for case .source(let call) in self.stages[0].operators.map(\.kind) { return call }
        return nil
    }

    package var sink: ConnectorCall? {
        for case .sink(let call) in self.stages[self.stages.count - 1].operators.map(\.kind) { return call }
        return nil
    }
}
