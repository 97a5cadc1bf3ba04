import Credentials
import Foundation
import Testing

@testable import CommandLineTool

/// Tests interactive and scripted use of `weir cluster`.
@Suite struct ClusterCommandTests {
    private let folder: TemporaryFolder
    private let data: String

    init() throws {
        self.folder = try TemporaryFolder()
        self.data = self.folder.path + "/data"
    }

    @Test func `init creates a cluster and prints a join token for it`() throws {
        let call = Invocation("cluster", "init", "--data", self.data, "--name", "alpha")

        #expect(call.status == .done)
        let token = try JoinToken(String(call.results.dropLast()))
        let authority = try #require(try CredentialsStore(dataDirectory: self.data).loadAuthority())
        #expect(token.authority == authority.certificate.fingerprint)
        #expect(call.notes.contains("the cluster of node 1 'alpha' until 2"))
        #expect(call.notes.contains("weir node --data \(self.data)"))
        #expect(!call.notes.contains(token.text))
    }

    @Test func `a second cluster in the same directory is refused`() throws {
        _ = Invocation("cluster", "init", "--data", self.data, "--name", "alpha")

        let call = Invocation("cluster", "init", "--data", self.data, "--name", "alpha")

        #expect(call.status == .failed)
        #expect(call.results.isEmpty)
        #expect(call.notes.contains("choose another directory with --data"))
    }

    @Test func `further tokens are created with the requested lifetimes`() throws {
        _ = Invocation("cluster", "init", "--data", self.data, "--name", "alpha")

        let calls = [["1h"], ["2h"]].map { time in
            Invocation(["cluster", "token", "--json", "--data", self.data, "--expires"] + time)
        }

        let objects = try calls.map { call in
            try #require(try JSONSerialization.jsonObject(with: Data(call.results.utf8)) as? [String: Any])
        }
        let ends = try objects.map { try #require($0["expiresAt"] as? Int) }
        #expect((3_590_000...3_700_000).contains(ends[1] - ends[0]))
        #expect(Set(objects.compactMap { $0["token"] as? String }).count == 2)
        #expect(objects[0]["name"] as? String == "alpha")
        #expect(objects[0]["node"] as? String == "1")
        #expect(calls[0].notes.isEmpty)
        #expect(try CredentialsStore(dataDirectory: self.data).changeTokens { $0.count } == 3)
    }

    @Test func `a token cannot be created without a cluster`() {
        let call = Invocation("cluster", "token", "--data", self.data)

        #expect(call.status == .failed)
        #expect(call.notes.contains("create a cluster with 'weir cluster init'"))
    }

    @Test func `an invalid node name is refused, and nothing is created`() {
        let call = Invocation("cluster", "init", "--data", self.data, "--name", "a b")

        #expect(call.status == .refused)
        #expect(call.notes.contains("choose one with --name"))
        #expect(!FileManager.default.fileExists(atPath: self.data))
    }
}
