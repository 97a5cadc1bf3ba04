/// A buffer to which little-endian integers and bytes are appended.
package struct ByteWriter: Sendable {
    package private(set) var bytes: [UInt8] = []

    package init() {}

    package mutating func append<Number: FixedWidthInteger>(_ number: Number) {
        unsafe withUnsafeBytes(of: number.littleEndian) { unsafe self.bytes.append(contentsOf: $0) }
    }

    package mutating func append(_ bytes: some Collection<UInt8>) { self.bytes += bytes }

    /// Appends bytes with a four-byte length prefix.
    package mutating func append(counted bytes: some Collection<UInt8>) {
        self.append(UInt32(bytes.count))
        self.bytes += bytes
    }

    /// Appends zeros up to a multiple of `unit` bytes.
    package mutating func pad(to unit: Int) {
        let surplus = self.bytes.count % unit
        if surplus > 0 { self.appendZeros(unit - surplus) }
    }

    package mutating func appendZeros(_ count: Int) { self.bytes += [UInt8](repeating: 0, count: count) }

    package mutating func replace(_ number: UInt32, at offset: Int) {
        for place in 0..<4 { self.bytes[offset + place] = UInt8(truncatingIfNeeded: number >> UInt32(8 * place)) }
    }
}

/// A reader for the output of a ``ByteWriter``, whose methods return nil if the input is too short.
///
/// It reads logs and replicated state in place, where unreadable data either marks the end of a log or is rejected as a
/// whole. For messages, use ``MessageReader``, which throws a human-readable error.
package struct ByteReader: Sendable {
    private let bytes: ArraySlice<UInt8>
    private var offset: Int

    package init(_ bytes: ArraySlice<UInt8>) {
        self.bytes = bytes
        self.offset = bytes.startIndex
    }

    package var count: Int { self.bytes.endIndex - self.offset }

    package mutating func read<Number: FixedWidthInteger & BitwiseCopyable>(
        _ type: Number.Type = Number.self
    ) -> Number? {
        let width = Number.bitWidth / 8
        guard self.count >= width else { return nil }
        let place = self.offset - self.bytes.startIndex
        self.offset += width
        let number = unsafe self.bytes.withUnsafeBytes { bytes in
            unsafe bytes.loadUnaligned(fromByteOffset: place, as: Number.self)
        }
        return Number(littleEndian: number)
    }

    package mutating func read(count: Int) -> ArraySlice<UInt8>? {
        guard count >= 0, self.count >= count else { return nil }
        defer { self.offset += count }
        return self.bytes[self.offset..<(self.offset + count)]
    }

    /// Reads length-prefixed bytes.
    ///
    /// Returns nil if the input is too short or the length exceeds `limit`.
    package mutating func readCounted(limit: Int) -> ArraySlice<UInt8>? {
        guard let count = self.read(UInt32.self), count <= limit else { return nil }
        return self.read(count: Int(count))
    }

    /// Reads a length-prefixed string.
    ///
    /// Returns nil if it is truncated, is not UTF-8 or is longer than `limit` bytes.
    package mutating func readText(limit: Int) -> String? {
        self.readCounted(limit: limit).flatMap { String(validating: $0, as: UTF8.self) }
    }
}
