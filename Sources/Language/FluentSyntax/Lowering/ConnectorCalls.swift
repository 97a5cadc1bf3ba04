import CoreTypes

/// The source and sink calls in a program, collected so that they can be checked once their roles are known.
struct ConnectorCalls {
    struct Call {
        let name: String
        let arguments: [Expression]
        let options: [JobForm.Option]
        /// The source range of each option's keyword, in the same order as `options`.
        let keywords: [SourceRange]
        let range: SourceRange
    }

    private(set) var calls: [Call] = []
    private var roles: [SourceRange: Set<ConnectorRole>] = [:]
    private var rolesOfNames: [String: Set<ConnectorRole>] = [:]
    private var definitions: [SourceRange: String] = [:]
    private var values: [String: Expression] = [:]
    /// The sources of streams that have no `:time` option, and what each stream does with time.
    private(set) var untimedSources: [(source: Expression, use: TimeUse)] = []
    /// The enclosing call of each call that is nested in an option, such as `(csv …)`.
    private var outerCalls: [SourceRange: Call] = [:]

    mutating func add(_ call: Call) {
        self.calls.append(call)
        for option in call.options {
            if case .connector = option.value.kind { self.outerCalls[option.value.range] = call }
        }
    }

    /// Records the value of a top-level definition.
    mutating func noteDefinition(of name: String, as value: Expression) {
        self.definitions[value.range] = name
        self.values[name] = value
    }

    /// Returns the definition of `value` if it is a global name, and otherwise `value` itself.
    func definition(of value: Expression) -> Expression {
        guard case .global(let name) = value.kind else { return value }
        return self.values[name] ?? value
    }

    /// Records a stream source for which the program does not specify an event time.
    mutating func noteUntimed(_ source: Expression, use: TimeUse) { self.untimedSources.append((source, use)) }

    /// Returns the statically known connector calls that make up a source, each with its location for diagnostics.
    ///
    /// If `followsNames` is true, global names are resolved to their definitions, but not recursively.
    func parts(of source: Expression, followsNames: Bool = true) -> [(name: String, range: SourceRange)] {
        switch source.kind {
        case .connector(ConnectorName.union.rawValue, let arguments, let options):
            return (arguments + options.map(\.value)).flatMap { self.parts(of: $0, followsNames: followsNames) }
        case .connector(let name, _, _): return [(name, source.range)]
        case .global(let name):
            guard followsNames, let value = self.values[name] else { return [] }
            return self.parts(of: value, followsNames: false).map { (name: $0.name, range: source.range) }
        default: return []
        }
    }

    /// Records the role of a source or sink, which may be given as a call, a global name or a conditional.
    mutating func noteRole(_ role: ConnectorRole, of value: Expression) {
        switch value.kind {
        case .connector: self.roles[value.range, default: []].insert(role)
        case .global(let name): self.rolesOfNames[name, default: []].insert(role)
        case .if(_, let first, let second):
            self.noteRole(role, of: first)
            self.noteRole(role, of: second)
        default: break
        }
    }

    /// Returns the roles in which the given call is used, such as batch source or stream sink.
    ///
    /// A nil element means that the role is unknown.
    func roles(of call: Call) -> [ConnectorRole?] {
        if let outer = self.outerCalls[call.range] { return self.roles(of: outer) }
        let named = self.definitions[call.range].flatMap { self.rolesOfNames[$0] } ?? []
        let roles = (self.roles[call.range] ?? []).union(named)
        return roles.isEmpty ? [nil] : ConnectorRole.allCases.filter(roles.contains)
    }
}

/// The extent to which the results of a stream depend on event time.
enum TimeUse: Comparable {
    case unused
    /// A `process` without timers or `:ttl` depends on it only if its functions ask for it.
    case observable
    case required

    /// `option` returns the value of an option of the processor.
    init(_ processor: ProcessorForm, option: (String) -> Expression?) {
        let uses: [TimeUse] = processor.stages.enumerated().map { index, stage in
            switch stage.kind {
            case .keyBy: .unused
            case .process
            where !stage.hasTimer
                && ["ttl", "order"].allSatisfy({ option(ProcessorForm.stageOption(index, $0)) == nil }):
                .observable
            case .process, .deduplicate, .join, .pattern: .required
            }
        }
        self = processor.hasWindow ? .required : uses.max() ?? .unused
    }
}

extension Lowering {
    /// Validates the source and sink calls against their connectors.
    mutating func checkConnectorCalls(_ connectors: any ConnectorChecking) {
        for call in self.connectorCalls.calls {
            var warnings: Set<String> = []
            for role in self.connectorCalls.roles(of: call) {
                for problem in connectors.problems(with: call.use(as: role)) {
                    let place = call.range(of: problem.place)
                    let within = if case .call = problem.place { call.range } else { place }
                    guard !self.diagnostics.hasError(in: within) else { continue }
                    guard problem.isWarning else {
                        self.diagnostics.error(problem.code, problem.message, help: problem.help, at: place)
                        continue
                    }
                    // The same call may be used as both a source and a sink, so report each warning only once.
                    guard warnings.insert(problem.message).inserted else { continue }
                    self.diagnostics.warning(problem.code, problem.message, help: problem.help, at: place)
                }
            }
        }
        self.checkTimes(connectors)
    }

    /// Reports streams that need event time, but whose records have none.
    private mutating func checkTimes(_ connectors: any ConnectorChecking) {
        for (source, use) in self.connectorCalls.untimedSources where !self.diagnostics.hasError(in: source.range) {
            guard use == .required || use == .observable && self.readsEventTime else { continue }
            let parts = self.connectorCalls.parts(of: source)
            guard let timeless = parts.first(where: { !connectors.givesTime($0.name) }) else { continue }
            self.diagnostics.error(
                "missing-option",
                "\(timeless.name) does not provide event times, and the stream has no :time option",
                help: "add :time :field, or :time (lambda (record) …) returning milliseconds since 1970",
                at: timeless.range
            )
        }
    }
}

extension ConnectorCalls.Call {
    fileprivate func use(as role: ConnectorRole?) -> ConnectorUse {
        ConnectorUse(
            name: self.name,
            role: role,
            arguments: self.arguments.map(\.connectorValue),
            options: Dictionary(self.options.map { ($0.name, $0.value.connectorValue) }) { first, _ in first }
        )
    }

    fileprivate func range(of place: ConnectorProblem.Place) -> SourceRange {
        switch place {
        case .call: self.range
        case .argument(let index): self.arguments[index].range
        case .optionName(let name): zip(self.options, self.keywords).first { $0.0.name == name }?.1 ?? self.range
        case .optionValue(let name): self.options.first { $0.name == name }?.value.range ?? self.range
        }
    }
}

extension Expression {
    fileprivate var connectorValue: ConnectorUse.Value {
        switch self.kind {
        case .constant(let constant): .constant(constant)
        case .lambda: .function
        case .connector(let name, _, _): .call(name)
        default: .unknown
        }
    }
}
