internal import CoreTypes
package import JobPlan

/// The properties of a stage that the coordinator needs.
package struct StageShape: Hashable, Sendable {
    /// The number of subtasks, at least 1.
    package let parallelism: Int

    /// Whether the subtasks read splits.
    ///
    /// They do so after receiving the output of `inputs`.
    package let readsSplits: Bool

    /// The indexes of the earlier stages whose output this stage needs, in ascending order and without duplicates.
    package let inputs: [Int]

    /// The index of the job's sink that this stage writes to, or nil if there is none.
    ///
    /// Only a terminal stage may write to a sink.
    package let sink: Int?

    /// The name of the stage in statuses, traces and messages.
    package let title: String

    package init(parallelism: Int, readsSplits: Bool, inputs: [Int] = [], sink: Int? = nil, title: String = "") {
        precondition(parallelism >= 1, "a stage has at least one subtask")
        self.parallelism = parallelism
        self.readsSplits = readsSplits
        self.inputs = Set(inputs).sorted()
        self.sink = sink
        self.title = title
    }
}

extension [StageShape] {
    /// The index of the last consumer of each stage, or nil for a stage without consumers.
    package var lastConsumers: [Int?] {
        var consumers = [Int?](repeating: nil, count: self.count)
        for (index, stage) in self.enumerated() {
            for input in stage.inputs {
                precondition((0..<index).contains(input), "the inputs of a stage are earlier stages")
                precondition(self[input].sink == nil, "a stage that writes a sink has no consumers")
                consumers[input] = index
            }
        }
        return consumers
    }
}

extension JobGraph {
    /// The scheduling properties of the stages, in stage order.
    package var stageShapes: [StageShape] {
        self.stages.map { stage in
            var inputs: [Int] = []
            if case .exchange(let producer) = stage.input { inputs = [producer.rawValue] }
            return StageShape(
                parallelism: stage.parallelism,
                readsSplits: stage.input == .splits,
                inputs: inputs,
                sink: stage.output == .sink ? 0 : nil,
                title: inputs.isEmpty ? "map" : "reduce"
            )
        }
    }
}
