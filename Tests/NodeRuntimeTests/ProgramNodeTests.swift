import ClusterService
import Credentials
import Foundation
import Testing

@testable import JobManagement
@testable import NodeRuntime
@testable import ProgramRuntime

/// The addresses on which a program that joins a cluster may listen.
@Suite struct ProgramNodeTests {
    private static func configuration(
        host: String?,
        prepare: (inout JoinParameters) -> Void = { _ in }
    ) throws -> ClusterConfiguration {
        var wish = JoinParameters(clusterName: "shop")
        wish.host = host
        prepare(&wish)
        let directory = FileManager.default.temporaryDirectory.path + "/weir-none-\(UUID().uuidString)"
        return try ProgramNode.configuration(wish, directory: directory)
    }

    @Test func `a program listens on an external address only if secured or explicitly allowed`() throws {
        let token = try JoinToken(JoinToken.random(for: Digest(of: [1])).text)

        #expect(throws: ClusterError.self) { try Self.configuration(host: "node-1") }
        #expect(throws: ClusterError.self) { try Self.configuration(host: "0.0.0.0") { $0.isInsecure = true } }
        #expect(try Self.configuration(host: nil).listen.host == "127.0.0.1")
        #expect(try Self.configuration(host: "node-1") { $0.token = token }.listen.host == "node-1")
        #expect(try Self.configuration(host: "node-1") { $0.isInsecure = true }.listen.host == "node-1")
    }
}
