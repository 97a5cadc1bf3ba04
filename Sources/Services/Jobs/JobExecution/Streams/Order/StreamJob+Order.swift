internal import ConnectorKit
internal import Engine
internal import JobPlan
internal import JobsCore
internal import Locks
internal import TableKit
internal import WorkerService

/// The ordering of a stream's output, and the warnings about punctual records that may become late.
extension StreamJob {
    private static let minimumSortBytes = 4 << 20

    /// The watermark delay that covers the time in which a log's new partitions are noticed.
    private static let discoveryDelay: Int64 = 1_000

    /// The lead of a subtask's files that a reader tolerates, because a split becomes idle only after that time.
    private static let fileLead: Int64 = 10_000

    func makeOrder(
        of sink: WrittenOutput.Sink,
        in directory: String,
        _ delivery: any StreamDelivery,
        _ watch: DisorderWatch?
    ) -> OutputOrder {
        // The rows that a query writes to a queue have no keys, so a sort could exchange two results for one key.
        let side = self.side(of: sink)
        let updates: Bool =
            self.stream.isDataflow
            ? self.stream.external?.hasUpdates == true
            : side.flatMap { self.stream.external?.appendsRows(toSide: $0) } == false
        let losesKeys: Bool = updates && delivery.capabilities.partialCheckpoint != nil
        // The sinks share an eighth of the stream's memory. A stream of SQL has only side outputs.
        let share = Int(self.stream.tableBytesLimit) / 2 / max(self.endpoints.sides.count, 1)
        return OutputOrder(
            directory: directory,
            memoryBytes: max(share, Self.minimumSortBytes),
            onlyMerges: losesKeys || (side != nil || sink == .output) && self.stream.followsWatermark(side: side),
            disorder: watch,
            warn: self.options.warn
        )
    }

    func makeDisorderWatch(of sink: WrittenOutput.Sink, _ summary: String) -> DisorderWatch? {
        guard self.hasRecords(withEventTimeIn: sink), !self.endpoints.sources.areBounded else { return nil }
        let delay = self.stream.graph.sources.indices.compactMap(self.watermarkDelay).max() ?? 0
        return DisorderWatch(inputDelay: delay) { [warn = self.options.warn] seconds in
            warn(
                "the output to \(summary) is up to \(seconds) s out of order, as can happen while several splits have a "
                    + "backlog or a join finds earlier rows; a job that reads it needs a watermark delay of \(seconds) s to drop no record as late"
            )
        }
    }

    /// Warns once if a checkpoint publishes files that are ahead of the input which another subtask has yet to read.
    func warnOfUnevenFiles(unreadTime: Int64) {
        let times = self.counters.subtasks[0].map(\.watermark).filter { $0 != WatermarkTracker.end }
        guard self.options.usesEventTime, !self.endpoints.sources.areBounded, unreadTime != WatermarkTracker.none,
            let newest = times.max(), newest > unreadTime, newest - unreadTime > Self.fileLead,
            let sink = self.endpoints.sinks.first(where: {
                $0.sink.capabilities.writesFiles && self.hasRecords(withEventTimeIn: $0.name)
            }),
            self.warnings.isFirst(.unevenFiles)
        else { return }
        self.options.warn(
            "some files in \(sink.sink.summary) are \((newest - unreadTime) / 1_000) s ahead of a backlog that is still being "
                + "read, so a job that follows them by event time may drop the later files' records as late"
        )
    }

    /// Returns whether a sink's records have event times, and are not the results of windows.
    private func hasRecords(withEventTimeIn sink: WrittenOutput.Sink) -> Bool {
        let side = self.side(of: sink)
        guard side != nil || sink == .output, !self.stream.followsWatermark(side: side) else { return false }
        return side.map { self.stream.external?.hasEventTime(atSide: $0) ?? true } ?? true
    }

    /// Warns once if a partition was added to a source whose watermark may already have passed its first records.
    func warnOfShortDelay(afterAdding split: AssignedSplit) {
        guard self.options.usesEventTime, self.endpoints.sources.parts[split.part].source.capabilities.log != nil,
            let source = self.stream.graph.sources.firstIndex(where: { $0.parts.contains(split.part) }),
            self.watermarkDelay(of: source) ?? .max < Self.discoveryDelay,
            self.warnings.isFirst(.newPartition)
        else { return }
        self.options.warn(
            "the first records of the new partition \(split.localName) may be late, because it takes up to a second to "
                + "notice a partition; use a watermark delay of at least 1 s"
        )
    }

    /// Returns the stages whose records can reach a sink.
    func stages(before sink: WrittenOutput.Sink) -> [Int] {
        let (side, graph) = (self.side(of: sink), self.stream.graph)
        guard side != nil || sink == .output else { return Array(graph.stages.indices) }
        let reached = graph.upstream(of: graph.inputs(of: .sink(side: side)).map { graph.edges[$0].producer })
        return graph.stages.indices.filter { reached.contains(.stage($0)) }
    }

    /// The number of further splits that timers and unmatched rows resemble, because they follow newer records.
    var delayedSplitCount: Int { self.stream.graph.hasTimers || self.stream.external?.unmatchedDelay ?? 0 > 0 ? 1 : 0 }

    private func watermarkDelay(of source: Int) -> Int64? {
        if case .bounded(let delay) = self.stream.order(of: source) { delay } else { nil }
    }

    private func side(of sink: WrittenOutput.Sink) -> Int? {
        self.endpoints.sides.firstIndex { sink == .side($0.name) }
    }
}
