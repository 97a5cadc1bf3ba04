import ConnectorKit
import Locks
import ObjectStorage

/// A model of S3 in which every bucket exists, with the operations of its operator.
package struct Bucket: ModelState {
    fileprivate struct Object: Codable {
        let bytes: [UInt8]
        let marker: String
        let modifiedAt: Int64

        /// A hash of the content, so that writing the same bytes again keeps the tag, as it does in S3.
        let tag: String

        init(_ bytes: [UInt8], marker: String, modifiedAt: Int64) {
            (self.bytes, self.marker, self.modifiedAt) = (bytes, marker, modifiedAt)
            self.tag = BucketContents.tag(ofPart: bytes)
        }
    }

    package static var system: ModelSystem { .bucket }

    /// The objects and the hidden parts of uploads, by URL.
    fileprivate var stored: [String: Object] = [:]

    package init() {}

    /// Writes the object at a URL such as `s3://lake/a`, with a modification time in milliseconds since 1970.
    package mutating func put(_ url: String, _ bytes: [UInt8], modifiedAt: Int64) {
        self.stored[url] = Object(bytes, marker: "", modifiedAt: modifiedAt)
    }

    package mutating func remove(_ url: String) { self.stored[url] = nil }

    /// Returns the objects whose URLs start with a prefix, in the order of their URLs.
    package func objects(under prefix: String) -> [(url: String, bytes: [UInt8])] {
        self.stored.filter { $0.key.hasPrefix(prefix) && !$0.key.contains(BucketContents.hiddenMark) }
            .sorted { $0.key < $1.key }.map { ($0.key, $0.value.bytes) }
    }

    /// Returns the modification time of the object at a URL, or nil if there is none.
    package func modifiedAt(_ url: String) -> Int64? { self.stored[url]?.modifiedAt }

    /// The URL of each upload that has been neither completed nor aborted.
    ///
    /// An upload without parts is omitted, because a late request can start one after its writer has ended.
    package var unfinishedUploads: [String] {
        self.stored.filter { $0.key.contains(BucketContents.hiddenMark) && !$0.value.bytes.isEmpty }.keys.sorted()
    }
}

/// The server's side of one request to the bucket whose URLs start with `root`.
final class BucketContents: ImmediateStore {
    let bucket: Mutex<Bucket>
    private let root: String
    private let now: Int64

    /// The random text that all attempts of the operation share.
    private let marker: String

    init(_ bucket: Bucket, root: String, now: Int64, marker: String) {
        self.bucket = Mutex(bucket)
        (self.root, self.now, self.marker) = (root, now, marker)
    }

    func name(of key: String) -> String { self.root + key }
    func request<Value>(_ body: () throws(ConnectorError) -> Value) -> Pending<Value> { Pending(catching: body) }
    func delete(_ key: String) { self.bucket.withLock { $0.remove(self.root + key) } }

    func keys(prefix: String) -> [String] {
        let prefix = self.root + prefix
        return self.bucket.withLock { $0.stored.keys.filter { $0.hasPrefix(prefix) } }
            .map { String($0.dropFirst(self.root.count)) }
    }

    func version(of key: String) -> ObjectVersion? {
        guard let object = self.bucket.withLock({ $0.stored[self.root + key] }) else { return nil }
        var version = ObjectVersion(key: key, byteCount: Int64(object.bytes.count), tag: object.tag)
        (version.marker, version.modifiedMillisecondsSince1970) = (object.marker, object.modifiedAt)
        return version
    }

    func bytes(of key: String, in range: Range<Int64>) -> ObjectBytes {
        let bytes = self.bucket.withLock { $0.stored[self.root + key]?.bytes } ?? []
        return ObjectBytes(bytes.dropFirst(Int(range.lowerBound)).prefix(range.count))
    }

    func replace(
        _ key: String,
        marker: String?,
        if condition: WriteCondition,
        next: () throws(ConnectorError) -> [UInt8]?
    ) throws(ConnectorError) -> ObjectVersion? {
        var bytes: [UInt8] = []
        while let chunk = try next() { bytes += chunk }
        let (old, marker) = (self.version(of: key), marker ?? self.marker)
        // The S3 client recognises its own write by the marker if a repeated request is refused.
        guard condition.holds(for: old) else { return old?.marker == marker ? old : nil }
        let object = Bucket.Object(bytes, marker: marker, modifiedAt: self.now)
        self.bucket.withLock { $0.stored[self.root + key] = object }
        return self.version(of: key)
    }
}
