import APIClient
import Testing

@testable import ControlAPI

/// Tests `/v1/data`, `/v1/snapshot` and `/v1/actors` against a running node.
@Suite struct DataRoutesTests {
    private static func text(_ reply: ControlClient.Reply) -> String {
        String(decoding: reply.body, as: UTF8.self)
    }

    private static func untimed(_ lines: String) -> String { lines.replacing(/,"milliseconds":\d+/, with: "") }

    @Test func `a snapshot is complete and can be restored in another cluster`() async throws {
        let snapshot = try await askingNode { client in
            _ = try client.send(.put, "/v1/maps/users/ann", body: Array(#"{"age":30}"#.utf8))
            _ = try client.send(.put, "/v1/maps/users/bob?ttl=1h", body: Array("1".utf8))
            for item in ["1", "2", "3"] { _ = try client.send(.post, "/v1/queues/jobs", body: Array(item.utf8)) }
            // The lease holder cannot finish the item in the other cluster.
            _ = try client.send(.post, "/v1/queues/jobs/lease?for=1h")
            _ = try client.send(.post, "/v1/queues/jobs?delay=1h", body: Array("4".utf8))
            return try client.send(.get, "/v1/snapshot").body
        }
        let texts = try await askingNode { client in
            _ = try client.send(.post, "/v1/snapshot", body: snapshot)
            return try ["/v1/maps/users/ann", "/v1/maps/users/bob", "/v1/queues/jobs", "/v1/snapshot"].map {
                Self.text(try client.send(.get, $0))
            }
        }

        let lines = String(decoding: snapshot, as: UTF8.self).split(separator: "\n")
        #expect(lines.first == #"{"spaces":["map:users","queue:jobs"]}"#)
        #expect(lines.last == #"{"end":6}"#)
        #expect(texts[0] == "{\"age\":30}\n")
        #expect(texts[1] == "1\n")
        #expect(texts[2].hasPrefix(#"{"free":3,"leased":0,"delayed":1,"#))
        #expect(texts[2].matches(of: /"value":(\d)/).map { String($0.1) } == ["1", "2", "3"])
        // The first line of a restored store's snapshot also includes its version.
        let copy = texts[3].replacing(/,"version":\d+/, with: "")
        #expect(Self.untimed(copy) == Self.untimed(String(decoding: snapshot, as: UTF8.self)))
    }

    @Test func `removing a space releases its bytes and leaves other spaces intact`() async throws {
        let (statuses, spaces) = try await askingNode { client in
            for key in 0..<50 { _ = try client.send(.put, "/v1/maps/old/\(key)?ttl=1h", body: Array("1".utf8)) }
            _ = try client.send(.put, "/v1/maps/new/a", body: Array("1".utf8))
            let statuses = try ["map:old", "map:old"].map { try client.send(.delete, "/v1/data/\($0)").status }
            return (statuses, Self.text(try client.send(.get, "/v1/data")))
        }

        #expect(statuses == [200, 404])
        #expect(spaces.contains(#""spaces":[{"bytes":83,"items":0,"name":"map:new","rows":1}]"#))
        #expect(!spaces.contains("map:old"))
    }

    @Test(arguments: [
        ("nonsense", 400), (#"{"row":"map:a","key":"?","value":"BmE="}"#, 400), (#"{"spaces":[]}"#, 200),
    ])
    func `invalid snapshot lines are refused`(line: String, status: Int) async throws {
        let reply = try await askingNode { try $0.send(.post, "/v1/snapshot", body: Array(line.utf8)) }

        #expect(reply.status == status)
    }

    // MARK: Actors

    @Test func `a posted message is queued in its actor's mailbox, as if a program had sent it`() async throws {
        let (unnamed, statuses, actor, types) = try await askingNode { client in
            let unnamed = try client.send(.post, "/v1/actors/cart/ann", body: Array(#""get""#.utf8)).status
            let statuses = try [#"["add","pen",2]"#, #""get""#, "{"].map {
                try client.send(.post, "/v1/actors/cart/ann?program=shop.fl", body: Array($0.utf8)).status
            }
            return (
                unnamed, statuses, Self.text(try client.send(.get, "/v1/actors/cart/ann")),
                Self.text(try client.send(.get, "/v1/actors"))
            )
        }

        #expect(unnamed == 400)
        #expect(statuses == [202, 202, 400])
        #expect(
            actor.contains(
                #""mailboxSize":2,"letters":2,"scheduledMessages":0,"delayedLetters":0,"oldest":["add","pen",2],"#
            )
        )
        #expect(
            types == """
                {"types":[{"program":"shop.fl","type":"cart","actors":0,"queuedMessages":2,"letters":2,"deadLetters":0}],\
                "longest":{"program":"shop.fl","type":"cart","key":"ann","mailboxSize":2,"letters":2,"oldest":["add","pen",2]},\
                "oldest":{"program":"shop.fl","type":"cart","key":"ann","mailboxSize":2,"letters":2,"oldest":["add","pen",2]}}

                """
        )
    }

    @Test func `the program can be omitted if only one has actors of the type`() async throws {
        let (statuses, actors) = try await askingNode { client in
            for path in ["cart/ann?program=shop.fl", "clock?program=time.fl"] {
                _ = try client.send(.post, "/v1/actors/\(path)", body: Array(#""get""#.utf8))
            }
            let statuses = try ["cart/ann", "clock", "other"].map {
                try client.send(.get, "/v1/actors/\($0)").status
            }
            return (statuses, Self.text(try client.send(.get, "/v1/actors?type=cart")))
        }

        #expect(statuses == [200, 200, 400])
        #expect(
            actors == #"{"program":"shop.fl","actors":[],"longest":[{"key":"ann","mailboxSize":1,"letters":1}]}"# + "\n"
        )
    }

    @Test func `the reply address is not shown as part of the message`() async throws {
        let actor = try await askingNode { client in
            let body = Array(#"["price", "pen"]"#.utf8)
            _ = try client.send(.post, "/v1/actors/cart/ann?program=shop.fl&wait=1ms", body: body)
            return Self.text(try client.send(.get, "/v1/actors/cart/ann"))
        }

        #expect(actor.contains(#""oldest":["price","pen"],"#))
    }

    @Test func `an unknown actor gets 404, and a wait without a reply times out`()
        async throws
    {
        let statuses = try await askingNode { client in
            [
                try client.send(.get, "/v1/actors/cart/ann?program=shop.fl").status,
                try client.send(.post, "/v1/actors/cart/ann?program=shop.fl&wait=20ms", body: Array(#""get""#.utf8))
                    .status,
                try client.send(.post, "/v1/dead-letters?program=shop.fl").status,
            ]
        }

        #expect(statuses == [404, 504, 200])
    }
}
