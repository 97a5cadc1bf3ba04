internal import CoreTypes
internal import Engine
internal import JobsCore

/// An input that combines several sources.
///
/// It reads the source that is furthest behind in event time first, which minimises the data buffered while waiting for
/// the watermark.
final class UnionStreamInput: StreamInput {
    private let inputs: [any StreamInput]

    /// The index of the first input among the stream's sources.
    private let firstPart: Int

    /// The index of the input that supplied the stage's current block.
    private var current: Int?

    /// The input that supplied the last block, and the number of consecutive blocks that it has supplied.
    private var turn = (input: 0, count: 0)

    /// The number of consecutive blocks that one input may supply before the other inputs are polled first.
    ///
    /// An input whose event time is held back by an inactive split must not starve the other inputs.
    private static let turnLimit = 16

    /// Creates a union of `inputs`, which correspond in order to the sources starting at index `firstPart`.
    init(_ inputs: [any StreamInput], firstPart: Int = 0) {
        self.firstPart = firstPart
        self.inputs = inputs
    }

    func add(_ splits: [AssignedSplit], to stage: any SourceStage) throws(EngineError) {
        for (index, input) in self.inputs.enumerated() {
            let share = splits.filter { $0.part == self.firstPart + index }
            if !share.isEmpty { try input.add(share, to: stage) }
        }
    }

    var isAdding: Bool { self.inputs.contains { $0.isAdding } }

    func resumeAdding(to stage: any SourceStage) throws(EngineError) {
        for input in self.inputs { try input.resumeAdding(to: stage) }
    }

    func latest(_ clock: WatermarkTracker) -> Int64? { self.inputs.compactMap { $0.latest(clock) }.min() }

    func poll(_ stage: any SourceStage) throws(EngineError) -> InputPoll {
        var isFinished = true
        for index in self.order(stage.clock) {
            switch try self.inputs[index].poll(stage) {
            case .block:
                self.current = index
                self.turn = (index, self.turn.input == index ? self.turn.count + 1 : 1)
                return .block
            case .progressed: return .progressed
            case .fetching where !self.isInTransaction: return .fetching
            case .nothing, .fetching: isFinished = false
            case .finished: continue
            }
        }
        return isFinished ? .finished : .nothing
    }

    /// Returns the indices of the inputs in the order in which to poll them.
    private func order(_ clock: WatermarkTracker) -> [Int] {
        let latest = self.inputs.map { $0.latest(clock) ?? WatermarkTracker.end }
        var order = self.inputs.indices.sorted { (latest[$0], $0) < (latest[$1], $1) }
        guard self.inputs.contains(where: { $0 is MessageStreamInput }) else { return order }
        if self.turn.count >= Self.turnLimit, let position = order.firstIndex(of: self.turn.input) {
            order.append(order.remove(at: position))
        }
        return order
    }

    func endBlock(_ stage: any SourceStage) {
        guard let current = self.current else { return }
        self.inputs[current].endBlock(stage)
        self.current = nil
    }

    func takeBytes() -> Int64 { self.inputs.reduce(0) { $0 + $1.takeBytes() } }

    func findIdle(_ stage: any SourceStage, now: Int64, idleAfter: Int64) {
        for input in self.inputs { input.findIdle(stage, now: now, idleAfter: idleAfter) }
    }

    func align(_ stage: any SourceStage, least: Int64, limit: Int64) throws(EngineError) {
        for input in self.inputs { try input.align(stage, least: least, limit: limit) }
    }

    func coveredTime(now: Int64) -> Int64? {
        let times = self.inputs.compactMap { $0.coveredTime(now: now) }
        return times.count == self.inputs.count ? times.min() : nil
    }

    var heldCount: Int { self.inputs.reduce(0) { $0 + $1.heldCount } }

    var lagRecords: Int64? {
        let known = self.inputs.compactMap(\.lagRecords)
        return known.isEmpty ? nil : known.reduce(0, +)
    }

    var silent: SilentSplits { self.inputs.reduce(SilentSplits()) { $0 + $1.silent } }

    var expectsSplit: Bool { self.inputs.contains { $0.expectsSplit } }

    var awaitsPartition: Bool { self.inputs.contains { $0.awaitsPartition } }

    var hasTransactions: Bool { self.inputs.contains { $0.hasTransactions } }

    func unreadTime(_ clock: WatermarkTracker) -> Int64? { self.inputs.compactMap { $0.unreadTime(clock) }.min() }

    func frontier(_ clock: WatermarkTracker, isFinal: Bool) -> InputFrontier {
        self.inputs.reduce(InputFrontier()) { $0 + $1.frontier(clock, isFinal: isFinal) }
    }

    func storedFrontier(_ clock: WatermarkTracker) -> MergePosition {
        self.inputs.reduce(.last) { min($0, $1.storedFrontier(clock)) }
    }

    var quietMilliseconds: Int64 { self.inputs.reduce(.max) { min($0, $1.quietMilliseconds) } }

    var advances: SplitAdvances { self.inputs.reduce(SplitAdvances()) { $0 + $1.advances } }

    func progress(_ stage: any SourceStage) -> [SplitProgress] {
        var progress: [SplitProgress] = []
        for input in self.inputs { progress += input.progress(stage) }
        return progress
    }

    func publish(_ progress: [SplitProgress]) {
        for input in self.inputs { input.publish(progress) }
    }

    var isInTransaction: Bool { self.inputs.contains { $0.isInTransaction } }

    var isInSnapshot: Bool { self.inputs.contains { $0.isInSnapshot } }

    func release(before positions: [String: Int64]) {
        for input in self.inputs { input.release(before: positions) }
    }

    func forget(_ names: Set<String>) {
        for input in self.inputs { input.forget(names) }
    }

    var vacantCount: Int { self.inputs.reduce(0) { $0 + $1.vacantCount } }

    var warning: String? { self.inputs.lazy.compactMap(\.warning).first }

    func finishLines() throws(EngineError) -> Bool {
        try self.inputs.map { input throws(EngineError) in try input.finishLines() }.contains(true)
    }

    func close() {
        for input in self.inputs { input.close() }
    }
}
