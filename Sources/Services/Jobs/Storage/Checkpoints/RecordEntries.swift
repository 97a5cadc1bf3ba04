package import ConnectorKit

/// The encoding of a sequence of records for a sink.
///
/// | bytes | field of an entry                                                     |
/// | ----: | --------------------------------------------------------------------- |
/// |     4 | length of the key, LE; all ones for none                              |
/// |     4 | length of the value, LE; all ones for a tombstone                     |
/// |     8 | ``OutputBlock/storedTime(_:)``, LE; the minimum value for none        |
/// |     – | the key, then the value                                               |
///
/// An entry with headers is preceded by ``headersMark``, the length of its ``MessageHeaders`` in 4 bytes, and the
/// headers.
package enum RecordEntries {
    /// The marker that precedes an entry with headers.
    ///
    /// It is not a valid key length, so earlier versions report such an entry as truncated.
    private static let headersMark = UInt32.max - 1

    /// An error indicating that the bytes end in the middle of an entry.
    package struct Truncated: Error, Hashable, Sendable {
        package init() {}
    }

    package static func append(_ index: Int, of records: OutputBlock, to bytes: inout [UInt8]) {
        unsafe records.withHeaders(index) { headers in
            guard headers.count > 0 else { return }
            self.append(self.headersMark, to: &bytes)
            self.append(UInt32(headers.count), to: &bytes)
            unsafe bytes.append(contentsOf: headers)
        }
        unsafe records.withRecord(index) { key, value, _ in
            self.append(unsafe key.map { UInt32($0.count) } ?? .max, to: &bytes)
            self.append(unsafe value.map { UInt32($0.count) } ?? .max, to: &bytes)
            self.append(records.storedTime(index), to: &bytes)
            if let key = unsafe key { unsafe bytes.append(contentsOf: key) }
            if let value = unsafe value { unsafe bytes.append(contentsOf: value) }
        }
    }

    private static func append<Number: FixedWidthInteger>(_ number: Number, to bytes: inout [UInt8]) {
        unsafe withUnsafeBytes(of: number.littleEndian) { unsafe bytes.append(contentsOf: $0) }
    }

    /// A reader that decodes entries from untrusted bytes.
    package struct Reader: Sendable {
        private var content: [UInt8]
        private var offset = 0
        private var entryStart = 0

        package init(_ content: [UInt8]) {
            self.content = content
        }

        /// Adds input after the end or after a truncated entry, which is then read again.
        mutating func extend(_ bytes: [UInt8]) {
            self.content.removeFirst(self.entryStart)
            self.content += bytes
            (self.offset, self.entryStart) = (0, 0)
        }

        /// Appends the next record to a block, or returns false at the end.
        package mutating func next(into block: OutputBlock) throws(Truncated) -> Bool {
            self.entryStart = self.offset
            guard self.offset < self.content.count else { return false }
            var keyCount = try self.number(UInt32.self)
            var headers: Range<Int>?
            if keyCount == RecordEntries.headersMark {
                headers = try self.headers()
                keyCount = try self.number(UInt32.self)
            }
            let valueCount = try self.number(UInt32.self)
            let timestamp = try self.number(Int64.self)
            let key = try self.range(keyCount)
            let value = try self.range(valueCount)
            unsafe self.content.withUnsafeBytes { bytes in
                unsafe block.append(
                    key: key.map { unsafe UnsafeRawBufferPointer(rebasing: bytes[$0]) },
                    value: value.map { unsafe UnsafeRawBufferPointer(rebasing: bytes[$0]) },
                    timestamp: timestamp == .min ? nil : timestamp
                )
                if let headers { unsafe block.appendHeaders(UnsafeRawBufferPointer(rebasing: bytes[headers])) }
            }
            return true
        }

        private mutating func headers() throws(Truncated) -> Range<Int> {
            guard let range = try self.range(try self.number(UInt32.self)), !range.isEmpty else { throw Truncated() }
            let isWhole = unsafe self.content.withUnsafeBytes { bytes in
                unsafe MessageHeaders.forEach(in: UnsafeRawBufferPointer(rebasing: bytes[range])) { _, _ in }
            }
            guard isWhole else { throw Truncated() }
            return range
        }

        private mutating func number<Number: FixedWidthInteger & BitwiseCopyable>(
            _ type: Number.Type
        ) throws(Truncated) -> Number {
            let (offset, size) = (self.offset, Number.bitWidth / 8)
            guard self.content.count - offset >= size else { throw Truncated() }
            self.offset += size
            let number = unsafe self.content.withUnsafeBytes { bytes in
                unsafe bytes.loadUnaligned(fromByteOffset: offset, as: Number.self)
            }
            return Number(littleEndian: number)
        }

        private mutating func range(_ count: UInt32) throws(Truncated) -> Range<Int>? {
            guard count != .max else { return nil }
            guard self.content.count - self.offset >= Int(count) else { throw Truncated() }
            defer { self.offset += Int(count) }
            return self.offset..<self.offset + Int(count)
        }
    }
}
