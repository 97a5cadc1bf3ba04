package import ConnectorKit
internal import Platform

/// A flat collection of objects that are written whole, such as a bucket.
///
/// Each method starts an operation and returns immediately. The store retries transient failures and limits the number
/// of concurrent requests, so a caller bounds only the memory of the operations that it starts.
///
/// Isolation: any thread.
package protocol ObjectStore: Sendable {
    /// The reason why operations are currently being retried, or nil if none is.
    var problem: String? { get }

    /// Whether no other writer can act between the check of a ``WriteCondition`` and its write.
    var hasAtomicConditions: Bool { get }

    /// Returns the URL of a key for use in messages, without any secret.
    func name(of key: String) -> String

    /// Lists one page of the objects whose keys start with `prefix`.
    ///
    /// Unless the listing is recursive, keys with a slash after the prefix are grouped into folders. `token` is the
    /// ``ObjectPage/next`` of the previous page.
    func list(prefix: String, isRecursive: Bool, after token: String?) -> Pending<ObjectPage>

    /// Returns the current version of an object with its metadata, or nil if there is no such object.
    func head(_ key: String) -> Pending<ObjectVersion?>

    /// Reads exactly the bytes of a range, and fails with ``ObjectFailure/changed`` if the object has been replaced.
    func read(_ object: ObjectVersion, range: Range<Int64>) -> Pending<ObjectBytes>

    /// Reads a whole object, or returns nil if there is none; an object larger than `bytesLimit` is an error.
    func get(_ key: String, bytesLimit: Int) -> Pending<StoredObject?>

    /// Writes an object atomically, or fails with ``ObjectFailure/conflict`` if the condition does not hold.
    func put(_ key: String, _ bytes: [UInt8], if condition: WriteCondition) -> Pending<ObjectVersion>

    /// Removes an object if it exists.
    func remove(_ key: String) -> Pending<Void>

    /// Starts an upload, which is invisible until it is completed.
    func startUpload(_ key: String) -> Pending<ObjectUpload>

    /// Uploads the part with the given 1-based number, and returns its tag.
    func putPart(_ number: Int, of upload: ObjectUpload, _ bytes: [UInt8]) -> Pending<String>

    /// Publishes an upload, which must have at least one part.
    ///
    /// The call also succeeds if the object is already the result of this upload. Otherwise, it fails with
    /// ``ObjectFailure/conflict`` if the condition does not hold, or ``ObjectFailure/missing`` if the upload is lost.
    func complete(_ upload: ObjectUpload, if condition: WriteCondition) -> Pending<Void>

    /// Discards an upload if it is still open.
    func abort(_ upload: ObjectUpload) -> Pending<Void>

    /// Lists all open uploads whose keys start with `prefix`, without their markers and parts.
    func uploads(prefix: String) -> Pending<[ObjectUpload]>
}

/// One version of an object.
package struct ObjectVersion: Hashable, Sendable {
    package static let changeReason = "the object changed while it was being read; run the job again"

    /// The maximum size that a server may report, which keeps sums of sizes from overflowing.
    package static let bytesLimit: Int64 = 1 << 46

    package var key: String
    package var byteCount: Int64

    /// An opaque text that changes with the content, or an empty text if any version is acceptable.
    package var tag: String
    package var modifiedMillisecondsSince1970: Int64

    /// The ``ObjectUpload/marker`` of the upload that wrote the object, which a listing omits.
    package var marker: String?

    /// Whether the size comes from a table's manifest, so that reading again cannot correct it.
    package var isSizeRecorded = false

    /// The explanation for a stored object that differs from this version.
    package var mismatchReason: String {
        guard self.isSizeRecorded else { return Self.changeReason }
        return "it is not the file of \(self.byteCount) bytes that the table's manifest lists; restore the file, or "
            + "repair the manifest with the program that wrote it"
    }

    /// Whether the first ``byteCount`` bytes may also be read from a later version, to which a writer has appended.
    package var allowsGrowth: Bool { self.tag.utf8.first == UInt8(ascii: "+") }

    /// Marks the tag, which is the only part of a version that a split carries besides its size.
    package mutating func allowGrowth() { self.tag = "+" + self.tag }

    package init(key: String, byteCount: Int64, tag: String = "", modifiedMillisecondsSince1970: Int64 = 0) {
        (self.key, self.byteCount, self.tag) = (key, byteCount, tag)
        self.modifiedMillisecondsSince1970 = modifiedMillisecondsSince1970
    }
}

/// An object and its whole content.
package struct StoredObject: Sendable {
    package let version: ObjectVersion
    package let bytes: [UInt8]

    package init(version: ObjectVersion, bytes: [UInt8]) { (self.version, self.bytes) = (version, bytes) }
}

/// A part of a listing.
package struct ObjectPage: Sendable {
    package var objects: [ObjectVersion] = []

    /// The full prefixes of the folders, each with its final slash.
    package var folders: [String] = []

    /// The token of the next page, or nil if this page is the last.
    package var next: String?

    package init() {}
}

/// The state that an object must have for a write to take effect.
package enum WriteCondition: Hashable, Sendable {
    case always
    case absent
    case matching(tag: String)
}

