internal import Engine
internal import JobPlan
internal import WorkerService

extension StreamAssembly {
    /// What is known of the order of times where all input is there and nobody says how late its records may be: results are those of all
    /// records then, whatever their order.
    ///
    /// `mayBeginAgain`: Whether the stream may be begun again where a record shows that times aren't in order: nothing of it was
    /// delivered or kept by then.
    ///
    /// - Returns: Nil where records may be late, or nothing depends on time.
    static func order(of plan: StreamPlan, _ sources: StreamSources, mayBeginAgain: Bool) -> TimeOrder? {
        let settings = plan.definition.settings
        let saysLateness = settings.outOfOrdernessBound != nil || settings.allowedLateness > 0 || settings.late != nil
        guard sources.areComplete, !saysLateness, plan.dependsOnTime else { return nil }
        // Results before the end of a window are wanted at once, and may be delivered: they aren't the last.
        let firesEarly = settings.trigger.earlyCount != nil || settings.trigger.earlyMilliseconds != nil
        return mayBeginAgain && !firesEarly ? .assumed : .unknown
    }
}

extension StreamPlan {
    /// Whether results depend on how far event time has come, not only on records.
    fileprivate var dependsOnTime: Bool {
        switch self.definition.window {
        case .tumbling, .clock, .sliding, .session: return true
        case nil, .count, .global: break
        }
        return self.stages.contains { stage in
            switch stage.operation {
            case .pass: false
            case .deduplicate, .join: true
            case .process(let functions): functions.onTimer != nil || functions.timeToLive != nil
            }
        }
    }
}
