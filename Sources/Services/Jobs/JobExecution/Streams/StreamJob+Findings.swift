internal import ConnectorKit
internal import CoreTypes
internal import Engine
internal import FluentSyntax
internal import JobPlan
internal import JobsCore
internal import Locks
internal import Platform
internal import SimulationSwitch
internal import Storage
internal import WorkerService

/// The one-time warnings about suspicious event times and fields in a stream's records.
extension StreamJob {
    /// Logs the warnings that have not been logged yet.
    func reportFindings() {
        let (hasEnded, hasFailed, firstRecordAt) = self.state.withLock {
            ($0.worker == nil, $0.failure != nil, $0.monitor.firstRecordAt)
        }
        let (now, isBounded) = (self.now, self.endpoints.sources.areBounded)
        let hasWaited = !isBounded && now - (firstRecordAt ?? now) >= Self.missingFieldMilliseconds
        if !hasFailed, hasEnded || hasWaited { self.warnings.logOnce(.missingFields, self.missingFields?.text) }
        // Check the time unit first, because a wrong unit can also make event times appear to be in the future.
        let text = self.unitText ?? self.counters.findings.compactMap { self.futureText($0) }.first
        guard let text, self.warnings.isFirst(.eventTimes) else { return }
        self.state.withLock { $0.note = $0.note ?? text }
        (self.unitText == nil ? self.options.warn : self.warnings.log)(text)
    }

    var flowDiagnosis: FlowDiagnosis<StepFlow> {
        FlowDiagnosis(
            graph: self.stream.graph,
            source: self.source,
            expectedFields: { self.stream.external?.expectedFields(of: $0) ?? [] },
            findings: self.counters.operatorFindings.map { ($0.takenCount, $0.steps) },
            rejectedCount: self.counters.rejectedRecords,
            isBounded: self.endpoints.sources.areBounded
        )
    }

    /// A warning about the fields that the program reads, but that no record of any of its runs has had.
    var missingFields: HealthWarning? {
        self.hasSeenFields.load(ordering: .relaxed) ? nil : self.flowDiagnosis.missingFields
    }

    /// The ends of each sink's partitions, under a name that changes if the sink is given another destination.
    var outputEnds: [(name: String, ends: OutputEnds)] {
        self.endpoints.sinks.compactMap { name, sink in
            sink.capabilities.outputEnds.map { ("\(name.rawValue), \(sink.summary)", $0) }
        }
    }

    private var programHash: UInt64 { CheckpointManifest.hash(self.source.bytes) }

    /// Restores what earlier runs have found out about the records, unless the program has been edited.
    func restoreMismatches(from manifest: CheckpointManifest) {
        guard let check = manifest.recordCheck, check.program == self.programHash else { return }
        self.hasSeenFields.store(check.hasSeenFields && !RestoredFault.seenFieldsForgotten.isActive, ordering: .relaxed)
        self.state.withLock { $0.restoredMismatches = manifest.warnings.filter { $0.kind == .mismatch } }
    }

    func warnOfDamagedCounts(in manifest: CheckpointManifest) {
        guard manifest.counts == nil, let directory = self.options.stateDirectory,
            DiskCheckpointStore(disk: LocalDisk(), directory: directory).hasDamagedCounts(of: manifest.number)
        else { return }
        self.options.warn(
            "the record counts of checkpoint \(manifest.number) are damaged, so the totals start at zero, and the health "
                + "omits any records that earlier runs have dropped"
        )
    }

    func addMismatches(to manifest: inout CheckpointManifest) {
        var hasSeenFields = self.hasSeenFields.load(ordering: .relaxed)
        if self.counters.inputRecords > 0 {
            let missing = self.missingFields
            if let missing, missing.severity != .note { manifest.warnings.append(missing) }
            if let text = self.unitText { manifest.warnings.append(HealthWarning(.mismatch, .problem, text)) }
            hasSeenFields =
                missing == nil && self.counters.inputRecords > self.counters.rejectedRecords || hasSeenFields
        } else {
            manifest.warnings += self.state.withLock { $0.restoredMismatches }
        }
        manifest.recordCheck = (self.programHash, hasSeenFields)
    }

    /// The time after the first record within which an optional field can occur without a warning.
    private static let missingFieldMilliseconds: Int64 = 5_000

    var unitText: String? {
        guard let time = self.counters.operatorFindings.first?.oddTime, let unit = TimeUnit(seemingOf: time) else {
            return nil
        }
        let advice =
            self.stream.plan.definition.timeExpression.map { expression in
                "; set :time (lambda (\(expression.parameter)) \(unit.milliseconds(of: expression.body)))"
            } ?? ""
        return "event times seem to be in \(unit.name), but milliseconds since 1970 are expected: \(time) is "
            + "\(Timestamp.text(unit.milliseconds(of: time))) in \(unit.name), and \(Timestamp.text(time)) in "
            + "milliseconds\(advice)"
    }

    private func futureText(_ findings: TimeFindings) -> String? {
        guard let record = findings.future else { return nil }
        let limit =
            "further in the future than \(self.stream.external == nil ? ":future-limit" : "future_limit") allows"
        return "the record at \(record.place.resource), offset \(record.place.offset), has the event time "
            + "\(Timestamp.text(record.time)), which is \(limit): such records "
            + "do not advance event time, and their windows emit results when that time is reached or the input ends"
    }

    /// Logs a one-time warning when an unbounded stream, which may never print a summary, drops a late record.
    func reportLateRecords() {
        guard self.counters.lateRecords > 0, !self.endpoints.sources.areBounded else { return }
        let cause = { self.state.withLock { self.totals($0) }.lateCause(title: self.title(ofSource:)) }
        self.warnings.logOnce(
            .lateRecords,
            cause().map { "\(self.stream.name) has started to drop late records: \($0)" }
        )
    }
}

extension StepFlow: SampledFlow {
    package static func suggestion(for missing: [String], examples: String) -> String {
        MissingField.suggestion(for: missing, examples: examples)
    }
}
