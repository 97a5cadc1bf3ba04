package import ConnectorKit
internal import CoreTypes
package import Engine
package import FluentSyntax
internal import JobPlan
package import JobsCore

/// A formatter that turns the errors of a stage into human-readable messages.
package struct FailureText {
    private let source: SourceFile
    private let sight: RecordExcerpt
    private let skipAdvice: String

    /// The records that are known to have emitted a value that the aggregation rejected.
    var misfits: [MisfitRecord] = []

    /// Creates a formatter.
    ///
    /// `sight` provides excerpts of the records that messages mention.
    package init(source: SourceFile, sight: RecordExcerpt = RecordExcerpt([]), skipAdvice: String? = nil) {
        self.skipAdvice = skipAdvice ?? "set :on-error 'skip to skip such records"
        self.source = source
        self.sight = sight
    }

    package func failure(of error: EngineError) -> JobFailure {
        switch error {
        case .evaluation(let error, let place):
            JobFailure(.userError, message: self.text(of: error, at: place))
        case .undecodable(let reason, let place):
            JobFailure(.userError, message: self.text(ofUndecodable: place, reason), fault: .undecodable)
        case .unreadable(let resource, let reason):
            JobFailure(.userError, message: "\(resource): \(reason)")
        case .connector(let error):
            JobFailure(error)
        case .spill(let error):
            JobFailure(.permanent, message: error.message)
        case .corrupt(let reason):
            JobFailure(.permanent, message: "internal error: \(reason)")
        case .disordered(let record):
            JobFailure(
                .userError,
                message: "the record at \(Self.text(of: record.place, nil)) is late: its input is not in time order"
            )
        case .cancelled:
            JobFailure(.permanent, message: "the job was cancelled")
        }
    }

    private func text(ofUndecodable place: RecordPlace, _ reason: String) -> String {
        let line = self.sight.line(of: place)
        let record = line.map { ". The record: \($0.text)" } ?? ""
        // If the reason suggests another field name, skipping such records would skip all of them.
        if reason.hasSuffix("?") {
            return "cannot decode the record at \(Self.text(of: place, line)): \(reason)\(record.dropFirst())"
        }
        let advice = (reason.hasSuffix("one JSON value per line") ? Self.csvAdvice(for: place) : nil) ?? self.skipAdvice
        return "cannot decode the record at \(Self.text(of: place, line)): \(reason); \(advice)\(record)"
    }

    private static func csvAdvice(for place: RecordPlace) -> String? {
        guard let advice = FormatAdvice(path: place.resource), advice.isCSV else { return nil }
        return "if the file is CSV, give its source \(advice.options)"
    }

    /// Returns the error message, including the input position and the program line.
    private func text(of error: EvaluationError, at place: RecordPlace) -> String {
        let line = self.sight.line(of: place)
        let record = line.map { ": \($0.text)" } ?? ""
        var advice = "set :on-error 'skip to skip such records"
        // No line of text has fields, so skipping such records would skip all of them.
        if case .typeMismatch(Builtin.get.name, _, TypeName.string) = error.code {
            advice = Self.csvAdvice(for: place) ?? advice
        }
        let diagnostic = Diagnostic(
            .error,
            error.code.name,
            error.code.message(evaluating: place.isGroup ? "one key" : "one record"),
            help: place.isGroup
                ? "the error occurred while processing \(place.resource)\(self.misfit(among: place, error))"
                    + self.sortAdvice(error)
                : "the error occurred while evaluating the record at \(Self.text(of: place, line))\(record)"
                    + (error.code.isProgramFault || error.code == JobCounters.tooMany ? "" : "\nhelp: \(advice)"),
            at: error.range
        )
        return DiagnosticRenderer(source: self.source).text(diagnostic)
    }

    /// Returns a line of advice if a call of `sort` or `sort-by` has exceeded the memory limit.
    private func sortAdvice(_ error: EvaluationError) -> String {
        guard case .memoryLimit = error.code, error.range.start >= 0,
            self.source.bytes.dropFirst(error.range.start).drop(while: { $0 == UInt8(ascii: "(") })
                .starts(with: "sort".utf8)
        else { return "" }
        return
            "\nhelp: in a define-mapreduce, remove the sort and set :sort-values true, which sorts the values on disk"
    }

    /// Describes the first record, in file and offset order, that emitted a value of the wrong type for the given key.
    private func misfit(among group: RecordPlace, _ error: EvaluationError) -> String {
        guard case .typeMismatch = error.code else { return "" }
        let first = self.misfits.filter { $0.group == group }.min { left, right in
            (left.place.resource, left.place.offset) < (right.place.resource, right.place.offset)
        }
        guard let first else { return "" }
        let line = self.sight.line(of: first.place)
        let record = line?.text ?? RecordExcerpt.shown(first.line)
        let place = Self.text(of: first.place, line)
        return "; the value \(first.value) was emitted for this key by the record at \(place)"
            + (record.isEmpty ? "" : ": \(record)")
    }

    /// Describes the position of a skipped record and why it was skipped.
    static func text(of record: RejectedRecord, _ sight: RecordExcerpt = RecordExcerpt([])) -> String {
        let line = sight.line(of: record.place)
        return "\(self.text(of: record.place, line)): \(record.reason)" + (line.map { " (\($0.text))" } ?? "")
    }

    /// Describes the position of a record, with its line number if that can be found.
    private static func text(of place: RecordPlace, _ line: RecordExcerpt.Line?) -> String {
        if place.isGroup || place.offset < 0 { return place.resource }
        if let line, line.isRow { return "row \(line.number) of \(place.resource)" }
        let start = line.map { "line \($0.number) of " } ?? ""
        return "\(start)\(place.resource), offset \(place.offset)"
    }
}

extension JobFailure {
    /// Converts a connector error, deriving the cause from its domain.
    package init(_ error: ConnectorError) {
        let cause: Cause =
            switch error.domain {
            case .user: .userError
            case .external, .internal: .permanent
            case .reader: .readerGone
            }
        self.init(cause, message: error.message, fault: error.fault)
        self.isOutage = error.isOutage
        // A restart would not find the removed files again, and would continue without their records.
        self.isRefusal = error.cause is ResumeRefusal || error.fault == .lostInput && error.domain == .user
    }
}

extension ConnectorError {
    /// Whether an external system is unavailable, so that a stream should wait for it.
    ///
    /// A child process may crash on the same row again, so the restarts that it causes must be counted.
    package var isOutage: Bool { self.domain == .external && self.retry != .never && self.fault != .childLost }
}