/// An upload in parts, which any process can complete or abort.
package struct ObjectUpload: Hashable, Sendable {
    /// The size of every part but the last, because some stores require parts of equal size.
    package static let partBytes = 16 << 20

    /// The maximum number of parts, beyond which a part is refused.
    package static let partLimit = 10_000

    package let key: String
    package let id: String

    /// A random text that is stored with the object, and shows whether this upload has been completed.
    package let marker: String

    /// The tags of the parts in order, which the caller appends.
    package var parts: [String] = []

    package init(key: String, id: String, marker: String = "") { (self.key, self.id, self.marker) = (key, id, marker) }

    /// Returns a new marker or ID.
    package static func randomText() -> String {
        (0..<2).map { _ in String(SystemEntropy().next(), radix: 36) }.joined()
    }

    /// A text from which ``init(token:)`` restores the upload, and which checkpoints store.
    package var token: String {
        ([self.key, self.id, self.marker] + self.parts).map { "\($0.utf8.count):\($0)" }.joined()
    }

    package init?(token: String) {
        var (rest, fields) = (ArraySlice(token.utf8), [String]())
        while let colon = rest.firstIndex(of: UInt8(ascii: ":")) {
            guard let count = Int(String(decoding: rest[..<colon], as: UTF8.self)), count >= 0,
                count < rest.endIndex - colon
            else { return nil }
            fields.append(String(decoding: rest[(colon + 1)...].prefix(count), as: UTF8.self))
            rest = rest[(colon + 1 + count)...]
        }
        guard rest.isEmpty, fields.count >= 3 else { return nil }
        self.init(key: fields[0], id: fields[1], marker: fields[2])
        self.parts = Array(fields[3...])
    }
}

/// The failures of a store that callers distinguish.
package enum ObjectFailure: Error, Sendable {
    /// The object or upload does not exist, although its bucket does.
    case missing
    /// The object has been replaced since its version was determined.
    case changed
    /// The condition of a write does not hold.
    case conflict
    /// The credentials do not permit the operation.
    case denied
    /// The store does not implement the operation.
    case unsupported
    case cancelled

    package func error(_ message: String) -> ConnectorError {
        ConnectorError(.user, retry: .never, message, cause: self)
    }
}

extension ConnectorError {
    package var objectFailure: ObjectFailure? { self.cause as? ObjectFailure }
}

extension ObjectStore {
    package var hasAtomicConditions: Bool { true }

    /// The maximum size of one read, beyond which it is refused.
    private static var rangeBytesLimit: Int { 2 << 30 }

    /// Returns the result of a read whose range is empty or invalid, and otherwise nil.
    package func trivialRead(_ object: ObjectVersion, range: Range<Int64>) -> Pending<ObjectBytes>? {
        guard range.lowerBound >= 0, range.upperBound <= object.byteCount, range.count <= Self.rangeBytesLimit else {
            let reason = "the range \(range) is too large, or outside its \(object.byteCount) bytes"
            return .failure(
                ConnectorError(.user, retry: .never, "cannot read '\(self.name(of: object.key))': \(reason)")
            )
        }
        return range.isEmpty ? .success(ObjectBytes(count: 0)) : nil
    }

    /// The number of times that an object may be replaced during one `get`, beyond which the call fails.
    private static var replacementLimit: Int { 16 }

    package func get(_ key: String, bytesLimit: Int) -> Pending<StoredObject?> {
        self.get(key, bytesLimit: bytesLimit, replacements: 0)
    }

    private func get(_ key: String, bytesLimit: Int, replacements: Int) -> Pending<StoredObject?> {
        self.head(key).then { outcome throws(ConnectorError) -> Pending<StoredObject?> in
            guard let version = try outcome.get() else { return .success(nil) }
            guard version.byteCount <= bytesLimit else {
                throw ConnectorError(
                    .user,
                    retry: .never,
                    "cannot read '\(self.name(of: key))': it is larger than \(bytesLimit) bytes"
                )
            }
            return self.read(version, range: 0..<version.byteCount).then {
                outcome throws(ConnectorError) -> Pending<StoredObject?> in
                // The caller has asked for the current content, and not for this version.
                if case .failure(let error) = outcome, [.changed, .missing].contains(error.objectFailure),
                    replacements < Self.replacementLimit
                {
                    return self.get(key, bytesLimit: bytesLimit, replacements: replacements + 1)
                }
                return .success(StoredObject(version: version, bytes: try outcome.get().array))
            }
        }
    }

    /// Lists all pages in the byte order of the keys, and fails if there are more than `limit` entries or pages.
    package func listAll(
        prefix: String,
        isRecursive: Bool = true,
        limit: Int = 5_000_000
    ) throws(ConnectorError) -> ObjectPage {
        var (all, count) = (ObjectPage(), 0)
        repeat {
            guard all.next == nil || ConnectorCaller.current?.isCancelled() != true else {
                throw ObjectFailure.cancelled.error("the listing was cancelled")
            }
            let page = try self.list(prefix: prefix, isRecursive: isRecursive, after: all.next).wait()
            all.objects += page.objects
            all.folders += page.folders
            all.next = page.next
            count += max(page.objects.count + page.folders.count, 1)
            guard count <= limit else {
                let message = "cannot list '\(self.name(of: prefix))': it has more than \(limit) objects"
                throw ConnectorError(.user, retry: .never, message + "; use a longer prefix")
            }
        } while all.next != nil
        all.objects.sort { $0.key.utf8.lexicographicallyPrecedes($1.key.utf8) }
        all.folders.sort { $0.utf8.lexicographicallyPrecedes($1.utf8) }
        return all
    }
}
