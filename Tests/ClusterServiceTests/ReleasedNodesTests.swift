import ClusterCore
import CoreTypes
import Foundation
import RaftKV
import Testing

@testable import ClusterService

/// Tests nodes of this version together with nodes of an earlier release, whose executable `WEIR_RELEASED` names.
@Suite(.enabled(if: ReleasedNode.program != nil, "WEIR_RELEASED does not name a released executable"))
struct ReleasedNodesTests {
    private static let group = "settings"

    @Test func `a new service waits until the last old node is upgraded, but maps work throughout`() async throws {
        let folder = FileManager.default.temporaryDirectory.path + "/weir-released-\(UUID().uuidString)"
        defer { try? FileManager.default.removeItem(atPath: folder) }  // A leftover temporary file is harmless.
        let first = try ReleasedNode(in: "\(folder)/1", joining: nil)
        let second = try ReleasedNode(in: "\(folder)/2", joining: first.address)
        var nodes: [ClusterNode] = []
        do {
            nodes.append(try await Self.start(in: "\(folder)/3", joining: first.address))
            try await Self.wait(for: "all nodes are voters", nodes[0]) {
                await nodes[0].status.nodes.count(where: \.votes) == 3
            }
            try await Self.wait(for: "the node reports its versions", nodes[0]) {
                await nodes[0].directory.nodes[3]?.labels.versions["counters"] == 1
            }
            try await nodes[0].makeGroup(Self.group, of: .raftKV)
            try await Self.set("a", "1", through: nodes[0])

            for released in [first, second] {
                let refusal = await #expect(throws: ClusterError.self) {
                    try await nodes[0].makeGroup("visits", of: .counters)
                }
                let text = "\(try #require(refusal))"
                #expect(text.contains("node \(released.number) at \(released.address)"), "\(text)")
                #expect(!text.contains("node 3"), "\(text)")
                released.stop()
                nodes.append(try await Self.start(in: released.directory, at: released.address))
                try await Self.set("b", "\(released.number)", through: nodes[0])
            }

            try await Self.wait(for: "all nodes support counters", nodes[0]) {
                await nodes[0].version(of: .counters) == 1
            }
            try await nodes[0].makeGroup("visits", of: .counters)
            #expect(try await nodes[1].call(.command([3]), group: "visits") == [3])
            #expect(try await Self.get("a", through: nodes[1]) == "1")
            #expect(try await Self.get("b", through: nodes[2]) == "2")
        } catch {
            await Self.end(nodes)
            throw error
        }
        await Self.end(nodes)
    }

    // MARK: Nodes of this version

    private static func start(
        in directory: String,
        joining seed: String? = nil,
        at address: String? = nil
    ) async throws -> ClusterNode {
        var configuration = ClusterConfiguration(directory: directory)
        configuration.seeds = try seed.map { [try #require(NodeAddress($0))] } ?? []
        if let address { configuration.listen = try #require(NodeAddress(address)) }
        configuration.callTimeout = 10_000
        let node = ClusterNode(configuration: configuration, services: [.raftKV, .counters]) { _ in }
        do {
            try await node.start(httpAddress: "127.0.0.1:0")
        } catch {
            await Self.end([node])
            throw error
        }
        return node
    }

    private static func end(_ nodes: [ClusterNode]) async {
        for node in nodes {
            await node.stop()
            await node.shutDown()
        }
    }

    private static func wait(for what: String, _ node: ClusterNode, _ isTrue: () async -> Bool) async throws {
        for _ in 0..<TestCluster.checkLimit {
            if await isTrue() { return }
            await node.waitForChange(of: "", milliseconds: 50)
        }
        throw ClusterError.refused("timed out waiting until \(what)")
    }

    private static func set(_ key: String, _ value: String, through node: ClusterNode) async throws {
        let command = KeyValueCommand(key: Array(key.utf8), value: Array(value.utf8))
        let result = try await node.call(.command(command.encoded), group: Self.group)
        guard case .done = KeyValueOutcome(result) else { throw ClusterError.refused("\(result)") }
    }

    private static func get(_ key: String, through node: ClusterNode) async throws -> String? {
        let reply = try await node.call(.query(KeyValueQuery.value(of: Array(key.utf8)).encoded), group: Self.group)
        return KeyValueStore.item(from: reply).map { String(decoding: $0.value, as: UTF8.self) }
    }
}

/// A `weir node` process of an earlier release.
private final class ReleasedNode {
    static var program: String? { ProcessInfo.processInfo.environment["WEIR_RELEASED"] }

    let directory: String
    let number: Int

    /// The address at which other nodes reach this one.
    let address: String
    private let process = Process()

    /// Starts the process and waits until the node is ready.
    init(in directory: String, joining seed: String?) throws {
        self.directory = directory
        let output = Pipe()
        self.process.executableURL = URL(filePath: try #require(Self.program))
        let place = ["--data", directory, "--listen", "127.0.0.1:0", "--http", "127.0.0.1:0"]
        self.process.arguments = ["node"] + place + (seed.map { ["--join", $0] } ?? [])
        self.process.standardOutput = output
        self.process.standardError = FileHandle.nullDevice
        try self.process.run()
        // For example: ready http://127.0.0.1:8401 node 1 at 127.0.0.1:7401
        let line = String(decoding: output.fileHandleForReading.availableData, as: UTF8.self)
        let words = line.split(whereSeparator: \.isWhitespace)
        guard words.count == 6, words[0] == "ready", let number = Int(words[3]) else {
            self.process.terminate()
            throw ClusterError.node("the released node is not ready: \(line)")
        }
        self.number = number
        self.address = String(words[5])
    }

    deinit { self.stop() }

    func stop() {
        guard self.process.isRunning else { return }
        self.process.terminate()
        self.process.waitUntilExit()
    }
}
