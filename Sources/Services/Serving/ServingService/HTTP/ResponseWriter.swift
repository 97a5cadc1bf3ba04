internal import Engine
internal import FoundationEssentials
internal import Locks
internal import NIOCore
internal import NIOHTTP1
internal import Platform
internal import WireFormat

/// The serialiser for HTTP responses.
///
/// The head and body are written to one buffer, so sending them takes one system call.
enum ResponseWriter {
    struct Framing {
        var keepsAlive: Bool
        let isHead: Bool

        /// Whether the response includes a keep-alive header, which an HTTP/1.0 client needs to keep the connection
        /// open.
        var announcesKeepAlive = false

        /// The length of a body that is written separately.
        var contentLength: Int?
    }

    /// The `Date` header, which is formatted once a second.
    struct DateLine {
        private var second: Int64 = 0
        private var line: String = ""

        private static let newest = Mutex(DateLine())

        fileprivate mutating func current() -> String {
            let second = SystemWallClock().millisecondsSince1970 / 1_000
            guard self.second != second else { return self.line }
            self = Self.newest.withLock { newest in
                if newest.second != second {
                    newest.second = second
                    newest.line = "Date: \(Date(timeIntervalSince1970: Double(second)).httpText)\r\n"
                }
                return newest
            }
            return self.line
        }
    }

    static func buffer(_ response: OutgoingResponse, framing: Framing, date: inout DateLine) -> NIOCore.ByteBuffer {
        let (bytes, type): ([UInt8], StaticString?) =
            switch response.body {
            case .text(let bytes):
                (bytes, "Content-Type: text/plain; charset=utf-8\r\nX-Content-Type-Options: nosniff\r\n")
            case .json(let bytes): (bytes, "Content-Type: application/json\r\n")
            case .events:
                ([], "Content-Type: text/event-stream\r\nCache-Control: no-cache\r\nX-Accel-Buffering: no\r\n")
            case .empty, .automatic: ([], nil)
            }
        let mayHaveBody = response.status != 204 && response.status != 304
        var buffer = ByteBufferAllocator().buffer(capacity: 200 + bytes.count)
        if response.status == 200 {
            buffer.writeStaticString("HTTP/1.1 200 OK\r\n")
        } else {
            buffer.writeString(
                "HTTP/1.1 \(response.status) \(HTTPResponseStatus(statusCode: response.status).reasonPhrase)\r\n"
            )
        }
        buffer.writeString(date.current())
        var hasType = false
        for (name, value) in response.headers {
            hasType = hasType || name.lowercased() == "content-type"
            buffer.writeString("\(name): \(value)\r\n")
        }
        if let type, !hasType, mayHaveBody { buffer.writeStaticString(type) }
        // The end of an event stream is signalled by closing the connection.
        if case .events = response.body {
        } else if mayHaveBody {
            buffer.writeStaticString("Content-Length: ")
            buffer.writeString(String(framing.contentLength ?? bytes.count))
            buffer.writeStaticString("\r\n")
        }
        if !framing.keepsAlive || framing.announcesKeepAlive {
            buffer.writeStaticString(framing.keepsAlive ? "Connection: keep-alive\r\n" : "Connection: close\r\n")
        }
        buffer.writeStaticString("\r\n")
        if mayHaveBody, !framing.isHead { buffer.writeBytes(bytes) }
        return buffer
    }
}

extension OutgoingResponse {
    /// Returns the response `{"error": message}`.
    ///
    /// `requestID` identifies the log entry that has the details.
    static func error(_ status: Int, _ message: String, requestID: String? = nil) -> OutgoingResponse {
        let body = JSONValue(["error": .string(message), "request_id": requestID.map { .string($0) }])
        let headers: [HTTPHeader] =
            requestID.map { [("X-Request-Id", $0)] } ?? (status == 503 ? [("Retry-After", "1")] : [])
        return OutgoingResponse(status: status, headers: headers, body: .json(Array(body.text.utf8)))
    }
}
