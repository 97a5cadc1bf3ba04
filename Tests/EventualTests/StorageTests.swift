import CoreTypes
import Engine
import Environment
import FluentSyntax
import Foundation
import Locks
import Simulation
import Testing

@testable import EventualCore
@testable import EventualService

/// The store with its thread, on a simulated disk.
@Suite struct StorageTests {
    private let disk = SimulatedDisk()
    private let warnings = Warnings()

    private final class Warnings: Sendable {
        let lines = Mutex<[String]>([])
    }

    private func withStore<Result>(
        changeTime: Int64 = 1,
        _ body: (LocalEventualStore, Int) throws -> Result
    ) throws -> Result {
        var configuration = LocalEventualStore.Configuration(directory: "data") { [warnings] line in
            warnings.lines.withLock { $0.append(line) }
        }
        configuration.disk = self.disk
        configuration.changeTime = { _ in changeTime }
        let store = try LocalEventualStore(configuration)
        defer { store.close() }
        return try body(store, try store.open(EventualCollection(.map, "map")))
    }

    private func read(_ key: UInt8) throws -> EventualValue? {
        try self.withStore { try $0.read([key], in: $1, mayWait: true) }
    }

    @Test func `repeated restarts lose no increment and leave few files`() throws {
        for _ in 0..<40 {
            try self.withStore { store, map in
                try store.flush()
                try store.write(.increment(1), to: [1], in: map)
                for _ in 0..<3 { try store.flush() }
            }
        }

        #expect(try self.read(1) == .count(40))
        #expect(self.disk.paths.count < 22)
        #expect(self.warnings.lines.withLock { $0 } == [])
    }

    @Test func `a restart keeps the writer identity, and a copied directory gets a new one`() throws {
        let writers = try [1, 1, 2, 2].map { time in
            try self.withStore(changeTime: time) { store, map in
                try store.write(.increment(1), to: [1], in: map)
                return store.state.withLock { $0.replica.writer }
            }
        }

        #expect(writers == [writers[0], writers[0], writers[2], writers[2]])
        #expect(writers[0] != writers[2])
        #expect(try self.read(1) == .count(4))
    }

    @Test func `overwritten values are compacted away`() throws {
        try self.withStore { store, map in
            try store.write(.increment(5), to: [2], in: map)
            for round in 0..<40 as Range<UInt8> {
                try store.write(.put(Array(repeating: round, count: 500_000), milliseconds: nil), to: [1], in: map)
                try store.flush()
            }
        }

        let size = self.disk.paths.reduce(0) { $0 + (self.disk.content($1)?.count ?? 0) }
        #expect(size < 8_000_000)
        #expect(try self.read(1) == .bytes(Array(repeating: 39, count: 500_000)))
        #expect(try self.read(2) == .count(5))
    }

    @Test(arguments: 0..<12 as Range<UInt64>)
    func `flushed writes survive a loss of power at any point`(seed: UInt64) throws {
        var random = SplitMix64(seed: seed)
        var (flushed, written): (Int128, Int128) = (0, 0)

        for _ in 0..<3 {
            try self.withStore { store, map in
                self.disk.failPower(afterCalls: random.next(in: 0..<20))
                while (try? store.write(.increment(1), to: [1], in: map)) != nil {
                    written += 1
                    guard (try? store.flush()) != nil else { break }
                    flushed += 1
                }
            }
            self.disk.losePower(&random)
        }

        var count: Int128 = 0
        if case .count(let stored)? = try self.read(1) { count = stored }
        #expect((flushed...written).contains(count))
    }

    @Test func `a full disk refuses writes with a clear error, serves reads, and loses nothing`() throws {
        let (refusal, value) = try self.withStore { store, map in
            // The store writes when it starts, and a failure of that write would refuse the increment.
            try store.flush()
            self.disk.failure = EnvironmentError("write", reason: .noSpace, detail: "No space left on device (ENOSPC)")
            try store.write(.increment(1), to: [1], in: map)
            _ = try? store.flush()
            let refusal = #expect(throws: EvaluationError.Code.self) { try store.write(.remove, to: [1], in: map) }
            let value = try store.read([1], in: map, mayWait: true)
            self.disk.failure = nil
            return (refusal, value)
        }

        #expect(refusal?.message.contains("No space left on device") == true)
        #expect(value == .count(1))
        #expect(try self.read(1) == .count(1))
    }

