internal import JobsCore
internal import Engine
internal import Environment
internal import Platform
internal import Storage
internal import WireFormat

/// A subtask that sends the outputs stored on this worker to the downstream subtasks.
///
/// A receiver with a full inbox does not block the others.
///
/// Isolation: one worker thread.
final class OutputServer: Subtask {
    /// The route to one subtask, and the progress of sending to it.
    private struct Route {
        let channel: Int
        let target: any BatchTarget

        /// The index of the next output to send.
        ///
        /// `blocks` holds the unsent blocks of the current output.
        var next = 0
        var blocks: ArraySlice<ShuffleFile.Block> = []

        /// A batch that the target rejected because it was full.
        var refused: RecordBatch?
        var isClosed = false
    }

    private let outputs: [ShuffleOutput.ID]
    private let store: OutputStore
    private let channels: (_ output: Int, _ subtask: Int) -> [Int]
    private var routes: [Route]
    private var reader: ShuffleFileReader?
    private let wakeup: Wakeup
    private let report: any WorkerReport
    private let isStopped: @Sendable () -> Bool

    /// The index of the route at which the next round-robin pass starts.
    private var turn: Int

    /// The number of batches to send before yielding to the thread's other subtasks.
    private static let batchesPerStep = 16

    /// The limits on the number and total size of rejected batches that the server buffers.
    ///
    /// A single batch may exceed the size limit.
    private static let refusedLimit = 8
    private static let refusedBytesLimit = 4 << 20

    /// Creates a server.
    ///
    /// - Parameters:
    ///   - outputs: The outputs to send.
    ///   - store: The store that holds them.
    ///   - targets: The destinations, by the index of the receiving subtask.
    ///   - turn: The channel to serve first. Servers that start at different channels fill different inboxes.
    ///   - wiring: The connections to the worker.
    ///   - channels: Returns the channels that a given subtask receives from the output at a given index.
    init(
        _ outputs: [ShuffleOutput.ID],
        of store: OutputStore,
        to targets: [(channel: Int, target: any BatchTarget)],
        turn: Int,
        wiring: SubtaskWiring,
        channels: @escaping (_ output: Int, _ subtask: Int) -> [Int]
    ) {
        self.channels = channels
        self.outputs = outputs
        self.store = store
        self.routes = targets.map { Route(channel: $0.channel, target: $0.target) }
        self.turn = turn
        self.wakeup = wiring.wakeup
        self.report = wiring.report
        self.isStopped = wiring.isCancelled
    }

    func step() -> SubtaskStep {
        guard !self.isStopped() else { return .ended }
        var sentCount = 0
        for _ in self.routes.indices where sentCount < Self.batchesPerStep {
            self.turn = (self.turn + 1) % self.routes.count
            while sentCount < Self.batchesPerStep, self.sendNext(on: self.turn) { sentCount += 1 }
            guard !self.hasFailed else { return .ended }
        }
        if sentCount > 0 { return .progressed }
        return self.routes.allSatisfy(\.isClosed) ? .ended : .waiting
    }

    private var hasFailed = false

    /// Sends one batch, or returns false if the target is full or there is nothing to send.
    private func sendNext(on route: Int) -> Bool {
        guard !self.routes[route].isClosed, self.routes[route].target.failure == nil,
            let batch = self.routes[route].refused ?? self.read(on: route)
        else { return false }
        guard self.routes[route].target.offer(batch, producer: self.wakeup) else {
            self.routes[route].refused = batch
            return false
        }
        self.routes[route].refused = nil
        return true
    }

    /// Returns the next batch for a route, or nil if there is none or too many rejected batches are pending.
    private func read(on route: Int) -> RecordBatch? {
        let refused = self.routes.compactMap(\.refused)
        guard refused.count < Self.refusedLimit, refused.reduce(0, { $0 + $1.count }) < Self.refusedBytesLimit else {
            return nil
        }
        while self.routes[route].blocks.isEmpty {
            guard self.routes[route].next < self.outputs.count else {
                self.routes[route].isClosed = true
                self.routes[route].target.close()
                return nil
            }
            let output = self.outputs[self.routes[route].next]
            self.routes[route].next += 1
            guard self.open(output, on: route) else { return nil }
        }
        return self.readBlock(on: route)
    }

    private func open(_ output: ShuffleOutput.ID, on route: Int) -> Bool {
        do throws(SpillError) {
            let file = try self.store.file(of: output)
            let channels = self.channels(self.routes[route].next - 1, self.routes[route].channel)
            self.routes[route].blocks = channels.flatMap { file.blocks(of: $0) }[...]
            return true
        } catch {
            self.fail(output, error)
            return false
        }
    }

    /// Reads the next block.
    ///
    /// The file is reopened each time, because the number of routes may exceed the limit on open files.
    private func readBlock(on route: Int) -> RecordBatch? {
        guard let block = self.routes[route].blocks.popFirst() else { return nil }
        let output = self.outputs[self.routes[route].next - 1]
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
    /// The subtasks that have not yet received all of that output are restarted.
    private func fail(_ output: ShuffleOutput.ID, _ error: SpillError) {
        self.hasFailed = true
        self.report.lose(output, JobFailure(.transient, message: error.message))
    }

    func cancel() {}
}
