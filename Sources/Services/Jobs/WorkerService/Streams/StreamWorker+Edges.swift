internal import ConnectorKit
internal import Engine
internal import JobPlan
internal import JobsCore
internal import MemoryShare
internal import ObjectStorage
internal import Platform
internal import Storage

/// Methods that create the inputs and outputs connecting a stream's subtasks.
extension StreamWorker {
    /// The number of bytes of a file to read at a time.
    private static let blockBytes = 256 << 10

    /// Returns the initial watermark of an edge into a stage.
    func sentWatermark(on edge: Int) -> Int64 {
        guard self.stream.isDataflow || !self.begin.stageWatermarks.isEmpty else { return self.begin.watermark }
        return self.begin.stageWatermarks[self.stream.portID(of: edge)] ?? WatermarkTracker.none
    }

    /// Returns the per-port watermark tracker for a dataflow stage, or nil if the stream is a simple chain.
    func makePorts(of stage: Int) -> PortClock? {
        guard self.stream.isDataflow else { return nil }
        let graph = self.stream.graph
        let joining = graph.stages[stage].external == nil ? nil : self.stream.external as? any JoiningExtension
        let isJoin = joining?.joinsByTime(stage) == true
        // An input that has been idle since before a restart continues from the time that the join had reached.
        let reached = isJoin ? graph.outputs(of: .stage(stage)).map(self.sentWatermark).min() : nil
        let ports = graph.inputs(of: .stage(stage)).enumerated().map { port, edge in
            let producer = graph.edges[edge].producer
            let isOfSource = if case .source = producer { true } else { false }
            // Do not start from a restored final watermark, because the producer will resend it.
            let watermark = max(self.sentWatermark(on: edge), reached ?? WatermarkTracker.none)
            let initial = watermark == WatermarkTracker.end ? WatermarkTracker.none : watermark
            return PortClock.Port(
                origins: graph.origins(of: producer),
                isOfSource: isOfSource,
                watermark: initial,
                keepsLag: joining?.keepsLag(ofPort: port, of: stage) ?? true
            )
        }
        return PortClock(ports, parallelism: self.stream.parallelism, isJoin: isJoin)
    }

    /// Prepares the map stage on one of a stage's incoming edges.
    private func prepare(_ map: inout StreamMapStage, on edge: Int) {
        map.restore(sentWatermark: self.sentWatermark(on: edge))
        if self.channels.areAllHere { map.handOverTables() }
    }

    /// Returns the channels from a subtask along one of a stage's incoming edges.
    func outgoingChannels(of edge: Int, from subtask: Int) -> OutgoingChannels {
        guard case .stage(let stage) = self.stream.graph.edges[edge].consumer else {
            preconditionFailure("the edge must lead to a stage")
        }
        return OutgoingChannels(
            self.channels.targets(edge, from: subtask),
            index: subtask,
            isKeyed: self.stream.graph.edges[edge].isExternal || self.stream.isKeyed(stage)
        )
    }

    /// Creates the map stage for a built-in (non-external) source, and the writers for its side outputs.
    func makeMapSource(
        _ number: Int,
        _ index: Int,
        _ around: SubtaskContext,
        _ deadLetters: OutputBlock?,
        _ outlets: inout SinkWriters
    ) throws(ConnectorError) -> any SourceStage {
        // In a dataflow, the side outputs are the sinks, and downstream stages write to them.
        let sides = self.stream.isDataflow ? [] : self.endpoints.sides
        let forms = sides.map(\.sink.recordForm)
        let direct = self.stream.unchangedJSONEdge(after: number).flatMap(self.sink(of:))
        var stage = self.stream.makeMapStage(
            source: number,
            tables: around.tables,
            sideForms: forms,
            formatsRecords: direct?.sink.recordForm == .lines,
            deadLetters: deadLetters
        )
        self.prepare(&stage, on: self.stream.graph.outputs(of: .source(number))[0])
        stage.setNotes(around.notes)
        stage.tap = self.counters.taps[self.stream.graph.sources[number].name]
        for (side, block) in stage.sideBlocks.enumerated() {
            let content = self.stream.content(ofSide: side)
            try outlets.add(.side(sides[side].name), to: sides[side].sink, block, content, number: index)
        }
        return MapSourceStage(stage, isBeforeOutput: self.isBeforeOutput)
    }

