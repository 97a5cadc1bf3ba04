import APIClient
import ClusterCore
import ClusterService
import ProgramRuntime
import RaftKV
import Testing

@testable import ControlAPI

/// Tests the view of a cluster that `weir eval` programs have, through a real node.
@Suite struct RemoteClusterTests {
    private static let keys = [Array("a/b c%?#".utf8), [0, 255, 37], Array("ü".utf8)]

    @Test func `keys with arbitrary bytes can be set once and read back`() async throws {
        let (outcomes, values) = try await askingNode { client in
            let cluster = RemoteCluster(client)
            try cluster.makeGroup("settings", times: GroupTimes(electionTimeout: 300, heartbeatInterval: 100))
            let commands = Self.keys.map { KeyValueCommand(key: $0, value: [7, 255], condition: .isAbsent) }
            let outcomes = try (commands + commands).map { try cluster.change($0, in: "settings") }
            let values = try Self.keys.flatMap { key in
                try [false, true].map { try cluster.item(of: key, in: "settings", isStale: $0)?.value }
            }
            return (outcomes, values)
        }

        let done = Array(repeating: KeyValueOutcome.done(version: 0), count: 3)
        #expect(outcomes == done + Array(repeating: .conflict(version: 0), count: 3))
        #expect(values == Array(repeating: [7, 255], count: 6))
    }

    @Test func `keys can be listed after a given key, and removed`() async throws {
        let (page, rest, removed) = try await askingNode { client in
            let cluster = RemoteCluster(client)
            try cluster.makeGroup("settings", times: nil)
            for key in Self.keys { _ = try cluster.change(KeyValueCommand(key: key, value: [1]), in: "settings") }
            let page = try cluster.entries(of: "settings", after: nil)
            let rest = try cluster.entries(of: "settings", after: page.entries.first?.key)
            _ = try cluster.change(KeyValueCommand(key: Self.keys[1], value: nil), in: "settings")
            return (page, rest, try cluster.item(of: Self.keys[1], in: "settings", isStale: false))
        }

        #expect(Set(page.entries.map(\.key)) == Set(Self.keys))
        #expect(page.isLast)
        #expect(rest.entries == Array(page.entries.dropFirst()))
        #expect(removed == nil)
    }

    @Test func `an invalid group and an unknown job are refused`() async throws {
        let isRefused = try await askingNode { client in
            let cluster = RemoteCluster(client)
            let group = Result { try cluster.makeGroup(".cluster", times: nil) }
            let job = Result { _ = try cluster.job("job-999", waits: true) }
            return [group, job].map { result in
                if case .failure(ClusterError.refused) = result { true } else { false }
            }
        }

        #expect(isRefused == [true, true])
    }
}
