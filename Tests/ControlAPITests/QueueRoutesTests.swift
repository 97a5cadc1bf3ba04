import APIClient
import Foundation
import Locks
import Platform
import Testing

@testable import ControlAPI

/// Tests `/v1/queues/…` and `/v1/transactions` against a running node.
@Suite struct QueueRoutesTests {
    private static func text(_ reply: ControlClient.Reply) -> String {
        String(decoding: reply.body, as: UTF8.self).filter { $0 != "\n" }
    }

    /// Returns the value of a string member of a JSON response.
    private static func member(_ name: String, of reply: ControlClient.Reply) throws -> String {
        let text = Self.text(reply)
        let start = try #require(text.firstRange(of: "\"\(name)\":\""), "\(text)").upperBound
        return String(text[start...].prefix { $0 != "\"" })
    }

    @Test func `items are taken in order until the queue is empty`() async throws {
        let replies = try await askingNode { client in
            for item in ["1", #"{"a":[2]}"#] { _ = try client.send(.post, "/v1/queues/q", body: Array(item.utf8)) }
            return try (0..<3).map { _ in try client.send(.post, "/v1/queues/q/take") }
        }

        #expect(replies.map(\.status) == [200, 200, 204])
        #expect(Self.text(replies[0]).contains(#""value":1,"#))
        #expect(Self.text(replies[1]).contains(#""value":{"a":[2]},"#))
    }

    @Test func `a waiting client gets a delayed item`() async throws {
        let reply = try await askingNode { client in
            _ = try client.send(.post, "/v1/queues/q?delay=100ms", body: Array("7".utf8))
            return try client.send(.post, "/v1/queues/q/take?wait=20s")
        }

        #expect(reply.status == 200)
        #expect(Self.text(reply).contains(#""value":7,"#))
    }

    @Test func `an unfinished item is redelivered, and finally moves to the failure queue`() async throws {
        let (attempts, statuses, failures) = try await askingNode { client in
            _ = try client.send(.post, "/v1/queues/q", body: Array("7".utf8))
            let leases = try (0..<2).map { _ in
                try client.send(.post, "/v1/queues/q/lease?for=20ms&attempts=2&wait=20s")
            }
            // The first lease has expired, because the item was leased again.
            let first = try Self.member("item", of: leases[0])
            let statuses = [
                try client.send(.delete, "/v1/queues/q/\(first)").status,
                try client.send(.post, "/v1/queues/q/lease?attempts=2&wait=1s").status,
            ]
            return (leases.map { Self.text($0) }, statuses, Self.text(try client.send(.get, "/v1/queues/q/failures")))
        }

        #expect(attempts[0].contains(#""attempt":1"#))
        #expect(attempts[1].contains(#""attempt":2"#))
        #expect(statuses == [404, 204])
        #expect(failures.contains(#""free":1,"#))
        #expect(failures.contains(#""value":7,"#))
    }

    @Test func `a repeated take request removes only one item`() async throws {
        let (first, second, left) = try await askingNode { client in
            for item in ["1", "2"] { _ = try client.send(.post, "/v1/queues/q", body: Array(item.utf8)) }
            let headers: [(name: String, value: String)] = [("Idempotency-Key", "k")]
            let first = try client.send(.post, "/v1/queues/q/take", headers: headers)
            let second = try client.send(.post, "/v1/queues/q/take", headers: headers)
            return (Self.text(first), Self.text(second), Self.text(try client.send(.get, "/v1/queues/q")))
        }

        #expect(first == second)
        #expect(left.hasPrefix(#"{"free":1,"#))
    }

    // MARK: Transactions

    private static func transact(
        _ client: ControlClient,
        _ operations: String...,
        key: String? = nil
    ) throws -> ControlClient.Reply {
        let body = "{\"operations\":[\(operations.joined(separator: ","))]}"
        return try client.send(
            .post,
            "/v1/transactions",
            body: Array(body.utf8),
            headers: key.map { [("Idempotency-Key", $0)] } ?? []
        )
    }

    @Test func `an operation sees the effects of earlier operations in its transaction`() async throws {
        let text = try await askingNode { client in
            let reply = try Self.transact(
                client,
                #"{"op":"put","map":"m","key":"a","value":5}"#,
                #"{"op":"add","map":"m","key":"a","value":2}"#,
                #"{"op":"append","map":"m","key":"list","value":"x"}"#,
                #"{"op":"get","map":"m","key":"list"}"#,
                #"{"op":"remove","map":"m","key":"a"}"#,
                #"{"op":"get","map":"m","key":"a"}"#,
                #"{"op":"enqueue","queue":"q","value":1}"#,
                #"{"op":"dequeue","queue":"q"}"#
            )
            return Self.text(reply)
        }

        let unversioned = text.replacing(/,"version":\d+/, with: "")
        #expect(
            unversioned.hasPrefix(#"{"results":[null,7,null,{"value":["x"]},null,null,null,{"item":""#),
            "\(text)"
        )
    }

    @Test func `a transaction has no effect if one of its operations fails`() async throws {
        let (statuses, value) = try await askingNode { client in
            _ = try client.send(.put, "/v1/maps/m/a", body: Array("5".utf8))
            let put = #"{"op":"put","map":"m","key":"a","value":6}"#
            let statuses = try [
                #"{"op":"test","map":"m","key":"a","value":5}"#, #"{"op":"test","map":"m","key":"b","version":3}"#,
                #"{"op":"add","map":"m","key":"a","value":"x"}"#, #"{"op":"finish","queue":"q","item":"1-1"}"#,
                #"{"op":"pop","map":"m","key":"a"}"#, #"{"op":"get","map":"m","key":"a","value":1}"#,
            ].map { try Self.transact(client, put, $0).status }
            return (statuses, Self.text(try client.send(.get, "/v1/maps/m/a")))
        }

        #expect(statuses == [412, 412, 422, 412, 400, 400])
        #expect(value == "5")
    }

    @Test func `a repeated transaction takes effect once and gets the same response`() async throws {
        let texts = try await askingNode { client in
            let add = #"{"op":"add","map":"m","key":"a","value":1}"#
            return try ["k", "k", "l"].map { Self.text(try Self.transact(client, add, key: $0)) }
        }

        #expect(texts[0] == texts[1])
        #expect(texts[0].hasPrefix(#"{"results":[1],"#))
        #expect(texts[2].hasPrefix(#"{"results":[2],"#))
    }

    @Test func `concurrent additions to one key each take effect exactly once`() async throws {
        let (statuses, sum) = try await askingNode { client in
            let body = #"{"operations":[{"op":"add","map":"m","key":"visits","value":1}]}"#
            let statuses = Mutex<[Int]>([])
            // Each client has its own thread, because the calls block.
            let threads = (0..<16).map { number in
                Thread {
                    for request in 0..<10 {
                        // Half of the requests are sent twice.
                        for _ in 0...(request % 2) {
                            let headers: [(name: String, value: String)] = [("Idempotency-Key", "\(number)-\(request)")]
                            let reply = try? client.send(
                                .post,
                                "/v1/transactions",
                                body: Array(body.utf8),
                                headers: headers
                            )
                            statuses.withLock { $0.append(reply?.status ?? 0) }
                        }
                    }
                }
            }
            for thread in threads { thread.start() }
            let wakeup = Wakeup()
            while statuses.withLock({ $0.count < 16 * 15 }) { wakeup.wait(milliseconds: 5) }
            return (statuses.withLock { $0 }, Self.text(try client.send(.get, "/v1/maps/m/visits")))
        }

        #expect(Set(statuses) == [200])
        #expect(sum == "160")
    }
}
