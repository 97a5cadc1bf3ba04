internal import ConnectorKit
internal import HTTPCalls
internal import HTTPCore
internal import ObjectStorage

/// The value of a `Content-Range` header.
package struct ContentRange {
    let start: Int64
    let totalBytes: Int64

    package init?(_ text: String) {
        let numbers = text.dropFirst("bytes ".count).split { $0 == "-" || $0 == "/" }.compactMap { Int64($0) }
        guard text.hasPrefix("bytes "), numbers.count == 3, numbers[0] <= numbers[1], numbers[1] < numbers[2],
            numbers[2] <= ObjectVersion.bytesLimit
        else { return nil }
        (self.start, self.totalBytes) = (numbers[0], numbers[2])
    }
}

extension OutboundResponse {
    var contentRange: ContentRange? { self.headers[name: "content-range"].flatMap { ContentRange($0) } }
    var contentLength: Int64? { self.headers[name: "content-length"].flatMap { Int64($0) } }

    /// The entity tag, or the time of modification if a web server sends no tag.
    var tag: String { ObjectVersion.tag(self.headers[name: "etag"] ?? self.headers[name: "last-modified"] ?? "") }

    func version(of key: String, byteCount: Int64) -> ObjectVersion {
        let time = self.headers[name: "last-modified"].flatMap(Self.time) ?? 0
        var version = ObjectVersion(key: key, byteCount: byteCount, tag: self.tag, modifiedMillisecondsSince1970: time)
        version.marker = self.headers[name: S3Store.markerHeader]
        return version
    }
}

extension ObjectVersion {
    /// Returns an entity tag without its quotes, which some servers omit in listings.
    static func tag(_ text: String) -> String {
        String(text.dropFirst(text.hasPrefix("W/") ? 2 : 0).filter { $0 != "\"" })
    }
}

/// The destination of a ranged read, which keeps its bytes between attempts so that a retry requests only the rest.
///
/// SAFETY: all state is accessed on the event loop of its call only.
final class RangeReceiver: BodyReceiver, @unchecked Sendable {
    static var changed: ConnectorError { ObjectFailure.changed.error(ObjectVersion.changeReason) }

    private(set) var object: ObjectVersion
    private(set) var receivedBytes = 0
    private let range: Range<Int64>
    private var failure: ConnectorError?

    /// The number of unwanted bytes at the start of the rest of the body.
    private var skippedBytes = 0

    /// The buffer, which a waiting request does not need yet.
    private lazy var bytes = ObjectBytes(count: self.range.count)

    init(_ object: ObjectVersion, range: Range<Int64>) { (self.object, self.range) = (object, range) }

    /// The value of the `Range` header of the next attempt, which repeats the last byte if all have arrived.
    var header: String {
        "bytes=\(min(self.range.lowerBound + Int64(self.receivedBytes), self.range.upperBound - 1))-\(self.range.upperBound - 1)"
    }

    func start(_ head: OutboundResponse) {
        let (range, next) = (head.contentRange, self.range.lowerBound + Int64(self.receivedBytes))
        self.failure = nil
        if self.object.tag.isEmpty, head.headers[name: "etag"] != nil { self.object.tag = head.tag }
        // Some servers ignore If-Match, and some ignore Range.
        if !self.object.tag.isEmpty && !head.tag.isEmpty && head.tag != self.object.tag {
            self.failure = Self.changed
        } else if range == nil && head.status != 200 || range?.start ?? 0 > next {
            self.failure = .brief("the server sent another range than the one that was requested")
        } else if let total = range?.totalBytes ?? head.contentLength, total != self.object.byteCount {
            self.failure = ObjectFailure.changed.error(self.object.mismatchReason).prefixed(
                "it has \(total) bytes instead of \(self.object.byteCount)"
            )
        }
        self.skippedBytes = Int(next - (range?.start ?? 0))
    }

    func receive(_ bytes: UnsafeRawBufferPointer) -> Bool {
        guard self.failure == nil else { return false }
        let skipped = min(self.skippedBytes, bytes.count)
        let count = min(bytes.count - skipped, self.range.count - self.receivedBytes)
        unsafe UnsafeMutableRawBufferPointer(rebasing: self.bytes.buffer[self.receivedBytes...])
            .copyMemory(from: UnsafeRawBufferPointer(rebasing: bytes[skipped..<skipped + count]))
        self.skippedBytes -= skipped
        self.receivedBytes += count
        return skipped + count == bytes.count
    }

    /// Returns the bytes after a successful response.
    func result() throws(ConnectorError) -> ObjectBytes {
        if let failure { throw failure }
        guard self.receivedBytes == self.range.count else { throw .transient("the response ended early") }
        return self.bytes
    }
}