    /// The test of whether the stream has written nothing yet, or nil if an earlier run may have.
    var isBeforeOutput: (() -> Bool)? {
        // A resumed stream may have written output, unless its checkpoint is from before the first record.
        let isNew = self.begin.state.map { $0.manifest.counts?.values.allSatisfy { $0["received"] ?? 0 == 0 } == true }
        guard isNew ?? true else { return nil }
        return { [counters = self.counters] in counters.outputRecords + counters.firings == 0 }
    }

    func makeFeed(
        _ number: Int,
        _ index: Int,
        _ stage: any SourceStage,
        _ readers: [Int: any TransactionalReader]
    ) throws(ConnectorError) -> SourceFeed {
        let source = self.stream.graph.sources[number]
        let parts = self.endpoints.sources.parts[source.parts]
        var inputs: [any StreamInput] = []
        for part in source.parts {
            let readerCount = self.stream.parallelism * self.endpoints.sources.parts.count
            let memoryBytes = MemoryShare.scaled(Int(4 * self.stream.tableBytesLimit))
            let readAhead = ReadAhead(memoryBytes: Int64(memoryBytes), readerCount: readerCount)
            try readAhead.run { () throws(ConnectorError) in
                inputs.append(try self.makeInput(parts[part].source, of: number, readers[part], self.wakeup(index)))
            }
        }
        let feed = SourceFeed(
            source,
            isBounded: parts.allSatisfy(\.isBounded),
            stage: stage,
            input: inputs.count == 1 ? inputs[0] : UnionStreamInput(inputs, firstPart: source.parts.lowerBound),
            channels: self.outgoingChannels(of: self.stream.graph.outputs(of: .source(number))[0], from: index)
        )
        (feed.hasTimers, feed.isSequenced) = (self.stream.graph.hasTimers, self.isSequenced)
        if self.stream.sendsPositions(on: self.stream.graph.outputs(of: .source(number))[0]) { feed.startMerging() }
        let files = inputs.compactMap { $0 as? FileStreamInput }
        if feed.isSequenced {
            for input in files { input.scannedCount = self.stream.order(of: number) == .assumed ? .max : 1 }
        }
        let allowsLateRecords = source.settings.outOfOrdernessBound != nil || self.stream.plan.expectsLateRecords
        if files.count < inputs.count, !allowsLateRecords { feed.backfills = files }
        feed.join = self.makeJoin(of: inputs, index, bound: stage.clock.bound)
        return feed
    }

    /// Returns the sides of a chain's join, if both can become idle.
    private func makeJoin(of inputs: [any StreamInput], _ index: Int, bound: Int64) -> SourceFeed.Join? {
        guard !self.stream.isDataflow, case .join? = self.stream.graph.stages.first?.keyed?.operation else {
            return nil
        }
        var sides: [Substring: [MessageStreamInput]] = [:]
        for (part, input) in zip(self.endpoints.sources.parts, inputs) where !part.isBounded {
            if let input = input as? MessageStreamInput {
                sides[part.name.prefix { $0 != ":" }, default: []].append(input)
            }
        }
        let idleAfter = self.stream.graph.sources[0].settings.idleAfter
        guard sides.count == 2, idleAfter != .max else { return nil }
        return SourceFeed.Join(
            sides: sides.sorted { $0.key < $1.key }.map(\.value),
            board: self.board,
            subtask: index,
            lag: JoinLag(idleAfter: idleAfter, restored: min(self.begin.watermark, SliceGrid.timeLimit) + bound)
        )
    }

    /// Whether the input is bounded, and the results could depend on the watermark at which a record arrives.
    var isSequenced: Bool {
        let graph = self.stream.graph
        guard self.endpoints.sources.areComplete, graph.dependsOnTime else { return false }
        return graph.hasTimers
            || graph.sources.indices.contains { ![.assumed, .unknown].contains(self.stream.order(of: $0)) }
    }

