import APIClient
import ClusterService
import ConnectorCatalog
import Foundation
import Locks
import Platform
import ProgramRuntime
import Testing

@testable import ControlAPI

/// Starts a node, calls `body` with a client for it, and stops the node.
///
/// `body` runs on its own thread, so it may block. The test runner has few threads, and the node needs them.
func askingNode<Reply: Sendable>(
    _ access: ControlAccess = ControlAccess(),
    token: String? = nil,
    _ body: @escaping @Sendable (ControlClient) throws -> Reply
) async throws -> Reply {
    let result: Result<Reply, any Error> = await withCheckedContinuation { continuation in
        let thread = Thread {
            continuation.resume(
                returning: Result {
                    let node = try TestNode(access)
                    defer { node.stop() }
                    let client = ControlClient(server: node.address, token: token)
                    // The node serves requests before it becomes leader.
                    let pause = Wakeup()
                    while access.certificate == nil, try client.send(.get, "/readyz").status != 200 {
                        pause.wait(milliseconds: 10)
                    }
                    return try body(client)
                }
            )
        }
        thread.start()
    }
    return try result.get()
}

/// A single-node cluster in this process.
private final class TestNode {
    private let run: NodeProcess
    private let directory = FileManager.default.temporaryDirectory.path + "/weir-api-\(UUID().uuidString)"
    let address: NodeAddress

    init(_ access: ControlAccess) throws {
        let box = ReadyLine()
        self.run = NodeProcess(
            configuration: ClusterConfiguration(directory: self.directory),
            runtime: RuntimeConfiguration(
                connectors: { _ in ConnectorCatalog.standard },
                checking: ConnectorCheck(ConnectorCatalog.standard.declarations)
            ),
            http: NodeAddress(host: "127.0.0.1", port: 0),
            access: access,
            log: { _ in },
            ready: { box.put($0) }
        )
        // ready http://HOST:PORT node 1 at HOST:PORT
        let words = box.take().split(separator: " ")
        self.address = try #require(NodeAddress(String(words[1].drop { $0 != "/" }.dropFirst(2))))
    }

    func stop() {
        self.run.stop()
        _ = self.run.wait()
        try? FileManager.default.removeItem(atPath: self.directory)  // A leftover temporary file is harmless.
    }
}

private final class ReadyLine: Sendable {
    private let line = Mutex<String?>(nil)
    private let wakeup = Wakeup()

    func put(_ line: String) {
        self.line.withLock { $0 = line }
        self.wakeup.signal()
    }

    func take() -> String {
        while true {
            if let line = self.line.withLock({ $0 }) { return line }
            self.wakeup.wait()
        }
    }
}
