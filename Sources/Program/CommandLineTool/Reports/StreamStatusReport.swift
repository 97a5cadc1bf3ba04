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
    var json: JSONValue {
        let members = self.status.fields.map { field in
            let value: JSONValue =
                switch field.value {
                case .text(let text): .text(text)
                case .number(let number): number.map { .integer($0) } ?? .null
                }
            return JSONValue.Member(StreamStatus.memberName(field.name), value)
        }
        return .object(members + [JSONValue.Member("operators", .array(self.status.operators.map(OperatorTable.json)))])
    }

    /// Returns the diagnosis at the time `now`, with one line for each finding.
    func text(now: Int64) -> String {
        let lines = StreamDiagnosis(self.status, now: now).verdicts.map { "  \($0)" }
        return (["\(self.status.job): \(self.status.state)"] + lines + self.operators(now: now)).joined(separator: "\n")
    }

    private func operators(now: Int64) -> [String] {
        guard ["running", "stopping"].contains(self.status.state) else { return [] }
        return OperatorTable(operators: self.status.operators, now: now).lines
    }
}
