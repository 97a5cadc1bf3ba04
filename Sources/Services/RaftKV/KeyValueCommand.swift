package import ClusterCore
import WireFormat

/// A request to modify a ``KeyValueStore``.
package struct KeyValueCommand: Hashable, Sendable {
    /// A precondition on the key.
    ///
    /// If it does not hold, the command changes nothing.
    package enum Condition: Hashable, Sendable {
        case none
        case isAbsent
        case isPresent
        case hasVersion(UInt64)
        case hasValue([UInt8])

        func holds(for item: KeyValueStore.Item?) -> Bool {
            switch self {
            case .none: true
            case .isAbsent: item == nil
            case .isPresent: item != nil
            case .hasVersion(let version): item?.version == version
            case .hasValue(let value): item?.value == value
            }
        }
    }

    package var key: [UInt8]

    /// The new value, or nil to remove the key.
    package var value: [UInt8]?
    package var condition: Condition

    /// The idempotency key, which ensures that the request takes effect only once even if it is delivered twice.
    package var request: IdempotencyKey?

    /// The request's fingerprint, which lets the store reject a different request that reuses the idempotency key.
    ///
    /// It is encoded only if ``request`` is set.
    package var fingerprint: RequestFingerprint?

    /// The first service version that can decode commands with a fingerprint.
    package static let fingerprintVersion = 2

    package init(key: [UInt8], value: [UInt8]?, condition: Condition = .none, request: IdempotencyKey? = nil) {
        self.key = key
        self.value = value
        self.condition = condition
        self.request = request
    }

    private enum Tag {
        static let set: UInt8 = 1
        static let remove: UInt8 = 2

        /// A wrapper tag that is followed by a request fingerprint and then by a command with one of the other tags.
        static let fingerprinted: UInt8 = 3
    }

    /// The highest command tag that this version supports.
    static let newestKind = Tag.fingerprinted

    package var encoded: [UInt8] {
        var writer = ByteWriter()
        if let fingerprint, self.request != nil {
            writer.append(Tag.fingerprinted)
            fingerprint.append(to: &writer)
        }
        writer.append(self.value == nil ? Tag.remove : Tag.set)
        switch self.condition {
        case .none: writer.append(0 as UInt8)
        case .isAbsent: writer.append(1 as UInt8)
        case .isPresent: writer.append(2 as UInt8)
        case .hasVersion(let version):
            writer.append(3 as UInt8)
            writer.append(version)
        case .hasValue(let value):
            writer.append(4 as UInt8)
            writer.append(counted: value)
        }
        writer.append(self.request == nil ? 0 : 1 as UInt8)
        self.request?.append(to: &writer)
        writer.append(counted: self.key)
        if let value = self.value { writer.append(counted: value) }
        return writer.bytes
    }

    /// Decodes a command, or returns nil if it is malformed, unknown to this version or too large.
    package init?(_ bytes: [UInt8]) {
        var reader = ByteReader(bytes[...])
        if bytes.first == Tag.fingerprinted {
            guard reader.read(UInt8.self) != nil, let fingerprint = RequestFingerprint(&reader) else { return nil }
            self.fingerprint = fingerprint
        }
        guard let tag = reader.read(UInt8.self), tag == Tag.set || tag == Tag.remove,
            let condition = Self.condition(&reader), let hasRequest = reader.read(UInt8.self), hasRequest <= 1
        else { return nil }
        self.condition = condition
        if hasRequest == 1 {
            guard let request = IdempotencyKey(&reader) else { return nil }
            self.request = request
        }
        guard let key = reader.readCounted(limit: KeyValueStore.keyBytesLimit) else { return nil }
        self.key = Array(key)
        if tag == Tag.set {
            guard let value = reader.readCounted(limit: KeyValueStore.valueBytesLimit) else { return nil }
            self.value = Array(value)
        }
        guard reader.count == 0 else { return nil }
    }

    private static func condition(_ reader: inout ByteReader) -> Condition? {
        switch reader.read(UInt8.self) {
        case 0: return Condition.none
        case 1: return .isAbsent
        case 2: return .isPresent
        case 3: return reader.read(UInt64.self).map { .hasVersion($0) }
        case 4: return reader.readCounted(limit: KeyValueStore.valueBytesLimit).map { .hasValue(Array($0)) }
        default: return nil
        }
    }
}

/// The result of a ``KeyValueCommand``.
package enum KeyValueOutcome: Hashable, Sendable {
    case done(version: UInt64)
    /// The condition did not hold.
    ///
    /// The version is 0 if the key does not exist.
    case conflict(version: UInt64)
    /// The key to remove does not exist.
    case absent
    /// The store has reached its size limit.
    case full
    /// The command is malformed or too large.
    case unreadable
    /// An earlier request had the same idempotency key and a different fingerprint.
    case keyReused

    package var encoded: [UInt8] {
        let (tag, version): (UInt8, UInt64) =
            switch self {
            case .done(let version): (0, version)
            case .conflict(let version): (1, version)
            case .absent: (2, 0)
            case .full: (3, 0)
            case .unreadable: (4, 0)
            case .keyReused: (5, 0)
            }
        var writer = ByteWriter()
        writer.append(tag)
        writer.append(version)
        return writer.bytes
    }

    /// The encoded outcome of a command that created a new key.
    ///
    /// It has one extra byte, which older nodes ignore.
    var encodedOfNewKey: [UInt8] { self.encoded + [1] }

    /// Returns whether the encoded outcome reports that the command created its key.
    ///
    /// The result is false for a duplicate request.
    package static func isOfNewKey(_ reply: [UInt8]) -> Bool {
        Self(reply).map { reply.count > $0.encoded.count } ?? false
    }

    package init?(_ bytes: [UInt8]) {
        var reader = ByteReader(bytes[...])
        self.init(&reader)
    }

    init?(_ reader: inout ByteReader) {
        guard let tag = reader.read(UInt8.self), let version = reader.read(UInt64.self) else { return nil }
        switch tag {
        case 0: self = .done(version: version)
        case 1: self = .conflict(version: version)
        case 2: self = .absent
        case 3: self = .full
        case 4: self = .unreadable
        case 5: self = .keyReused
        default: return nil
        }
    }
}
