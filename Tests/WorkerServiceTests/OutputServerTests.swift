import JobsCore
import CoreTypes
import Engine
import Environment
import Platform
import Testing
import WireFormat

@testable import WorkerService

@Suite struct OutputServerTests {
    private let scratch: any ScratchDirectory
    private let store: OutputStore
    private let report = RecordedReport()

    init() throws {
        self.scratch = try LocalScratchSpace().makeDirectory(in: "/tmp")
        self.store = OutputStore(
            disk: LocalDisk(),
            directory: self.scratch.path,
            key: "job",
            entropy: SystemEntropy()
        )
    }

    @Test func `every subtask gets its batches from all outputs, and then the end of input`() throws {
        let outputs = try [self.makeOutput(key: 1, batchCount: 3), self.makeOutput(key: 2, batchCount: 2)]
        let inboxes = self.makeInboxes(countLimit: 100)
        let server = self.makeServer(outputs, inboxes)

        while server.step() != .ended {}

        for (channel, inbox) in inboxes.enumerated() {
            let keys = Self.takeAll(of: inbox)
            #expect(keys == [1, 1, 1, 2, 2].map { $0 * 10 + UInt64(channel) })
            #expect(inbox.isExhausted)
        }
    }

    @Test func `a stalled subtask does not block another one`() throws {
        let inboxes = self.makeInboxes(countLimit: 1)
        let server = self.makeServer([try self.makeOutput(key: 1, batchCount: 5)], inboxes)
        var taken = 0

        for _ in 0..<100 {
            _ = server.step()
            taken += Self.takeAll(of: inboxes[1]).count
        }

        #expect(taken == 5)
        #expect(inboxes[1].isExhausted)
        #expect(!inboxes[0].isExhausted)
        #expect(server.step() == .waiting)
    }

    @Test func `an unreadable output is reported, and the partial input is not treated as complete`() throws {
        let output = try self.makeOutput(key: 1, batchCount: 1)
        for name in try LocalDisk().list(self.scratch.path) { try LocalDisk().remove("\(self.scratch.path)/\(name)") }
        let inboxes = self.makeInboxes(countLimit: 100)
        let server = self.makeServer([output], inboxes)

        while server.step() != .ended {}

        #expect(self.report.lost == [output])
        #expect(!inboxes[0].isExhausted && !inboxes[1].isExhausted)
    }

    @Test func `a later worker finds only the outputs that were stored for its job`() throws {
        let output = try self.makeOutput(key: 1, batchCount: 1)
        func found(_ key: String) -> [StoredOutput] {
            OutputStore(disk: LocalDisk(), directory: self.scratch.path, key: key, entropy: SystemEntropy()).find()
        }

        #expect(found("job").map(\.output.id) == [output])
        #expect(found("jo") == [] && found("other") == [])
    }

    /// Stores an output with batches for two channels.
    ///
    /// Their keys are ten times `key` plus the channel.
    private func makeOutput(key: UInt64, batchCount: Int) throws -> ShuffleOutput.ID {
        let writer = try self.store.makeWriter()
        for _ in 0..<batchCount {
            for channel in 0..<2 {
                try writer.append(.make(key: key * 10 + UInt64(channel), rowCount: 3, payloadBytes: 8), to: channel)
            }
        }
        try writer.finish(StoredOutput(ShuffleOutput(id: writer.id, splits: []), metrics: WorkMetrics()))
        return writer.id
    }

    private func makeInboxes(countLimit: Int) -> [Inbox] {
        (0..<2).map { _ in Inbox(producerCount: 1, countLimit: countLimit, bytesLimit: 1 << 20, consumer: Wakeup()) }
    }

    private func makeServer(_ outputs: [ShuffleOutput.ID], _ inboxes: [Inbox]) -> OutputServer {
        OutputServer(
            outputs,
            of: self.store,
            to: inboxes.enumerated().map { ($0.offset, $0.element) },
            turn: 0,
            wiring: SubtaskWiring(
                mailbox: Mailbox(wakeup: Wakeup()),
                wakeup: Wakeup(),
                report: self.report,
                counters: WorkerCounters(),
                isCancelled: { false }
            ),
            channels: { _, subtask in [subtask] }
        )
    }

    /// Drains the inbox and returns the key of each batch.
    private static func takeAll(of inbox: Inbox) -> [UInt64] {
        var keys: [UInt64] = []
        while let batch = inbox.take() { keys.append(unsafe RecordRow(batch.base).a) }
        return keys
    }
}