    @Test func `a damaged record is reported once, and the others are restored`() throws {
        try self.withStore { store, map in
            for key in [1, 2] as [UInt8] {
                try store.write(.put(Array(repeating: key, count: 1_000), milliseconds: nil), to: [key], in: map)
                try store.flush()
            }
        }
        self.disk.change("data/1.log") { $0[500] ^= 1 }

        try self.withStore { store, _ in for _ in 0..<4 { try store.flush() } }

        #expect(try self.read(1) == nil)
        #expect(try self.read(2) != nil)
        #expect(self.warnings.lines.withLock { $0.count } == 1)
    }

    @Test func `the log of the first release is read`() throws {
        let path = URL(filePath: #filePath).deletingLastPathComponent().appending(
            path: "../Released/eventual/segment-1"
        )
        let bytes = Array(try Data(contentsOf: path))
        try self.withStore { try $0.write(.increment(1), to: [1], in: $1) }
        self.disk.change("data/1.log") { $0 = bytes }
        let collections = [
            EventualCollection(.map, "cache"), EventualCollection(.counter, "visits"), EventualCollection(.set, "tags"),
        ]

        let rows = try self.withStore { store, _ in
            try collections.flatMap { try store.scan(store.open($0), prefix: []) }
        }

        let text = ValueCodec.encoding(ofText:)
        let value = EventualValue.bytes(text("value"))
        var expected: [[UInt8]: EventualValue?] = [text("kept"): value, text("lasting"): value]
        expected[text("count")] = .count(-3)
        expected[[]] = .count(7)
        expected[text("member")] = .bytes([])
        #expect(Dictionary(uniqueKeysWithValues: rows.map { ($0.key, $0.value) }) == expected)
    }

    @Test func `a file of a newer version is refused`() throws {
        try self.withStore { try $0.write(.increment(1), to: [1], in: $1) }

        self.disk.change("data/1.log") { $0[14] = UInt8(ascii: "2") }

        #expect(throws: EnvironmentError.self) { try self.read(1) }
    }

    @Test func `a remote store makes the same calls as a local one`() throws {
        try self.withStore { local, _ in
            let remote = RemoteEventualStore { bytes in
                guard let call = try? RemoteCall(bytes) else { return .success([]) }
                return .success(
                    RemoteCall.encoded(Result { () throws(EvaluationError.Code) in try call.perform(on: local) })
                )
            }
            let map = remote.open(EventualCollection(.map, "map"))
            let start = try remote.changes(of: map, after: nil).position

            try remote.write(.increment(-7), to: [1], in: map)
            try remote.write(.put([9], milliseconds: nil), to: [2], in: map)
            try remote.write(.remove, to: [2], in: map)
            let refusal = #expect(throws: EvaluationError.Code.self) {
                try remote.write(.put([9], milliseconds: nil), to: [1], in: map)
            }

            #expect(refusal?.name == "invalid-argument")
            #expect(try remote.scan(map, prefix: []) == [EventualRow(key: [1], value: .count(-7))])
            #expect(try remote.changes(of: map, after: start).rows?.map(\.value) == [.count(-7), .bytes([9]), nil])
        }
    }

    @Test func `truncated and altered messages are refused or merged without a trap`() throws {
        var cluster = SimulatedCluster(nodeCount: 2)
        let map = EventualCollection(.map, "map")
        try cluster.write(.put([1], milliseconds: 5), [1], map, on: 1)
        try cluster.write(.increment(1), [2], map, on: 1)
        let moment = cluster.moment(of: 1)
        let bytes = try #require(cluster[1].replica.step([], at: moment).messages.first).message.encoded(now: 0)
        var refusedCount = 0

        for index in bytes.indices {
            for byte in [0, 1, 0x7F, 0xFF] as [UInt8] {
                var altered = bytes
                altered[index] = byte
                for input in [altered, Array(altered[...index])] {
                    guard let message = try? EventualMessage(input, now: 0) else {
                        refusedCount += 1
                        continue
                    }
                    _ = cluster.nodes[2]?.replica.step([.received(message, from: 1)], at: moment)
                }
            }
        }

        #expect(refusedCount > bytes.count)
    }
}
