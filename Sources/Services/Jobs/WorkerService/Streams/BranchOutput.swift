internal import Engine

/// An output that passes every record, watermark and barrier to each of several outputs.
///
/// The stage accepts no input until all outputs have sent everything, so each receives a barrier before any later
/// record. A full channel does not delay the barrier of another output, which a downstream union may be waiting for.
final class BranchOutput: KeyedOutput {
    private let outputs: [any KeyedOutput]

    /// The index of the output that is processing the current records.
    private var current = 0

    init(_ outputs: [any KeyedOutput]) { self.outputs = outputs }

    func begin(_ records: EmittedRecords) throws(EngineError) {
        for output in self.outputs { try output.begin(records) }
        self.current = 0
    }

    func step() throws(EngineError) -> Bool {
        if try !self.outputs[self.current].step() { self.current += 1 }
        return self.current < self.outputs.count
    }

    func pass(_ watermark: Int64, isIdle: Bool) {
        for output in self.outputs { output.pass(watermark, isIdle: isIdle) }
    }

    func pass(clock now: Int64) { for output in self.outputs { output.pass(clock: now) } }

    func pass(_ notice: StreamNotice) { for output in self.outputs { output.pass(notice) } }
    func flush() -> Bool { self.outputs.count { $0.flush() } > 0 }

    func fence() { for output in self.outputs { output.fence() } }

    func barrier(_ checkpoint: Int64) { for output in self.outputs { output.barrier(checkpoint) } }

    func end() { for output in self.outputs { output.end() } }

    func send() -> Bool {
        var isSent = true
        for output in self.outputs where !output.send() { isSent = false }
        return isSent
    }

    func push(throughBarrier checkpoint: Int64) {
        for output in self.outputs { output.push(throughBarrier: checkpoint) }
    }

    func pushAll() { for output in self.outputs { output.pushAll() } }

    var flow: StepFlow { StepFlow(self.outputs.map { $0.flow }) }

    var counts: StepCounts { self.outputs.reduce(StepCounts()) { $0 + $1.counts } }

    var rejectedCount: Int { self.outputs.reduce(0) { $0 + $1.rejectedCount } }

    var rejectedExamples: [RejectedRecord] { self.outputs.flatMap(\.rejectedExamples) }
}
