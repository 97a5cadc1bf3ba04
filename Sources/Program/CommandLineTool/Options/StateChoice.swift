internal import ConnectorCatalog
internal import ConnectorKit
internal import FluentSyntax
internal import JobExecution
internal import JobPlan
internal import JobsCore
internal import ProgramRuntime
internal import QueryExecution

/// The decision where `weir run` keeps the state of a program.
struct StateChoice {
    /// Whether a run without `--state` may use the default directory.
    let allowsStandard: Bool

    /// Whether `--no-state` is given.
    let isDeclined: Bool
    let console: Console
    let isQuiet: Bool

    /// Sets the directories of a FluentAI program.
    func apply(to options: inout RunOptions, for program: Program) throws(ConnectorError) {
        guard let origin = options.streaming.origin else { return }
        guard !program.joinsCluster else {
            let standard: String? = self.allowsStandard && program.asksForPersistence ? StateLocation.standardRoot : nil
            return options.seedRoot = options.streaming.stateDirectory ?? standard
        }
        let connectors = ConnectorCatalog(defaults: ConnectorDefaults.values(options.parameters))
        var planning = RunOptions()
        planning.parameters = options.parameters
        let definitions: () -> [ProgramDefinition] = { [planning] in
            LocalProgram(program, connectors: connectors, options: planning, observer: ProgramReport())
                .evaluatedDefinitions()
        }
        let identities: () -> [String: StreamIdentity] = { [planning] in
            var found: [String: StreamIdentity] = [:]
            for case .stream(let stream, _) in program.streamNames.isEmpty ? [] : definitions() {
                found[stream.name] = stream.calls(among: connectors).identity(parameters: planning.parameters)
            }
            return found
        }
        let location = StateLocation(origin: origin, names: program.streamNames)
        if options.streaming.stateDirectory == nil, self.allowsStandard {
            let isPersistent: Bool = program.asksForPersistence
            let streams: [String: StreamIdentity] = isPersistent || program.usesOtherSystems ? identities() : [:]
            let hasUnplanned: Bool = program.usesOtherSystems && program.streamNames.contains { streams[$0] == nil }
            if isPersistent || hasUnplanned || streams.values.contains(where: \.needsState) {
                try self.useStandard(location, streams, &options)
            }
        }
        // The producers and consumers of a queue are different programs.
        if program.asksForPersistence,
            ((options.streaming.stateDirectory ?? "") + "/").hasPrefix(StateLocation.standardRoot + "/")
        {
            options.dataDirectory = StateLocation.standardRoot + "/data"
        }
        if options.streaming.stateDirectory == nil, !self.isDeclined, program.onlyRunsJobsWithMap {
            try Self.refuseLostMap(definitions())
        }
        try self.finish(location, options, identities)
    }

    /// Sets the directory of a SQL script.
    func apply(to options: inout RunOptions, for source: SourceFile, mode: QueryMode?) throws(ConnectorError) {
        guard let origin = options.streaming.origin else { return }
        let (queryOptions, text) = (QueryOptions(options, mode: mode), QueryText(source))
        let check: () -> QueryFindings = { QueryFile.session(queryOptions, console: self.console).check(source) }
        let identities: (QueryFindings) -> [String: StreamIdentity] = { found in
            found.streams.reduce(into: [:]) { $0[$1.name] = $1.calls.identity(parameters: queryOptions.parameters) }
        }
        let location = StateLocation(origin: origin, names: [text.streamName])
        if options.streaming.stateDirectory == nil, self.allowsStandard, mode != .batch, text.namesConnector {
            let found: QueryFindings = check()
            let streams: [String: StreamIdentity] = identities(found)
            // A stream may resume although a system that its plan needs is down at this moment.
            let isUnknown: Bool = found.mayHaveUncheckedStream || found.failure != nil && location.hasStandardState
            if isUnknown || streams.values.contains(where: \.needsState) {
                try self.useStandard(location, streams, &options)
            }
        }
        try self.finish(location, options) { identities(check()) }
    }

    private func useStandard(
        _ location: StateLocation,
        _ streams: [String: StreamIdentity],
        _ options: inout RunOptions
    ) throws(ConnectorError) {
        let directory: String =
            location.names.isEmpty
            ? StateLocation.standardRoot
            : try location.standardDirectory(for: streams, startsOver: options.streaming.startsOver)
        options.streaming.stateDirectory = directory
        // Existing checkpoints must not silently take the place of a savepoint that the user has named.
        if options.streaming.beginning == nil { options.streaming.resumes = true }
        if !self.isQuiet { self.console.note("note: the state of this program is kept in \(directory)") }
    }

    private func finish(
        _ location: StateLocation,
        _ options: RunOptions,
        _ identities: () -> [String: StreamIdentity]
    ) throws(ConnectorError) {
        if let directory = options.streaming.stateDirectory {
            return try location.followRenames(in: directory, of: identities)
        }
        guard options.streaming.resumes, self.allowsStandard else { return }
        throw ConnectorError(
            .user,
            retry: .never,
            "--resume requires --state DIR, the directory that contains the checkpoints"
        )
    }

    private static func refuseLostMap(_ definitions: [ProgramDefinition]) throws(ConnectorError) {
        guard let map = definitions.first?.onlyMap, definitions.allSatisfy({ $0.onlyMap != nil }) else { return }
        let message: String =
            "the only output of the program is the map \(map), which would be lost when the run ends; keep it with "
            + "--state DIR, or pass --no-state"
        throw ConnectorError(.user, retry: .never, message)
    }
}
