internal import JobsCore
internal import Engine
internal import Environment
internal import Platform
internal import Storage
internal import WireFormat

/// A subtask that sends the outputs stored on this worker to the downstream subtasks.
///
/// A receiver that is full does not block the others.
///
/// Isolation: one worker thread.
final class OutputServer: Subtask {
    /// The route to one subtask, and the progress of sending to it.
    private struct Way {
        let channel: Int
        let target: any BatchTarget

        /// The index of the next output.
        ///
        /// `blocks` holds the remaining blocks of the previous one.
        var next = 0
        var blocks: ArraySlice<ShuffleFile.Block> = []

        /// A batch that the target rejected because it was full.
        var refused: RecordBatch?
        var isClosed = false
    }

    private let outputs: [ShuffleOutput.ID]
    private let store: OutputStore
    private var ways: [Way]
    private var reader: ShuffleFileReader?
    private let wakeup: Wakeup
    private let report: any WorkerReport
    private let isStopped: @Sendable () -> Bool

    /// The position at which the next step starts.
    private var turn: Int

    /// The number of batches to send before yielding to the thread's other subtasks.
    private static let batchesPerStep = 16

    /// The limits on the number and size of rejected batches held here.
    ///
    /// A single batch may exceed the size limit.
    private static let refusedLimit = 8
    private static let refusedBytesLimit = 4 << 20

    /// Creates a server.
    ///
    /// - Parameters:
    ///   - outputs: The outputs to send.
    ///   - store: The store that holds them.
    ///   - targets: The destinations, by channel.
    ///   - turn: The channel to serve first. Servers that start at different channels fill different inboxes.
    ///   - wiring: The connections to the worker.
    init(
        _ outputs: [ShuffleOutput.ID],
        of store: OutputStore,
        to targets: [(channel: Int, target: any BatchTarget)],
        turn: Int,
        wiring: SubtaskWiring
    ) {
        self.outputs = outputs
        self.store = store
        self.ways = targets.map { Way(channel: $0.channel, target: $0.target) }
        self.turn = turn
        self.wakeup = wiring.wakeup
        self.report = wiring.report
        self.isStopped = wiring.isCancelled
    }

    func step() -> SubtaskStep {
        guard !self.isStopped() else { return .ended }
        var sentCount = 0
        for _ in self.ways.indices where sentCount < Self.batchesPerStep {
            self.turn = (self.turn + 1) % self.ways.count
            while sentCount < Self.batchesPerStep, self.sendNext(on: self.turn) { sentCount += 1 }
            guard !self.hasFailed else { return .ended }
        }
        if sentCount > 0 { return .progressed }
        return self.ways.allSatisfy(\.isClosed) ? .ended : .waiting
    }

    private var hasFailed = false

    /// Sends one batch, or returns false if the target is full or there is nothing to send.
    private func sendNext(on way: Int) -> Bool {
        guard !self.ways[way].isClosed, self.ways[way].target.failure == nil,
            let batch = self.ways[way].refused ?? self.read(on: way)
        else { return false }
        guard self.ways[way].target.offer(batch, producer: self.wakeup) else {
            self.ways[way].refused = batch
            return false
        }
        self.ways[way].refused = nil
        return true
    }

    /// Returns the next batch for a route, or nil if there is none or too many rejected batches are pending.
    private func read(on way: Int) -> RecordBatch? {
        let refused = self.ways.compactMap(\.refused)
        guard refused.count < Self.refusedLimit, refused.reduce(0, { $0 + $1.count }) < Self.refusedBytesLimit else {
            return nil
        }
        while self.ways[way].blocks.isEmpty {
            guard self.ways[way].next < self.outputs.count else {
                self.ways[way].isClosed = true
                self.ways[way].target.close()
                return nil
            }
            let output = self.outputs[self.ways[way].next]
            self.ways[way].next += 1
            guard self.open(output, on: way) else { return nil }
        }
        return self.readBlock(on: way)
    }

    private func open(_ output: ShuffleOutput.ID, on way: Int) -> Bool {
        do throws(SpillError) {
            self.ways[way].blocks = try self.store.file(of: output).blocks(of: self.ways[way].channel)[...]
            return true
        } catch {
            self.fail(output, error)
            return false
        }
    }

    /// Reads the next block.
    ///
    /// The file is reopened each time, because there may be more routes than a process may have open files.
    private func readBlock(on way: Int) -> RecordBatch? {
        guard let block = self.ways[way].blocks.popFirst() else { return nil }
        let output = self.outputs[self.ways[way].next - 1]
        do throws(SpillError) {
            let file = try self.store.file(of: output).open()
            if self.reader == nil { self.reader = try ShuffleFileReader() }
            return try self.reader?.read(block, of: file)
        } catch {
            self.fail(output, error)
            return nil
        }
    }

    /// Reports a lost output.
    ///
    /// The subtasks that are waiting for the rest of it are restarted.
    private func fail(_ output: ShuffleOutput.ID, _ error: SpillError) {
        self.hasFailed = true
        self.report.lose(output, JobFailure(.transient, message: error.message))
    }

    func cancel() {}
}
