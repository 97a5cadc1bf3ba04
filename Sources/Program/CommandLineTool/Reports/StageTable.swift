import CoreTypes
import JobsCore

/// A table that lists each stage of a batch job and its input stages.
struct StageTable {
    private let stages: [OperatorStatus]

    /// Creates the table, or returns nil if the operators are not the stages of a graph.
    init?(_ operators: [OperatorStatus]) {
        guard operators.contains(where: { $0.inputs != nil }) else { return nil }
        self.stages = operators
    }

    var lines: [String] {
        let rows = self.stages.enumerated().map { index, stage in
            [
                "\(index + 1)", (stage.inputs ?? []).map { "\($0 + 1)" }.joined(separator: ","),
                Quantity.count(stage.records), Quantity.count(stage.outputRecords ?? 0),
                Quantity.duration(.microseconds(stage.busyMicroseconds ?? 0)),
                Quantity.bytes(stage.spilledBytes ?? 0), stage.name,
            ]
        }
        let titles = ["STAGE", "READS", "ROWS IN", "ROWS OUT", "TIME", "SPILLED", "SOURCE"]
        return TextTable.text([titles] + rows).split(separator: "\n").map { "  \($0)" }
    }
}
