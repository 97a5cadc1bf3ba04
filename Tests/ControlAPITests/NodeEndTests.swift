import APIClient
import ClusterService
import ConnectorCatalog
import Foundation
import Locks
import Platform
import ProgramRuntime
import Testing

@testable import ControlAPI

/// Tests a node that is asked to shut down while clients are connected.
@Suite struct NodeEndTests {
    @Test func `a client that connected before shutdown still gets a response`() async throws {
        let reply: Result<String, any Error> = await withCheckedContinuation { continuation in
            // This call blocks, which is not allowed on the threads that run tasks.
            Thread { continuation.resume(returning: Result { try Self.replyOfEndingNode() }) }.start()
        }

        #expect(try reply.get().hasPrefix("HTTP/1.1 200 OK\r\n"))
    }

    private static func replyOfEndingNode() throws -> String {
        let directory = FileManager.default.temporaryDirectory.path + "/weir-end-\(UUID().uuidString)"
        defer { try? FileManager.default.removeItem(atPath: directory) }  // A leftover temporary file is harmless.
        let line = Mutex("")
        let (isReady, hasEnded) = (Wakeup(), Wakeup())
        let run = NodeProcess(
            configuration: ClusterConfiguration(directory: directory),
            runtime: RuntimeConfiguration(
                connectors: { _ in ConnectorCatalog.standard },
                checking: ConnectorCheck(ConnectorCatalog.standard.declarations)
            ),
            http: NodeAddress(host: "127.0.0.1", port: 0),
            access: ControlAccess(),
            log: { _ in },
            ready: { text in
                line.withLock { $0 = text }
                isReady.signal()
            }
        )
        isReady.wait()
        let words = line.withLock { $0 }.split(separator: " ")
        let address = try #require(NodeAddress(String(words[1].trimmingPrefix("http://"))))
        let connection = try self.open(to: address)
        // Connections are accepted in order, so after this request the one above has been accepted.
        _ = try ControlClient(server: address).send(.get, "/healthz")

        run.stop()
        Thread {
            _ = run.wait()
            hasEnded.signal()
        }.start()
        try connection.write(contentsOf: Data("GET /healthz HTTP/1.1\r\nHost: \(address)\r\n\r\n".utf8))
        let reply = try connection.readToEnd() ?? Data()

        hasEnded.wait()
        return String(decoding: reply, as: UTF8.self)
    }

    private static func open(to address: NodeAddress) throws -> FileHandle {
        let descriptor = socket(AF_INET, Int32(SOCK_STREAM.rawValue), 0)
        let handle = FileHandle(fileDescriptor: descriptor, closeOnDealloc: true)
        var place = sockaddr_in()
        place.sin_family = sa_family_t(AF_INET)
        place.sin_port = in_port_t(UInt16(address.port).bigEndian)
        place.sin_addr.s_addr = unsafe inet_addr(address.host)
        let code = unsafe withUnsafePointer(to: &place) { place in
            unsafe place.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                unsafe connect(descriptor, $0, socklen_t(MemoryLayout<sockaddr_in>.size))
            }
        }
        try #require(code == 0)
        return handle
    }
}
