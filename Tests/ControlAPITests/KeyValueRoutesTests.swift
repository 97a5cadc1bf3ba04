import APIClient
import Testing

@testable import ControlAPI

/// Tests `/v1/raft/…` against a running node.
@Suite struct KeyValueRoutesTests {
    @Test func `a request that only changes existing keys does not create a group`() async throws {
        let statuses = try await askingNode { client in
            [
                try client.send(.delete, "/v1/raft/none/key").status,
                try client.send(.post, "/v1/raft/none/key", body: Array(#"{"expected": "a", "value": "b"}"#.utf8))
                    .status,
                try client.send(.get, "/v1/raft/none").status,
            ]
        }

        #expect(statuses == [404, 404, 404])
    }

    @Test(arguments: [".jobs", ".cluster"])
    func `the cluster's internal groups cannot be accessed`(group: String) async throws {
        let statuses = try await askingNode { client in
            [
                try client.send(.get, "/v1/raft/\(group)").status,
                try client.send(.get, "/v1/raft/\(group)/x?consistency=stale").status,
                try client.send(.put, "/v1/raft/\(group)/x", body: [1]).status,
                try client.send(.delete, "/v1/raft/\(group)/x").status,
            ]
        }

        #expect(statuses == [400, 400, 400, 400])
    }

    @Test func `an idempotency key deduplicates only identical requests`() async throws {
        let versions = try await askingNode { client in
            try [("a", "one"), ("a", "one"), ("b", "one"), ("a", "two")].map { key, value in
                let reply = try client.send(
                    .put,
                    "/v1/raft/settings/\(key)",
                    body: Array(value.utf8),
                    headers: [("Idempotency-Key", "k")]
                )
                return String(decoding: reply.body, as: UTF8.self)
            }
        }

        #expect(versions[0] == versions[1])
        #expect(Set(versions).count == 3)
    }

    @Test func `a group keeps its original timeouts, and a misspelt setting creates no group`() async throws {
        let statuses = try await askingNode { client in
            try [#"{"electionTimeut": 300}"#, #"{"electionTimeout": 300}"#, #"{"electionTimeout": 400}"#, "{}"].map {
                try client.send(.put, "/v1/raft/settings", body: Array($0.utf8)).status
            }
        }

        #expect(statuses == [400, 204, 409, 204])
    }

    @Test func `a new key gets 201, and a version that the client already has gets 304`() async throws {
        let statuses = try await askingNode { client in
            let path = "/v1/raft/settings/limit"
            let made = try client.send(.put, path, body: [1])
            let tag: [(name: String, value: String)] = [("If-None-Match", made.entityTag ?? "")]
            return [
                made.status, try client.send(.get, path, headers: tag).status,
                try client.send(.put, path, body: [2]).status, try client.send(.get, path, headers: tag).status,
                try client.send(.get, path, headers: [("If-Match", made.entityTag ?? "")]).status,
            ]
        }

        #expect(statuses == [201, 304, 200, 200, 412])
    }

    @Test func `compare-and-set also checks the version`() async throws {
        let statuses = try await askingNode { client in
            let path = "/v1/raft/settings/limit"
            let old = try client.send(.put, path, body: Array("a".utf8)).entityTag ?? ""
            let new = try client.send(.put, path, body: Array("a".utf8)).entityTag ?? ""
            let body = Array(#"{"expected": "a", "value": "b"}"#.utf8)
            return try [old, "\(old), \(new)", new].map { versions in
                try client.send(.post, path, body: body, headers: [("If-Match", versions)]).status
            }
        }

        // The second request changes the value.
        #expect(statuses == [412, 200, 412])
    }

    @Test func `a repeated compare-and-set takes effect once, even with different JSON formatting`() async throws {
        let versions = try await askingNode { client in
            try [#"{"expected": null, "value": "b"}"#, #"{"value":"b"}"#].map { body in
                let reply = try client.send(
                    .post,
                    "/v1/raft/settings/limit",
                    body: Array(body.utf8),
                    headers: [("Idempotency-Key", "k")]
                )
                return reply.entityTag
            }
        }

        #expect(versions[0] != nil)
        #expect(versions[0] == versions[1])
    }
}