    private func makeInput(
        _ connector: any Source,
        of source: Int,
        _ shared: (any StreamReader)?,
        _ wakeup: Wakeup
    ) throws(ConnectorError) -> any StreamInput {
        if let connector = connector as? any StreamSource {
            let reader = if let shared { shared } else { try connector.makeStreamReader { wakeup.signal() } }
            let share = Int(self.stream.tableBytesLimit) / self.endpoints.sources.parts.count
            let mergeBytes = self.stream.passesOnRecords ? share : nil
            return MessageStreamInput(reader: reader, mergeBytes: mergeBytes, title: connector.title(ofSplit:))
        }
        return FileStreamInput(
            source: self.stream.recordSource(connector, of: source),
            framing: self.stream.framing(of: source),
            block: SourceBlock(capacity: Self.blockBytes),
            isOrdered: self.stream.graph.sources[source].isOrdered,
            wake: { wakeup.signal() }
        )
    }

    /// Returns the sink that an edge leads to, or nil if it leads to a stage.
    func sink(of edge: Int) -> (name: WrittenOutput.Sink, sink: any StreamSink)? {
        guard case .sink(let side) = self.stream.graph.edges[edge].consumer else { return nil }
        guard let side else { return (.output, self.endpoints.sink) }
        return (.side(self.endpoints.sides[side].name), self.endpoints.sides[side].sink)
    }

    /// Returns the message output format if any of a stage's sinks expects it, because the stage must then preserve its
    /// keys.
    func form(after stage: Int) -> OutputForm {
        let forms = self.stream.graph.outputs(of: .stage(stage)).map { self.sink(of: $0)?.sink.recordForm }
        return forms.contains(.messages) ? .messages : .lines
    }

    func makeWriters(_ subtask: Int) -> SinkWriters { SinkWriters(self.wakeup(subtask), taps: self.counters.taps) }

    func tap(of stage: Int) -> RecordTap { self.counters.taps[self.stream.graph.stages[stage].name] }

    /// Adds the writer for an edge that leads to a sink.
    ///
    /// Several edges can lead to one sink, and each has its own writer numbers. `stageTap` is the tap of a stage that
    /// writes directly to the block.
    func addWriter(
        of edge: Int,
        _ index: Int,
        _ block: OutputBlock,
        alsoTo stageTap: RecordTap? = nil,
        to outlets: inout SinkWriters
    ) throws(ConnectorError) {
        guard let (name, sink) = self.sink(of: edge) else { preconditionFailure("the edge must lead to a sink") }
        let port = self.stream.graph.inputs(of: self.stream.graph.edges[edge].consumer).count { $0 < edge }
        let content = self.stream.content(ofSide: self.stream.side(of: edge))
        var taps = BlockTaps(taps: [])
        // A query's sink may have a binary format, so its last stage offers the rows instead.
        if !self.stream.graph.edges[edge].isExternal {
            let form: TappedRecord.Form = self.stream.tappedForm(ofSide: self.stream.side(of: edge))
            taps = BlockTaps(taps: [self.counters.taps[name.tapName], stageTap].compactMap(\.self), form: form)
        }
        let number: Int = port * self.stream.parallelism + index
        try outlets.add(name, to: sink, block, content, number: number, isOutput: true, taps: taps)
    }

    /// Creates the consumer for a stage's records, which feeds all of the stage's non-external outgoing edges.
    func makeOutput(
        of stage: Int,
        _ index: Int,
        _ around: SubtaskContext,
        _ deadLetters: OutputBlock?,
        _ outlets: inout SinkWriters
    ) throws(ConnectorError) -> any KeyedOutput {
        var outputs: [any KeyedOutput] = []
        for edge in self.stream.graph.outputs(of: .stage(stage)) where !self.stream.graph.edges[edge].isExternal {
            if let form = self.sink(of: edge)?.sink.recordForm {
                var sink = self.stream.makeSinkStage(
                    edge: edge,
                    form: form,
                    tables: around.tables,
                    deadLetters: deadLetters
                )
                sink.setNotes(around.notes)
                try self.addWriter(of: edge, index, sink.output, to: &outlets)
                outputs.append(SinkOutput(sink))
            } else {
                var map = self.stream.makeMapStage(edge: edge, tables: around.tables, deadLetters: deadLetters)
                map.setNotes(around.notes)
                self.prepare(&map, on: edge)
                let channels = self.outgoingChannels(of: edge, from: index)
                let sendsPositions: Bool = self.stream.sendsPositions(on: edge)
                outputs.append(
                    StageOutput(map, channels, isPort: self.stream.isDataflow, sendsPositions: sendsPositions)
                )
            }
        }
        return outputs.count == 1 ? outputs[0] : BranchOutput(outputs)
    }
}
