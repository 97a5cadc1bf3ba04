/// The key of a row or a queue in the ``DataStore``.
///
/// It consists of a key space (a namespace, such as one map or one program's actors) and a key within that space.
package struct DataKey: Sendable {
    package static let spaceBytesLimit = 128
    package static let keyBytesLimit = 4 << 10

    /// The number of hash buckets.
    ///
    /// A key always maps to the same bucket.
    package static let bucketCount = 1_024

    /// The encoded key, which consists of the length of the space's name, the name, and the key.
    package let bytes: [UInt8]

    /// The name of the space, cached from ``bytes`` because every access needs it.
    package let space: String

    /// The bucket that the key belongs to.
    package let bucket: Int

    /// Creates a key, or returns nil if the space's name is empty or the name or key is too long.
    package init?(_ space: String, _ key: some Collection<UInt8>) {
        let name = space.utf8
        guard (1...Self.spaceBytesLimit).contains(name.count), key.count <= Self.keyBytesLimit else { return nil }
        var bytes: [UInt8] = []
        bytes.reserveCapacity(1 + name.count + key.count)
        bytes.append(UInt8(name.count))
        bytes += name
        bytes += key
        self.bytes = bytes
        self.space = space
        self.bucket = Self.bucket(of: self.bytes)
    }

    /// Decodes a key from its ``bytes``, or returns nil if they are invalid.
    package init?(bytes: [UInt8]) {
        guard let count = bytes.first.map(Int.init), (1...Self.spaceBytesLimit).contains(count),
            (count...(count + Self.keyBytesLimit)).contains(bytes.count - 1),
            let space = Self.name(in: bytes[1...count])
        else { return nil }
        self.bytes = bytes
        self.space = space
        self.bucket = Self.bucket(of: bytes)
    }

    /// Decodes a space's name, with a fast path for ASCII because UTF-8 validation is slow.
    private static func name(in bytes: ArraySlice<UInt8>) -> String? {
        bytes.allSatisfy { $0 < 0x80 }
            ? String(decoding: bytes, as: UTF8.self) : String(validating: bytes, as: UTF8.self)
    }

    private var keyStart: Int { 1 + Int(self.bytes[0]) }

    package var key: ArraySlice<UInt8> { self.bytes[self.keyStart...] }

    /// Hashes a key with FNV-1a, which gives the same result on every machine, unlike the standard library's hash.
    private static func bucket(of bytes: [UInt8]) -> Int {
        var hash: UInt32 = 2_166_136_261
        for byte in bytes { hash = (hash ^ UInt32(byte)) &* 16_777_619 }
        return Int((hash ^ hash >> 16) % UInt32(Self.bucketCount))
    }
}

extension DataKey: Hashable {
    package static func == (left: DataKey, right: DataKey) -> Bool { left.bytes == right.bytes }

    package func hash(into hasher: inout Hasher) {
        unsafe self.bytes.withUnsafeBytes { unsafe hasher.combine(bytes: $0) }
    }
}

extension DataKey: Comparable {
    package static func < (left: DataKey, right: DataKey) -> Bool {
        left.bytes.lexicographicallyPrecedes(right.bytes)
    }
}
