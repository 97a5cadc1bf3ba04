import ConnectorKit
import HTTPTestKit
import ObjectStorage
import Testing

@testable import RemoteStorage

@Suite struct S3StoreTests {
    private static let object = ObjectVersion(key: "k", byteCount: 6, tag: "e")

    private static func error(_ status: Int, _ code: String, _ message: String = "") -> ScriptedServer.Reply {
        .status(status, " \n<Error><Code>\(code)</Code><Message>\(message)</Message></Error>")
    }

    /// Starts a server that sends the replies in order, and then repeats the last one.
    private func open(
        _ replies: [ScriptedServer.Reply],
        _ settings: [String: String] = [:]
    ) throws -> (ScriptedServer, any ObjectStore) {
        let server = try ScriptedServer { replies[min($0.number, replies.count - 1)] }
        return (server, try RemoteStores(endpoint: server.url, settings).store("s3://b"))
    }

    @Test func `a completion that returns 200 with an error or no result is retried`() throws {
        let (server, store) = try self.open([
            Self.error(200, "InternalError"), .status(200, " "), .status(200, "<CompleteMultipartUploadResult/>"),
        ])

        try store.complete(ObjectUpload(key: "k", id: "1"), if: .absent).wait()

        #expect(server.requests.map(\.method) == ["POST", "POST", "POST"])
        #expect(server.connectionCount <= 2)
    }

    @Test func `a read resumes after a cut, and names the version in every request`() throws {
        let cut = "HTTP/1.1 206 OK\r\ncontent-length: 5\r\ncontent-range: bytes 1-5/6\r\n\r\nbc"
        let (server, store) = try self.open([
            .sendAndClose(cut), .status(206, "def", headers: ["content-range: bytes 3-5/6"]),
        ])

        #expect(try store.read(Self.object, range: 1..<6).wait().array == Array("bcdef".utf8))

        #expect(server.requests.map { $0.headers["range"] } == ["bytes=1-5", "bytes=3-5"])
        #expect(server.requests.allSatisfy { $0.headers["if-match"] == "\"e\"" })
    }

    @Test func `a server that ignores the range and the condition causes no wrong bytes`() throws {
        let (server, store) = try self.open(["e", "f"].map { .status(200, "abcdef", headers: ["etag: \"\($0)\""]) })

        #expect(try store.read(Self.object, range: 2..<4).wait().array == Array("cd".utf8))
        #expect(store.read(Self.object, range: 2..<4).error?.objectFailure == .changed)
        #expect(server.requests.count == 2)
    }

    @Test func `throttling is retried until the timeout, and secrets in its message are masked`() throws {
        let (server, store) = try self.open(
            [Self.error(503, "SlowDown", "for t0ken")],
            ["s3.retry-timeout": "100 ms", "s3.session-token": "t0ken"]
        )

        let message = try #require(store.remove("k").error).message

        #expect(message.hasPrefix("cannot remove 's3://b/k': the server is throttling") && !message.contains("t0ken"))
        #expect((2...5).contains(server.requests.count))
    }

    @Test func `throttling halves the window once for each burst, and successes restore it`() {
        var window = RequestWindow(maximum: 64)

        for time: Int64 in [0, 1, 2, 500] { window.recordThrottling(atMilliseconds: time) }
        #expect(window.size == 16)
        for _ in 0..<300 { window.recordSuccess() }

        #expect(window.size == 64)
        #expect(
            [0, 3, 999].map { RetryPolicy.backoffMilliseconds(after: $0, retryAfter: nil) } == [
                25...50, 200...400, 5_000...10_000,
            ]
        )
    }

    @Test func `a listing follows its tokens, and never leaves its prefix`() throws {
        let pages = [
            ("a/1", "<IsTruncated>true</IsTruncated><NextContinuationToken>'$+/=&amp;</NextContinuationToken>"),
            ("a2", ""),
        ]
        let (server, store) = try self.open(
            pages.map {
                .status(
                    200,
                    "<ListBucketResult><Contents><Key>\($0.0)</Key><Size>1</Size></Contents>\($0.1)</ListBucketResult>"
                )
            }
        )

        #expect(try store.listAll(prefix: "a/").objects.map(\.key) == ["a/1"])
        #expect(store.remove("a/../b").error != nil && store.remove("").error != nil)
        #expect(server.requests.last?.target.hasPrefix("/b?continuation-token=%27%24%2B%2F%3D%26&") == true)
    }

    @Test(arguments: [
        "<IsTruncated>true</IsTruncated>", "<Contents><Key>a</Key><Size>-1</Size></Contents>", "<a>", "&e;", "&#xD800;",
        "<!DOCTYPE a>", String(repeating: "<a>", count: 20) + String(repeating: "</a>", count: 20),
    ])
    func `a damaged listing is refused`(_ content: String) {
        let document = XMLElement(parsing: Array("<ListBucketResult>\(content)</ListBucketResult>".utf8))

        #expect(document.flatMap { ObjectPage($0, prefix: "") } == nil)
    }

    @Test func `a bucket that requires a checksum receives one`() throws {
        let (server, store) = try self.open([
            Self.error(400, "InvalidRequest", "Content-MD5 is required"), .status(200, headers: ["etag: e"]),
        ])

        _ = try store.put("k", [], if: .always).wait()

        #expect(server.requests.map { $0.headers["content-md5"] } == [nil, "1B2M2Y8AsgTpgAmY7PhCfg=="])
    }

    @Test func `a request that is not repeatable is repeated only after a refusal`() throws {
        let (server, _) = try self.open([.status(429), .status(500), .close])
        var request = ServiceRequest("POST", server.url)
        request.isRepeatable = false

        #expect(try RemoteStores(endpoint: server.url).send(request).wait().status == 500)
        #expect(RemoteStores(endpoint: server.url).send(request).error?.domain == .external)
        #expect(server.requests.count == 3)
    }
}
