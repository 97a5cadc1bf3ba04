extension StreamPlan {
    /// Whether the program specifies what happens to late records.
    package var expectsLateRecords: Bool {
        let settings = self.definition.settings
        return settings.allowedLateness > 0 || settings.late != nil
            || self.graph.windows.contains { $0.allowedLateness > 0 || $0.lateSide != nil }
    }
}

extension StreamGraph {
    /// Whether a stage has timers, which observe every advance of the watermark.
    package var hasTimers: Bool {
        self.stages.contains { stage in
            guard case .keyed(let keyed) = stage.kind, case .process(let functions) = keyed.operation else {
                return false
            }
            return functions.onTimer != nil
        }
    }

    /// Whether every record must have an event time.
    package var needsTime: Bool { self.dependsOnTime || !self.windows.isEmpty }

    /// Whether the results depend on the progress of event time, and not only on the records.
    package var dependsOnTime: Bool {
        self.stages.contains { stage in
            switch stage.kind {
            case .window(let window):
                switch window.specification {
                case .tumbling, .clock, .sliding, .session: true
                case .count, .global: false
                }
            case .external: true
            case .keyed(let keyed):
                switch keyed.operation {
                case .pass: false
                case .deduplicate, .join: true
                case .process(let functions): functions.onTimer != nil || functions.timeToLive != nil
                }
            }
        }
    }
}
