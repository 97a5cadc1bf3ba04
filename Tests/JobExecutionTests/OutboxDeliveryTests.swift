import ConnectorKit
import Foundation
import Locks
import Platform
import Testing
import WorkerService

@testable import JobExecution

/// The handling of failed deliveries.
@Suite struct OutboxDeliveryTests {
    private static let passing = ConnectorError(.external, retry: .after(.milliseconds(1)), "the coordinator is moving")
    private static let lasting = ConnectorError(.user, retry: .never, "no write permission")

    @Test func `a delivery that fails transiently is retried from its first record`() throws {
        let delivery = ScriptedDelivery([Self.passing, Self.passing])
        let outbox = try OutboxFolder(delivery, records: ["a", "b"])

        try outbox.delivery.deliver(outbox.tokens, checkpoint: 3, recorded: nil)

        #expect(delivery.attempts == [["a", "b"], ["a", "b"], ["a", "b"]])
        #expect(outbox.fileCount == 0)
    }

    @Test func `a delivery that fails permanently is not retried, and its records are kept`() throws {
        let delivery = ScriptedDelivery([Self.lasting])
        let outbox = try OutboxFolder(delivery, records: ["a"])

        let error = #expect(throws: ConnectorError.self) {
            try outbox.delivery.deliver(outbox.tokens, checkpoint: 3, recorded: nil)
        }

        #expect(error?.message == Self.lasting.message)
        #expect(delivery.attempts.count == 1)
        #expect(outbox.fileCount == 1)
    }

    @Test func `a delivery that is abandoned during a backoff ends and reports the last error`() throws {
        let delivery = ScriptedDelivery([ConnectorError(.external, retry: .after(.seconds(500)), "brokers are down")])
        let outbox = try OutboxFolder(delivery, records: ["a"])
        outbox.delivery.start(outbox.tokens, checkpoint: 3, recorded: nil) {}
        delivery.called.wait()

        outbox.delivery.abandon()
        outbox.delivery.wait()

        #expect(delivery.isInterrupted)
        #expect(outbox.delivery.failure?.message == "brokers are down")
        #expect(!outbox.delivery.isBusy)
    }

    @Test func `a renewal is tried once`() throws {
        let delivery = ScriptedDelivery([Self.passing])
        let outbox = try OutboxFolder(delivery, records: [])

        outbox.delivery.startRenewal {}
        outbox.delivery.wait()
        let failure = outbox.delivery.failure
        outbox.delivery.startRenewal {}
        outbox.delivery.wait()

        #expect(failure?.message == Self.passing.message)
        #expect(outbox.delivery.failure == nil)
        #expect(delivery.renewalCount == 2)
    }
}

/// A delivery that throws the given errors in turn, and then succeeds.
private final class ScriptedDelivery: StreamDelivery, Sendable {
    private struct State {
        var errors: [ConnectorError]
        var attempts: [[String]] = []
        var renewalCount = 0
        var isInterrupted = false
    }

    private let state: Mutex<State>
    let called = Wakeup()

    init(_ errors: [ConnectorError]) { self.state = Mutex(State(errors: errors)) }

    var attempts: [[String]] { self.state.withLock { $0.attempts } }
    var renewalCount: Int { self.state.withLock { $0.renewalCount } }
    var isInterrupted: Bool { self.state.withLock { $0.isInterrupted } }

    func open() throws(ConnectorError) -> Int64? { nil }

    func deliver(
        checkpoint: Int64,
        recorded: Int64?,
        records: () throws(ConnectorError) -> OutputBlock?
    ) throws(ConnectorError) -> DeliveryOutcome {
        defer { self.called.signal() }
        var values: [String] = []
        while let block = try records() {
            for index in 0..<block.count {
                unsafe block.withRecord(index) { _, value, _ in
                    unsafe values.append(value.map { unsafe String(decoding: $0, as: UTF8.self) } ?? "")
                }
            }
        }
        self.state.withLock { $0.attempts.append(values) }
        try self.fail()
        return .delivered
    }

    func renew() throws(ConnectorError) {
        self.state.withLock { $0.renewalCount += 1 }
        try self.fail()
    }

    private func fail() throws(ConnectorError) {
        let error = self.state.withLock { $0.errors.isEmpty ? nil : $0.errors.removeFirst() }
        if let error { throw error }
    }

    func interrupt() { self.state.withLock { $0.isInterrupted = true } }
    func close() {}
}

/// A folder with the records that one subtask wrote for checkpoint 3.
private final class OutboxFolder {
    private let directory: String
    let delivery: OutboxDelivery
    let tokens: [String]

    init(_ delivery: ScriptedDelivery, records: [String]) throws {
        let disk = LocalDisk()
        let directory = NSTemporaryDirectory() + "weir-outbox-\(UUID().uuidString)"
        try disk.createDirectory(directory)
        let writer = OutboxWriter(disk: disk, directory: directory, label: OutboxLabel(writer: 0))
        let block = OutputBlock()
        for record in records {
            unsafe Array(record.utf8).withUnsafeBytes { unsafe block.append(key: nil, value: $0, timestamp: nil) }
        }
        if !records.isEmpty { _ = try writer.write(block, from: 0) }
        self.tokens = try writer.endEpoch(3)
        self.directory = directory
        self.delivery = OutboxDelivery(sink: .output, delivery: delivery, disk: disk, directory: directory)
    }

    deinit { try? FileManager.default.removeItem(atPath: self.directory) }

    var fileCount: Int { (try? FileManager.default.contentsOfDirectory(atPath: self.directory).count) ?? -1 }
}
