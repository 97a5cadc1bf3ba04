internal import FluentSyntax
internal import JobExecution
internal import JobPlan
internal import JobsCore
internal import ObjectStorage
internal import PathCalls

extension ProgramDefinition {
    /// Returns the data sets that the job reads and writes.
    ///
    /// `stopsWhenIdle` specifies whether streams end when their input is idle.
    func footprint(stopsWhenIdle: Bool) -> JobFootprint {
        var footprint = JobFootprint()
        footprint.outputs = self.sinks.compactMap(\.footprintOutput)
        for call in self.inputs {
            if case .stream = self, call.traits.contains(.unbounded) {
                footprint.subscriptions += call.footprintInputs
                footprint.isFinite = stopsWhenIdle
            } else {
                footprint.snapshots += call.footprintInputs
            }
        }
        for call in self.lookups {
            // A map that a stream looks up is not a snapshot, because the stream sees later changes to it.
            if case .stream = self, call.name != TableDefinition.constructor { continue }
            footprint.snapshots += call.footprintInputs
        }
        return footprint
    }

    /// The name of a map that the job writes, if it writes nothing but maps.
    package var onlyMap: String? {
        let sinks: [ConnectorCall] = self.sinks
        return sinks.allSatisfy { $0.name == StoreConnector.map.rawValue } ? sinks.first?.names.first : nil
    }

    /// The directories that the job writes if it is a stream, including those of late and rejected records.
    package var streamDirectories: [String] {
        if case .stream = self { self.sinks.compactMap(\.outputDirectory) } else { [] }
    }

    var sinks: [ConnectorCall] {
        let (sinks, policy): ([ConnectorCall?], ErrorPolicy) =
            switch self {
            case .job(let job): ([job.output], job.onError)
            case .dataflow(let dataflow): (dataflow.sinkCalls, dataflow.settings.onError)
            case .stream(let stream, _):
                (
                    [stream.output, stream.settings.late, stream.settings.alerts] + stream.settings.sides.map(\.sink),
                    stream.settings.onError
                )
            }
        guard case .deadLetter(let call) = policy else { return sinks.compactMap(\.self) }
        return sinks.compactMap(\.self) + [call]
    }

    /// The tables and maps that the job's `enrich` steps and functions look up.
    private var lookups: [ConnectorCall] {
        let steps = Set((0..<ProcessorForm.stepLimit).map { ProcessorForm.tableOption($0) })
        return self.optionValues.sorted { $0.key < $1.key }.flatMap { name, value in
            let isStep = steps.contains(DataflowForm.localName(of: name))
            return if isStep, case .connector(let table) = value { [table] } else { value.capturedConnectors }
        }
    }
}

extension ConnectorCall {
    var names: [String] { self.arguments.compactMap(\.optionText) }

    var isTable: Bool { self.traits.contains(.jsonRecords) && !self.traits.contains(.secretURL) }

    private func isSet(_ name: String) -> Bool {
        self.options.contains { $0.name == name && $0.value == .boolean(true) }
    }

    fileprivate var footprintInputs: [JobFootprint.Input] {
        // `table` and `changes` are wrappers around another connector call.
        if case .connector(let inner)? = self.arguments.first { return inner.footprintInputs }
        if let files = FilePatterns(self.settings(overwriting: false)) {
            return files.patterns.map { .files(StreamCalls.canonical($0), isRecursive: files.isRecursive) }
        }
        if self.isTable { return self.names.map { .table($0) } }
        if self.hasMessages { return self.names.map { self.isSet("pattern") ? .topics($0) : .topic($0) } }
        switch StoreConnector(rawValue: self.name) {
        case .map: return self.names.prefix(1).map { .map($0) }
        case .queue: return self.names.prefix(1).map { .queue($0) }
        case .changes, .actorType, nil: return []
        }
    }

    fileprivate var footprintOutput: JobFootprint.Output? {
        if let directory = self.outputDirectory { return .directory(StreamCalls.canonical(directory)) }
        guard let name = self.names.first else { return nil }
        if self.isTable { return .table(name) }
        if self.hasMessages { return .topic(name) }
        switch StoreConnector(rawValue: self.name) {
        case .map: return .map(name)
        case .queue: return .queue(name)
        case .changes, .actorType, nil: return nil
        }
    }
}
