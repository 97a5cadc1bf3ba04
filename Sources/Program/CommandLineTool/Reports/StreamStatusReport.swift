import CoreTypes
import JobPlan
import JobsCore
import WireFormat

/// The metrics of a stream, as JSON or as a human-readable diagnosis.
struct StreamStatusReport {
    let status: StreamStatus

    init(_ status: StreamStatus) {
        self.status = status
    }

    /// The metrics as a JSON object with a fixed set of members.
    var json: JSONValue { self.json(now: self.status.writtenAt ?? 0) }

    /// Returns the metrics together with the stream's health at the time `now`.
    func json(now: Int64) -> JSONValue {
        let members = self.status.fields.map { field in
            let value: JSONValue =
                switch field.value {
                case .text(let text): .text(text)
                case .number(let number): number.map { .integer($0) } ?? .null
                }
            return JSONValue.Member(StreamStatus.memberName(field.name), value)
        }
        let operators = JSONValue.Member("operators", .array(self.status.operators.map(OperatorTable.json)))
        let health = JobHealth(streams: [self.status], now: now)
        let counters = self.status.counters.sorted { $0.key < $1.key }.map {
            JSONValue.Member($0.key, .integer($0.value))
        }
        return .object(
            members + [
                operators, .init("graph", self.graph), .init("counters", .object(counters)),
                .init("health", health.json),
            ]
        )
    }

    var graph: JSONValue {
        let vertices = self.status.graph.map { vertex in
            let counts = RecordCounts.fields.map {
                JSONValue.Member($0.name, .integer(vertex.counts[keyPath: $0.path]))
            }
            return JSONValue.object([
                .init("name", .string(vertex.name)), .init("inputs", .array(vertex.inputs.map { .integer(Int64($0)) })),
                .init("counts", .object(counts)),
            ])
        }
        return .array(vertices)
    }

    /// Returns the diagnosis at the time `now`, with one line for each finding.
    func text(now: Int64) -> String {
        let health = JobHealth(streams: [self.status], now: now)
        let headline =
            "\(self.status.job): \(self.status.state)"
            + (health.hasProblem ? "\n  health: \(health.status.rawValue)" : "")
        let lines = StreamDiagnosis(self.status, now: now).verdicts.map { "  \(PlainText.line($0.description))" }
        return ([headline] + lines + self.retainedLog + self.operators(now: now) + self.counts).joined(separator: "\n")
    }

    private var retainedLog: [String] {
        guard let bytes = self.status.retainedLogBytes else { return [] }
        return ["  the replication slot retains \(Quantity.bytes(bytes)) of the source database's log"]
    }

    private var counts: [String] {
        guard !self.status.graph.isEmpty else { return [] }
        let rows = self.status.graph.map { vertex in
            [PlainText.line(vertex.name)] + RecordCounts.fields.map { Quantity.exact(vertex.counts[keyPath: $0.path]) }
        }
        let head = ["TOTALS"] + RecordCounts.fields.map { $0.name.uppercased() }
        return TextTable.text([head] + rows).split(separator: "\n").map { "  \($0)" }
            + JobReport.lines(of: self.status.counters).map { "  counter \($0)" }
    }

    private func operators(now: Int64) -> [String] {
        guard ["running", "stopping"].contains(self.status.state) else { return [] }
        return OperatorTable(operators: self.status.operators, now: now).lines
    }
}

extension JobHealth {
    var json: JSONValue {
        let warnings = self.warnings.map { warning in
            JSONValue.object([
                .init("kind", .string(warning.kind.rawValue)), .init("severity", .string(warning.severity.rawValue)),
                .init("text", .string(warning.text)),
            ])
        }
        return .object([
            .init("status", .string(self.status.rawValue)), .init("reason", .text(self.reason)),
            .init("warnings", .array(warnings)),
        ])
    }
}
