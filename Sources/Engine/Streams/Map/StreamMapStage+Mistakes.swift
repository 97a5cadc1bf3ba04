internal import CoreTypes
internal import FluentSyntax

/// The mistakes of a program that its first records reveal.
extension StreamMapStage {
    /// The number of records after which a program is no longer judged.
    static let judgedRecordLimit = 1_000

    /// The number of records without a window's key that shows a mistake, although no field has a similar name.
    private static let keylessRecordMinimum = 100

    /// The decoder of the block that is being processed.
    var currentDecoder: SplitDecoder {
        if case .block(let split) = self.input { self.decoders[split] } else { self.messageDecoder }
    }

    /// Returns the error for a misspelt field or a wrong unit of time, if the records so far show one.
    mutating func findMistake() -> EvaluationError? {
        // The program has chosen to skip the records that it fails on.
        guard self.metrics.records > self.metrics.rejected else { return nil }
        return self.missingField() ?? self.wrongUnit()
    }

    private mutating func missingField() -> EvaluationError? {
        let (flow, probe) = (self.flow, self.functions.probe)
        guard flow.examined > 0 else { return nil }
        let lacksKey =
            flow.examined >= Self.keylessRecordMinimum && !self.windows.isOfRecords && flow.passed >= flow.received
        for field in probe.required where flow.seenFields & 1 << field.index == 0 {
            let present = flow.exampleFields.split(separator: ", ").map(String.init)
            let similar = field.name.respelling(among: present.filter { !probe.readNames.contains($0) })
            guard similar != nil || field.isKey && lacksKey else { continue }
            let message =
                "no record so far has the field \(field.name); "
                + (similar.map { "did you mean \($0)? If" } ?? "the first record has \(flow.exampleFields); if")
                + " the field is optional, give it a default: (get record :\(field.name) nil)"
            return EvaluationError(.mistake(message), at: field.range)
        }
        return nil
    }

    private mutating func wrongUnit() -> EvaluationError? {
        let (findings, probe) = (self.clock.findings, self.functions.probe)
        guard self.functions.needsTime, let unit = findings.unit, !findings.hasPlausibleTime else { return nil }
        let advice =
            probe.time.map { "set :time (lambda (\($0.parameter)) \(unit.milliseconds(of: $0.body)))" }
            ?? "set :time to a function that returns them"
        let time = findings.unitExample
        let date = Timestamp.text(unit.milliseconds(of: time))
        let message =
            "event times seem to be in \(unit.name), such as \(time) for \(date), "
            + "but milliseconds since 1970 are expected; \(advice)"
        return EvaluationError(.mistake(message), at: probe.timeRange ?? SourceRange(start: 0, end: 0))
    }
}
