internal import Engine
internal import JobPlan
internal import WorkerService

extension StreamAssembly {
    /// Returns the assumption to make about the time order of a bounded input for which no lateness is specified.
    ///
    /// The results for such an input must include all records, regardless of their order. `allowsRestart` specifies
    /// whether the stream can be restarted if a record is out of order, which requires that nothing has been delivered
    /// or stored by then.
    ///
    /// - Returns: Nil if records may be late or the results do not depend on event time.
    static func order(of plan: StreamPlan, _ sources: StreamSources, allowsRestart: Bool) -> TimeOrder? {
        let settings = plan.definition.settings
        let specifiesLateness =
            settings.outOfOrdernessBound != nil || settings.allowedLateness > 0 || settings.late != nil
        guard sources.areComplete, !specifiesLateness, plan.dependsOnTime else { return nil }
        // Early results are wanted immediately and may be delivered, because they are not final.
        let firesEarly = settings.trigger.earlyCount != nil || settings.trigger.earlyMilliseconds != nil
        return allowsRestart && !firesEarly ? .assumed : .unknown
    }
}

extension StreamPlan {
    /// Whether the results depend on the progress of event time, and not only on the records.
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
