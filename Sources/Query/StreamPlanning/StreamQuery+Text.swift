package import Columns
internal import Expressions
internal import QueryPlan
package import StreamQuery

extension StreamQuery {
    /// The plan as shown by `EXPLAIN`.
    package var text: String {
        var lines: [String] = []
        for source in self.sources {
            let (fields, properties) = (source.table.fields, source.table.streaming)
            var line = "source \(source.name): " + source.fields.map { fields[$0].name }.joined(separator: ", ")
            if let watermark = properties.watermark {
                let time = watermark.expression?.text { fields[$0].name } ?? fields[watermark.field].name
                line += "; watermark \(time) - \(Self.duration(watermark.delay * 1_000))"
            }
            lines.append(
                line + (properties.isBounded ? "; bounded" : "") + (properties.guarantee.map { "; \($0)" } ?? "")
            )
        }
        for (index, stage) in self.stages.enumerated() {
            lines.append("stage \(index + 1) \(stage.name): \(stage.label)")
            for edge in stage.edges {
                let side = stage.inputTypes.count == 1 ? "" : edge.input == 0 ? "left " : "right "
                let producer =
                    switch edge.producer {
                    case .source(let source): self.sources[source].name
                    case .stage(let stage): "stage \(stage + 1)"
                    }
                let routing =
                    edge.routing == .forward ? "" : edge.routing == .hash([]) ? ", to one subtask" : ", by key"
                lines.append("  \(side)from \(producer) (\(edge.updates ? "updates" : "appends")\(routing))")
                lines += edge.labels.map { "    \($0)" }
            }
            if let growth = stage.growth {
                let expiry = stage.timeToLive.map { "state expires after \(Self.duration($0 * 1_000))" }
                lines.append("  \(expiry ?? "unbounded state"): \(growth)")
            }
            if let cost = stage.historyCost { lines.append("  cost grows with the state: \(cost)") }
        }
        return lines.map { $0 + "\n" }.joined()
    }

    package var warnings: [QueryError] { self.stateWarnings + self.costWarnings }

    /// One warning for each operator whose cost for a change grows with a state that never expires.
    package var costWarnings: [QueryError] {
        self.stages.compactMap { stage in
            guard let cost = stage.historyCost, stage.timeToLive == nil else { return nil }
            let help =
                switch stage.operation {
                case .join:
                    "add an equality to the join, replace NOT IN with NOT EXISTS if no value is NULL, or do this step "
                        + "in a query that reads the result"
                default: "add a time period to the key, or do this step in a query that reads the result"
                }
            let message = "each checkpoint of \(stage.name) costs more as its state grows: \(cost)"
            return QueryError("growing-cost", message, help: help, at: stage.range)
        }
    }

    /// One warning for each operator whose state can grow without bound and never expires, or loses deletions.
    private var stateWarnings: [QueryError] {
        let tables = self.stages.filter { if case .normalise = $0.operation { true } else { false } }.map(\.name)
        return self.stages.compactMap { stage in
            guard let growth = stage.growth else { return nil }
            guard stage.timeToLive == nil else {
                guard tables.contains(stage.name) else { return nil }
                let message = "state_ttl expires the rows of \(stage.name), so later deletions of these rows are lost"
                return QueryError(
                    "expiring-rows",
                    message,
                    help: "remove state_ttl unless old rows never change",
                    at: stage.range
                )
            }
            let help =
                switch stage.operation {
                case .session: "choose a gap short enough that every session eventually ends"
                case _ where !tables.isEmpty:
                    "provide space for it, because updates and deletions need the earlier rows"
                case .join: "bound the join by event time, or set state_ttl if old rows no longer need to match"
                default: "use a window, or set state_ttl if the state of old keys can be discarded"
                }
            let message = "the state of \(stage.name) can grow without bound: \(growth)"
            return QueryError("unbounded-state", message, help: help, at: stage.range)
        }
    }

    static func label(_ kind: TimeWindowing.Kind) -> String {
        switch kind {
        case .session(let gap): "session \(self.duration(gap))"
        case .fixed(let size, let slide, let offset):
            (size == slide
                ? "tumble \(self.duration(size))" : "hop \(self.duration(size)) every \(self.duration(slide))")
                + (offset == 0 ? "" : " offset \(self.duration(offset))")
        }
    }

    /// Formats a number of microseconds in the largest unit that divides it exactly.
    static func duration(_ microseconds: Int64) -> String {
        let units: [(Int64, String)] = [
            (Interval.dayMicroseconds, "d"), (3_600_000_000, "h"), (60_000_000, "min"), (1_000_000, "s"), (1_000, "ms"),
        ]
        guard microseconds != 0 else { return "0 s" }
        let (length, name) = units.first { microseconds % $0.0 == 0 } ?? (1, "us")
        return "\(microseconds / length) \(name)"
    }
}
