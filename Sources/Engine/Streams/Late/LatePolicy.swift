internal import CoreTypes
internal import FluentSyntax
internal import JobPlan
internal import Pieces

/// The reason why a late record cannot be processed under the default policy.
enum LateRefusal {
    case appended
    case aggregated
    case retracted
    case sessions
    case forgotten
    case tooLarge
    case disordered

    /// Returns the error for a record that is behind the watermark.
    func error(time: Int64, watermark: Int64, at range: SourceRange) -> EvaluationError {
        let lateness: String =
            watermark == WatermarkTracker.end
            ? "after the end of event time" : "\(TimeSpan.text(of: max(watermark - time + 1, 1))) behind the watermark"
        let reason: String =
            "a record with the event time \(Timestamp.text(time)) arrived \(lateness), and \(self.cause); "
            + "\(self.remedy)set a longer :watermark to wait for such records and drop later ones, set :late to "
            + "write them to a sink, or use :on-error to reject them"
        return EvaluationError(.invalidArgument(operation: "late record", reason: reason), at: range)
    }

    private var cause: String {
        switch self {
        case .appended: "the result that it changes has gone to a sink that cannot replace it"
        case .aggregated: "the result that it changes has been processed by a later stage"
        case .retracted: "the result that has been written would have to be deleted"
        case .sessions: "it would extend or merge sessions that have closed"
        case .forgotten: "the state of that time has exceeded :history, or is older than a change of the program"
        case .tooLarge: "the state of its key and window is too large to be kept"
        case .disordered: "later records or timers of its key have been processed"
        }
    }

    private var remedy: String {
        switch self {
        case .appended: "put (pane) in the result and handle corrections in its readers, "
        case .forgotten: "increase :history to keep more in future, "
        case .aggregated, .retracted, .sessions, .tooLarge, .disordered: ""
        }
    }
}

extension CompiledStream {
    /// Creates the history of a stage, unless the program has chosen a policy or none of the records can be late.
    package func makeHistory(of stage: Int, _ make: BlockStoreFactory?) -> LateHistory? {
        guard let make, self.keepsHistory(stage), let id = self.operatorID(of: stage) else { return nil }
        let storeCount: Int = self.parallelism * self.graph.stages.indices.count(where: self.keepsHistory)
        let prints: [String: [String: UInt64]] = self.plan.fingerprints
        // A change of the aggregates is converted, so only the rest of a window's code counts.
        let code: [[String: UInt64]?] =
            prints[CodeFingerprint.grouping(id)].map { [$0] } ?? [prints[id], prints[CodeFingerprint.owner(id)]]
        let frame: String = self.aggregateShapes[id]?.frame ?? self.operatorShapes[id] ?? ""
        let hash: UInt64 = Array(frame.utf8).withBytes { ValueCodec.hash($0) }
        return LateHistory(
            bytesLimit: Int(self.plan.definition.settings.historyBytes) / storeCount,
            stateBytes: self.stateBytesLimit,
            fingerprint: Int64(bitPattern: code.compactMap(\.self).flatMap(\.values).reduce(hash, &+)),
            make
        )
    }

    private func keepsHistory(_ stage: Int) -> Bool {
        let remembers: Bool =
            self.graph.stages[stage].external == nil
            ? self.graph.stages[stage].dependsOnLateness : self.external?.usesHistory(stage) == true
        return remembers && self.protectsLateRecords(in: stage)
    }

    /// Returns whether a record can reach a stage late, and the program has not chosen to drop it.
    package func protectsLateRecords(in stage: Int) -> Bool {
        !self.plan.dropsLateRecords(in: stage, of: self.graph)
            && self.graph.origins(of: .stage(stage)).contains { ![.assumed, .unknown].contains(self.order(of: $0)) }
    }
}
