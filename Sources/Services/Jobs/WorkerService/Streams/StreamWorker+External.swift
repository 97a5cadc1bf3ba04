internal import ConnectorKit
internal import Engine
internal import JobPlan
internal import Pieces

/// Methods that create the subtasks of external sources and stages.
extension StreamWorker {
    private var external: any StreamExtension {
        guard let external = self.stream.external else { preconditionFailure("the stream must have an extension") }
        return external
    }

    /// Creates the stage of a source, or returns nil if the source is not external.
    func makeExternalSource(
        _ number: Int,
        _ index: Int,
        _ deadLetters: OutputBlock?
    ) throws(EngineError) -> (any SourceStage)? {
        let graph = self.stream.graph
        guard graph.sources[number].isExternal else { return nil }
        let channel = ExternalChannel(sentWatermark: self.sentWatermark(on: graph.outputs(of: .source(number))[0]))
        let (tap, settings) = (self.counters.taps[graph.sources[number].name], graph.sources[number].settings)
        let source: any ExternalSource = try self.external.makeSource(
            number,
            subtask: index,
            channel: channel,
            tap: tap
        )
        if let isBeforeOutput = self.isBeforeOutput { source.judgeFirstRecords(while: isBeforeOutput) }
        return ExternalSourceStage(
            source,
            channel: channel,
            order: self.stream.order(of: number),
            onError: settings.onError,
            reportsResumption: !settings.hasIdleAfter && !settings.advancesWhenIdle && !ReleasedStreams.areRequired,
            deadLetters: deadLetters
        )
    }

    func makeExternal(_ number: Int, _ index: Int, _ around: SubtaskContext) throws(EngineError) -> any StreamSubtask {
        let edges = self.stream.graph.outputs(of: .stage(number))
        var outlets = self.makeWriters(index)
        var outputs = ExternalOutputs()
        var channels: [ExternalOutput] = []
        var functions: (any KeyedOutput)?
        (outputs.deadLetters, outputs.tap) = (self.stream.makeDeadLetters(), self.tap(of: number))
        do throws(ConnectorError) {
            try self.addDeadLetters(outputs.deadLetters, of: number, index, to: &outlets)
            for edge in edges where self.stream.graph.edges[edge].isExternal {
                if let form = self.sink(of: edge)?.sink.recordForm {
                    let block = OutputBlock()
                    try self.addWriter(of: edge, index, block, to: &outlets)
                    outputs.sinks.append((block, form))
                } else {
                    let channel = ExternalChannel(sentWatermark: self.sentWatermark(on: edge))
                    channels.append(ExternalOutput(channel, self.outgoingChannels(of: edge, from: index)))
                    outputs.channels.append(channel)
                }
            }
            if edges.contains(where: { !self.stream.graph.edges[$0].isExternal }) {
                functions = try self.makeOutput(of: number, index, around, outputs.deadLetters, &outlets)
                outputs.records = EmittedRecords()
            }
        } catch {
            throw .connector(error)
        }
        let aggregates = self.stream.operatorID(of: number).flatMap { self.aggregates[$0] } ?? RestoredAggregates()
        var stage = ExternalStage(
            try self.external.makeOperator(
                number,
                subtask: index,
                outputs: outputs,
                aggregates: aggregates,
                history: self.stream.makeHistory(of: number, self.blockStores(index))
            ),
            outputs: channels + (functions.map { [$0] } ?? []),
            emitted: outputs.records
        )
        if let state = self.begin.state, let id = self.stream.operatorID(of: number) {
            try stage.restore(id, from: state, subtask: index, parallelism: self.stream.parallelism)
        }
        return self.makeSubtask(number, index, stage, outlets, around)
    }
}
