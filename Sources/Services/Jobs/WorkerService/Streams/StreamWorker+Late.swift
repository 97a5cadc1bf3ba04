internal import ConnectorKit
internal import Engine
internal import FluentSyntax
internal import JobPlan
internal import Platform
internal import Storage

/// Methods that give the stages what they need for late records.
extension StreamWorker {
    func blockStores(_ subtask: Int) -> BlockStoreFactory {
        { [parallelism = self.stream.parallelism, directory = self.endpoints.cold?.directory] name, budgetBytes in
            RowBlockStore(
                name: name,
                subtask: subtask,
                parallelism: parallelism,
                budgetBytes: budgetBytes,
                disk: LocalDisk(),
                directory: directory
            )
        }
    }

    func consumers(ofWindow stage: Int, tables: [LookupTable]) -> [ResultConsumer] {
        let stream: CompiledStream = self.stream
        return stream.graph.outputs(of: .stage(stage)).map { edge in
            guard let sink = self.sink(of: edge)?.sink else { return ResultConsumer(edge: edge) { .stage } }
            let steps: () -> SinkStage = { stream.makeSinkStage(edge: edge, form: sink.recordForm, tables: tables) }
            return ResultConsumer(edge: edge, makeSteps: steps) {
                () throws(EngineError) in
                guard stream.sinkCall(of: edge)?.traits.contains(.upserts) != true else {
                    return stream.leadsToTopic(edge) ? .topic : .keyed
                }
                do throws(ConnectorError) {
                    return try sink.capabilities.hasKey?() == true ? .keyed : .appending
                } catch {
                    throw .connector(error)
                }
            }
        }
    }

    /// Returns the check of a query's stage, which counts a row that it cannot process as late.
    func lateGuard(of stage: Int) -> LateGuard {
        let refusesAll: Bool =
            self.stream.graph.stages[stage].external != nil && self.stream.protectsLateRecords(in: stage)
            && self.stream.plan.definition.settings.onError != .skip
        return LateGuard(stageName: self.stream.graph.stages[stage].name, refusesAll: refusesAll)
    }

    /// Adds the writer of the records that a stage drops as late.
    func addLate(
        _ block: OutputBlock,
        of stage: Int,
        _ index: Int,
        to outlets: inout SinkWriters
    ) throws(ConnectorError) {
        if let side = self.stream.graph.stages[stage].window?.lateSide.map({ self.endpoints.sides[$0] }) {
            try outlets.add(.side(side.name), to: side.sink, block, number: index)
        } else if let sink = self.endpoints.late {
            let earlier: Int = self.stream.graph.stages[..<stage].count(where: \.writesLateRecords)
            try outlets.add(.late, to: sink, block, number: earlier * self.stream.parallelism + index)
        } else {
            outlets.discard(block, of: .late)
        }
    }
}

extension StreamGraph.Stage {
    var writesLateRecords: Bool { self.window != nil || self.keyed?.operation.isOrdered == true }
}
