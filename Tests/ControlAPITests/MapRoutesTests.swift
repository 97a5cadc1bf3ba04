import APIClient
import Testing

@testable import ControlAPI

/// Tests `/v1/maps/…` against a running node.
@Suite struct MapRoutesTests {
    private static func text(_ reply: ControlClient.Reply) -> String {
        String(decoding: reply.body, as: UTF8.self).filter { $0 != "\n" }
    }

    @Test func `a JSON value round-trips`() async throws {
        let texts = try await askingNode { client in
            try [#"{"name":"Ann","tags":["a",null,true],"score":1.5}"#, "123456789012345678901234567890", #""ü""#].map {
                _ = try client.send(.put, "/v1/maps/users/a%2Fb/c", body: Array($0.utf8))
                return Self.text(try client.send(.get, "/v1/maps/users/a/b/c"))
            }
        }

        #expect(
            texts == [#"{"name":"Ann","tags":["a",null,true],"score":1.5}"#, "123456789012345678901234567890", #""ü""#]
        )
    }

    @Test func `a value that exceeds the limit only when encoded is refused before it is replicated`() async throws {
        let numbers = Array("[\(Array(repeating: "1", count: 200_000).joined(separator: ","))]".utf8)

        let replies = try await askingNode { client in
            try [
                client.send(.put, "/v1/maps/users/a", body: numbers),
                client.send(.post, "/v1/queues/users", body: numbers),
            ]
        }

        #expect(replies.map(\.status) == [413, 413])
        #expect(Self.text(replies[0]).contains("its encoded size is 1800005 bytes, but the limit is 1048576"))
    }

    @Test func `a string and a number are different keys, and equal numbers are the same key`() async throws {
        let texts = try await askingNode { client in
            _ = try client.send(.put, "/v1/maps/prices/5", body: Array("1".utf8))
            _ = try client.send(.put, "/v1/maps/prices/5?key=json", body: Array("2".utf8))
            return try ["5", "5?key=json", "5.0?key=json", "%225%22?key=json"].map {
                Self.text(try client.send(.get, "/v1/maps/prices/\($0)"))
            }
        }

        #expect(texts == ["1", "2", "2", "1"])
    }

    @Test func `only one of two writes with the same precondition succeeds`() async throws {
        let statuses = try await askingNode { client in
            let path = "/v1/maps/locks/a"
            let absent: [(name: String, value: String)] = [("If-None-Match", "*")]
            let first = try client.send(.put, path, body: Array("1".utf8), headers: absent)
            let version: [(name: String, value: String)] = [("If-Match", first.entityTag ?? "")]
            return [
                first.status, try client.send(.put, path, body: Array("2".utf8), headers: absent).status,
                try client.send(.put, path, body: Array("3".utf8), headers: version).status,
                try client.send(.delete, path, headers: version).status,
                try client.send(.delete, path, headers: [("If-Match", "*")]).status,
                try client.send(.delete, path, headers: [("If-Match", "*")]).status,
            ]
        }

        #expect(statuses == [200, 412, 200, 412, 200, 412])
    }

    @Test func `a repeated request takes effect once, even if the first invalidated its precondition`()
        async throws
    {
        let (first, second, value) = try await askingNode { client in
            let path = "/v1/maps/accounts/a"
            let headers: [(name: String, value: String)] = [("If-None-Match", "*"), ("Idempotency-Key", "k")]
            let first = try client.send(.put, path, body: Array("1".utf8), headers: headers)
            _ = try client.send(.put, path, body: Array("2".utf8))
            let second = try client.send(.put, path, body: Array("1".utf8), headers: headers)
            return (first, second, Self.text(try client.send(.get, path)))
        }

        #expect(first.status == 200)
        #expect(second.status == 200)
        #expect(first.entityTag == second.entityTag)
        #expect(value == "2")
    }

    @Test func `a key with a time to live expires`() async throws {
        let status = try await askingNode { client in
            let path = "/v1/maps/sessions/a"
            let made = try client.send(.put, "\(path)?ttl=50ms", body: Array("1".utf8))
            var status = try client.send(.get, path).status
            // Wait for a different version, which never arrives.
            while status != 404 {
                let headers: [(name: String, value: String)] = [("If-None-Match", made.entityTag ?? "")]
                status = try client.send(.get, "\(path)?wait=1s", headers: headers).status
            }
            return status
        }

        #expect(status == 404)
    }

    @Test func `entries are listed in pages and can be filtered by prefix`() async throws {
        let (count, parts, some) = try await askingNode { client in
            let value = Array("\"\(String(repeating: "x", count: 400_000))\"".utf8)
            for number in 0..<5 { _ = try client.send(.put, "/v1/maps/large/user:\(number)", body: value) }
            _ = try client.send(.put, "/v1/maps/large/other", body: Array("7".utf8))
            var (count, parts, next) = (0, 0, Substring("?"))
            while !next.isEmpty {
                let text = Self.text(try client.send(.get, "/v1/maps/large\(next)"))
                count += text.matches(of: /"version":/).count
                parts += 1
                next = text.firstMatch(of: /"next":"([^"]+)"/).map { "?after=\($0.1)" } ?? ""
            }
            return (count, parts, Self.text(try client.send(.get, "/v1/maps/large?prefix=oth")))
        }

        #expect(count == 6)
        #expect(parts > 1)
        #expect(some.hasPrefix(#"{"items":[{"key":"other","value":7,"version":"#))
    }

    @Test(arguments: [
        ("/v1/maps/m/%zz", "1", 400, "cannot "), ("/v1/maps/m/a", "{", 400, "cannot "),
        ("/v1/maps/m/a?ttl=soon", "1", 400, "cannot "), ("/v1/maps/m/a?ttl=0", "1", 400, "cannot "),
        ("/v1/maps/m/a?key=yaml", "1", 400, "unknown key format"), ("/v1/maps/m/%7B?key=json", "1", 400, "cannot "),
        ("/v1/maps/\(String(repeating: "m", count: 200))/a", "1", 400, "invalid name or key"),
        ("/v1/maps/m/a", "", 400, "cannot "),
        ("/v1/maps/m/a", "\"\(String(repeating: "x", count: 1 << 20))\"", 413, "cannot "),
    ])
    func `an invalid write is refused`(path: String, body: String, status: Int, detail: String) async throws {
        let reply = try await askingNode { try $0.send(.put, path, body: Array(body.utf8)) }

        #expect(reply.status == status)
        #expect(Self.text(reply).contains(#""detail":"\#(detail)"#))
    }
}
