/// A writer that appends the fields of a message in sequence, with numbers in little-endian order.
package struct MessageWriter: Sendable {
    package private(set) var bytes: [UInt8] = []

    package init() {}

    /// Creates a writer with reserved capacity, which avoids repeated reallocation for messages that are written very
    /// often.
    package init(capacity: Int) { self.bytes.reserveCapacity(capacity) }

    /// Writes an integer.
    ///
    /// The specialisations are for callers in other modules, which would otherwise run the much slower generic code.
    @specialized(where Number == UInt8)
    @specialized(where Number == UInt16)
    @specialized(where Number == UInt32)
    @specialized(where Number == UInt64)
    @specialized(where Number == Int64)
    package mutating func write<Number: FixedWidthInteger>(_ number: Number) {
        unsafe withUnsafeBytes(of: number.littleEndian) { unsafe self.bytes.append(contentsOf: $0) }
    }

    package mutating func write(_ flag: Bool) { self.bytes.append(flag ? 1 : 0) }

    package mutating func write(_ number: Double) { self.write(number.bitPattern) }

    /// Writes bytes with a length prefix.
    package mutating func write(_ bytes: [UInt8]) {
        self.write(UInt32(bytes.count))
        self.bytes += bytes
    }

    package mutating func write(_ text: String) { self.write(Array(text.utf8)) }

    /// Writes the number of elements and then the elements.
    package mutating func write<Element>(_ elements: [Element], _ write: (Element, inout MessageWriter) -> Void) {
        self.write(UInt32(elements.count))
        for element in elements { write(element, &self) }
    }

    package mutating func write<Element>(_ element: Element?, _ write: (Element, inout MessageWriter) -> Void) {
        self.write(element != nil)
        if let element { write(element, &self) }
    }
}

/// A reader for the output of a ``MessageWriter`` that is safe on untrusted input.
///
/// It never allocates memory for a length that exceeds the remaining input. For logs and replicated state, where no
/// error is shown, use ``ByteReader``.
package struct MessageReader: Sendable {
    private let bytes: [UInt8]
    private var offset = 0

    package init(_ bytes: [UInt8]) {
        self.bytes = bytes
    }

    /// The number of bytes read so far.
    package var position: Int { self.offset }

    /// The number of bytes remaining.
    package var count: Int { self.bytes.count - self.offset }

    /// Checks that the whole input has been read.
    package func end() throws(MessageError) {
        guard self.count == 0 else { throw .surplus(byteCount: self.count) }
    }

    @specialized(where Number == UInt8)
    @specialized(where Number == UInt16)
    @specialized(where Number == UInt32)
    @specialized(where Number == UInt64)
    @specialized(where Number == Int64)
    package mutating func read<Number: FixedWidthInteger & BitwiseCopyable>(
        _ type: Number.Type = Number.self
    ) throws(MessageError) -> Number {
        let width = Number.bitWidth / 8
        guard self.count >= width else { throw .truncated(offset: self.offset) }
        let offset = self.offset
        self.offset += width
        let number = unsafe self.bytes.withUnsafeBytes { bytes in
            unsafe bytes.loadUnaligned(fromByteOffset: offset, as: Number.self)
        }
        return Number(littleEndian: number)
    }

    package mutating func readFlag() throws(MessageError) -> Bool {
        let byte = try self.read(UInt8.self)
        guard byte <= 1 else { throw .invalid("a flag", offset: self.offset - 1) }
        return byte == 1
    }

    package mutating func readDouble() throws(MessageError) -> Double {
        Double(bitPattern: try self.read())
    }

    /// Reads a 64-bit number that must be between 0 and `limit`.
    package mutating func readCount(limit: Int = .max) throws(MessageError) -> Int {
        let number = try self.read(Int64.self)
        guard number >= 0, number <= limit else { throw .invalid("a number", offset: self.offset - 8) }
        return Int(number)
    }

    package mutating func readBytes() throws(MessageError) -> [UInt8] {
        let count = Int(try self.read(UInt32.self))
        guard self.count >= count else { throw .truncated(offset: self.offset) }
        defer { self.offset += count }
        return Array(self.bytes[self.offset..<self.offset + count])
    }

    package mutating func readText() throws(MessageError) -> String {
        let offset = self.offset
        guard let text = String(validating: try self.readBytes(), as: UTF8.self) else {
            throw .invalid("a string", offset: offset)
        }
        return text
    }

    /// Reads a count and then that many elements, each of which must take at least one byte.
    package mutating func readArray<Element>(
        _ read: (inout MessageReader) throws(MessageError) -> Element
    ) throws(MessageError) -> [Element] {
        let count = Int(try self.read(UInt32.self))
        guard self.count >= count else { throw .truncated(offset: self.offset) }
        var elements: [Element] = []
        for _ in 0..<count { elements.append(try read(&self)) }
        return elements
    }

    package mutating func readOptional<Element>(
        _ read: (inout MessageReader) throws(MessageError) -> Element
    ) throws(MessageError) -> Element? {
        try self.readFlag() ? try read(&self) : nil
    }
}

/// An error in decoding a message.
package enum MessageError: Error, Hashable, Sendable, CustomStringConvertible {
    case truncated(offset: Int)
    case surplus(byteCount: Int)
    /// A field has an invalid value.
    case invalid(String, offset: Int)
    case nestedTooDeeply
    /// The message is intact, but has a part that only a later release can read.
    case unsupported(String)

    package var description: String {
        switch self {
        case .truncated(let offset): "it is truncated after byte \(offset)"
        case .surplus(let byteCount): "it has \(byteCount) unexpected trailing bytes"
        case .invalid(let what, let offset): "\(what) is invalid at byte \(offset)"
        case .unsupported(let part): "it requires \(part), which this release of Weir cannot read; upgrade this node"
        case .nestedTooDeeply: "its values are nested too deeply"
        }
    }
}
