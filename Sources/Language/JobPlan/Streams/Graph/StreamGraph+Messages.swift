import FluentSyntax

/// What an edge does with a tombstone that its source does not deliver as a nil record.
package enum TombstoneRule: Hashable, Sendable {
    /// It is counted as filtered, because no topic receives a copy of the deleted key.
    case skip

    /// It passes the steps unchanged; `isKeyed` is true if the next stage partitions its input.
    case forward(isKeyed: Bool)

    /// The stream fails, because a forwarded key could leak and a skipped one would stay.
    case undecided
}

extension StreamGraph {
    /// Determines which parts of source messages travel along each edge.
    mutating func routeMessages(of definition: StreamDefinition) {
        let parts: [StreamSourceCall] = definition.sources
        // A stage's outgoing edges follow its incoming edges in the list.
        for index in self.edges.indices.reversed() {
            self.edges[index].messages = self.messages(along: self.edges[index], of: definition)
        }
        for (number, source) in self.sources.enumerated() {
            guard let edge = self.outputs(of: .source(number)).first else { continue }
            let choices = parts[source.parts].filter(\.call.hasMessages).map { $0.call.option("tombstones") }
            if !choices.contains(nil) {
                self.edges[edge].messages.tombstones = .skip
            } else if choices.contains(.boolean(false)), self.edges[edge].messages.tombstones != .skip {
                self.edges[edge].messages.tombstones = .undecided
            }
        }
    }

    private func messages(along edge: Edge, of definition: StreamDefinition) -> MessageOptions {
        guard !edge.isExternal else { return MessageOptions() }
        var options: MessageOptions
        switch edge.consumer {
        case .sink(let side): options = self.messages(along: edge, toSide: side, of: definition)
        case .stage(let stage): options = self.messages(intoStage: stage, of: definition)
        }
        let steps: [StepProbe.Step] = edge.trace?.steps ?? []
        if options.tombstones != .skip, steps.contains(where: \.drops) { options.tombstones = .undecided }
        // A side output selects records, and writes them with the keys of their messages.
        if definition.dataflow == nil, definition.window == nil, case .source = edge.producer,
            definition.settings.sides.contains(where: {
                Self.rule(of: $0.sink, definition.messageOptions(of: $0)) != .skip
            })
        {
            options.tombstones = .undecided
        }
        return options
    }

    private func messages(along edge: Edge, toSide side: Int?, of definition: StreamDefinition) -> MessageOptions {
        let output: SideOutput? = side.map { definition.settings.sides[$0] }
        var options = output.map { definition.messageOptions(of: $0) } ?? definition.outputMessages
        if let output, case .stage(let stage) = edge.producer, self.stages[stage].onlyPasses,
            definition.sources.contains(where: \.call.hasMessages)
        {
            options.keepsKey = MessageOptions(output.sink, isRekeyed: false).keepsKey
        }
        options.tombstones = Self.rule(of: output?.sink ?? definition.output, options)
        return options
    }

    private static func rule(of sink: ConnectorCall?, _ options: MessageOptions) -> TombstoneRule {
        guard let sink, sink.hasMessages, !options.refusesTombstones, sink.option("keep-key") != .boolean(false) else {
            return .skip
        }
        return options.keepsKey && options.partitionField == nil ? .forward(isKeyed: false) : .undecided
    }

    private func messages(intoStage number: Int, of definition: StreamDefinition) -> MessageOptions {
        let stage = self.stages[number]
        let later: [MessageOptions] = self.outputs(of: .stage(number)).map { self.edges[$0].messages }
        var options = definition.outputMessages
        if definition.dataflow != nil { options.keepsKey = stage.onlyPasses && later.contains(where: \.keepsKey) }
        let rules = later.map(\.tombstones).filter { $0 != .skip }
        guard let keyed = stage.keyed, !rules.isEmpty else { return options }
        switch keyed.operation {
        case .join, .pattern: break
        case .process: options.tombstones = .undecided
        case .pass, .deduplicate:
            let isForwarded = options.keepsKey && !rules.contains(.undecided)
            options.tombstones = isForwarded ? .forward(isKeyed: keyed.isKeyed) : .undecided
        }
        return options
    }
}

extension StreamGraph.Stage {
    /// Whether the stage only hands its records on, without giving them a key.
    fileprivate var onlyPasses: Bool {
        guard let keyed = self.keyed, case .pass = keyed.operation else { return false }
        return !keyed.isKeyed
    }
}
