import ConnectorKit
import Engine
import Locks
import Platform
import Testing

@testable import WorkerService

/// Tests of the life cycle of a subtask downstream of the source, independent of its stage.
@Suite struct StageSubtaskTests {
    private let calls = CallLog()
    private let outcomes = Mailbox<CheckpointOutcome>(wakeup: Wakeup())
    private let inbox = StreamInbox(producers: [Wakeup()], consumer: Wakeup(), countLimit: 4, bytesLimit: 1 << 20)
    private let unaligned = UnalignedBarrier()

    /// Creates a subtask.
    ///
    /// `duringEpochEnd` runs while a writer ends a checkpoint's epoch.
    private func makeSubtask(duringEpochEnd: @escaping @Sendable () -> Void = {}) throws -> any StreamSubtask {
        let stage = LoggedStage(calls: self.calls)
        var outlets = SinkWriters(Wakeup())
        let sink = LoggedSink(calls: self.calls, duringEpochEnd: duringEpochEnd)
        try outlets.add(.output, to: sink, stage.results, number: 0)
        let wiring = StreamWiring(
            report: LoggedReport(calls: self.calls),
            counters: StreamCounters(parallelism: 1, stageCount: 1),
            earlyMilliseconds: nil,
            board: SourceBoard(driftLimit: nil, subtaskCount: 1),
            unaligned: self.unaligned,
            hold: nil
        )
        return StageSubtask(
            StreamSubtaskID(.window, 0),
            slot: 0,
            stage: stage,
            inbox: self.inbox,
            outcomes: self.outcomes,
            outlets: outlets,
            lastNumber: 0,
            wiring: wiring
        )
    }

    @Test func `a stage learns the outcome of a checkpoint before it takes the next snapshot`() throws {
        let subtask = try self.makeSubtask { [outcomes] in outcomes.post(.init(checkpoint: 1, isStored: true)) }
        self.inbox.push([.barrier(2)], channel: 0)

        while subtask.step() == .progressed {}

        #expect(self.calls.all == ["flush", "end epoch 2", "settle 1", "freeze 2", "snapshot 2"])
    }

    @Test func `the results of the last step are written before a subtask waits`() throws {
        let subtask = try self.makeSubtask()
        self.inbox.push([.watermark(5)], channel: 0)

        while subtask.step() == .progressed {}

        #expect(self.calls.all == ["write 1"])
    }

    @Test func `an unaligned checkpoint waits until the stage is at a boundary`() throws {
        let subtask = try self.makeSubtask()
        self.inbox.push([.watermark(5), .watermark(6), .barrier(3)], channel: 0)
        #expect(subtask.step() == .progressed)

        self.unaligned.set(3)
        #expect(subtask.step() == .progressed)

        #expect(self.calls.all == ["write 1", "flush", "flush", "end epoch 3", "freeze 3", "snapshot 3 overtook"])
    }

    @Test func `output after the last barrier belongs to the following checkpoint`() throws {
        let subtask = try self.makeSubtask()
        self.inbox.push([.barrier(4), .watermark(5), .end], channel: 0)

        var last = subtask.step()
        while last == .progressed { last = subtask.step() }

        #expect(last == .ended)
        let epochs = self.calls.all.filter { $0 != "flush" }
        #expect(epochs == ["end epoch 4", "freeze 4", "snapshot 4", "write 1", "end epoch 5", "close", "finished"])
    }
}

/// The calls that a test recorded, in order.
private final class CallLog: Sendable {
    private let calls = Mutex<[String]>([])

    var all: [String] { self.calls.withLock { $0 } }

    func add(_ call: String) { self.calls.withLock { $0.append(call) } }
}

/// A stage that produces a result for each watermark, in the step that reports no further work.
private struct LoggedStage: StageOperator {
    func shrink() {}

    let calls: CallLog
    let results = OutputBlock()
    private var isDue = false

    init(calls: CallLog) {
        self.calls = calls
    }

    var next: (any KeyedOutput)? { nil }
    var waitingRecords: [UInt8]? { nil }
    var metrics: StageMetrics { StageMetrics() }
    var rejectedExamples: [RejectedRecord] { [] }

    mutating func take(_ arrival: AlignedInput.Arrival, isIdle: Bool) {
        if case .time = arrival { self.isDue = true }
    }

    mutating func step() -> Bool {
        if self.isDue { unsafe self.results.append(key: nil, value: nil, timestamp: nil) }
        self.isDue = false
        return false
    }

    mutating func stepToBoundary() -> Bool { !self.step() }
    func tidy() -> Bool { false }
    func restoreSome() -> Bool { false }

    func freeze(_ checkpoint: Int64) -> StageSnapshot {
        self.calls.add("freeze \(checkpoint)")
        return .nothing
    }

    func settle(_ checkpoint: Int64, isStored: Bool) { self.calls.add("settle \(checkpoint)") }
}

private struct LoggedSink: StreamSink {
    let calls: CallLog
    let duringEpochEnd: @Sendable () -> Void

    var summary: String { "a log" }
    var recordForm: OutputForm { .lines }

    func prepareStream() {}

    func makeStreamWriter(subtask: Int, content: SinkContent, wake: @escaping @Sendable () -> Void) -> any StreamWriter
    {
        Writer(sink: self)
    }

    private final class Writer: StreamWriter {
        private let sink: LoggedSink

        init(sink: LoggedSink) {
            self.sink = sink
        }

        func write(_ records: OutputBlock, from first: Int) -> Int {
            self.sink.calls.add("write \(records.count - first)")
            return records.count - first
        }

        func flush() -> Bool {
            self.sink.calls.add("flush")
            return true
        }

        func endEpoch(_ checkpoint: Int64) -> [String] {
            self.sink.calls.add("end epoch \(checkpoint)")
            self.sink.duringEpochEnd()
            return []
        }

        func close() { self.sink.calls.add("close") }
    }
}

private final class LoggedReport: StreamReport {
    private let calls: CallLog

    init(calls: CallLog) {
        self.calls = calls
    }

    func snapshot(_ snapshot: SubtaskSnapshot, of subtask: StreamSubtaskID, checkpoint: Int64) {
        self.calls.add("snapshot \(checkpoint)" + (snapshot.inFlight == nil ? "" : " overtook"))
    }

    func finished(_ subtask: StreamSubtaskID, _ remainder: SubtaskRemainder) { self.calls.add("finished") }
    func failed(_ subtask: StreamSubtaskID, _ error: EngineError) { self.calls.add("failed: \(error)") }
    func cancelled(_ subtask: StreamSubtaskID) { self.calls.add("cancelled") }
}
