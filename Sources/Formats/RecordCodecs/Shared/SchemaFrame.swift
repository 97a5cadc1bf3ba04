package import Columns

/// The reference to a registered schema that precedes a message or is stored in its header.
package struct SchemaFrame: Hashable, Sendable {
    /// The maximum nesting of Protobuf definitions, beyond which a frame is invalid.
    private static var indexLimit: Int { 8 }

    private var id: UInt128 = 0
    private var isGUID = false

    /// The message indexes, each increased by one and stored in 16 bits.
    private var packedIndexes: UInt128 = 0
    package private(set) var byteCount = 0

    /// Creates the frame of a message that has none.
    package init() {}

    /// Reads the frame at the start of some bytes, which need no padding.
    package init?(_ bytes: Bytes, hasIndexes: Bool) {
        guard bytes.count > 0, bytes[0] <= 1 else { return nil }
        self.isGUID = bytes[0] == 1
        self.byteCount = self.isGUID ? 17 : 5
        guard bytes.count >= self.byteCount else { return nil }
        for index in 1..<self.byteCount { self.id = self.id &<< 8 | UInt128(bytes[index]) }
        guard self.isGUID || self.id <= Int32.max else { return nil }
        guard hasIndexes else { return }
        guard let count = self.takeIndex(bytes), count <= Self.indexLimit else { return nil }
        // An empty list stands for the first message.
        if count == 0 { self.packedIndexes = 1 }
        for level in 0..<count {
            guard let index = self.takeIndex(bytes) else { return nil }
            self.packedIndexes |= UInt128(index + 1) << (16 * level)
        }
    }

    private mutating func takeIndex(_ bytes: Bytes) -> Int? {
        var value = 0
        for place in 0..<2 where self.byteCount < bytes.count {
            let byte = Int(bytes[self.byteCount])
            self.byteCount += 1
            value |= (byte & 0x7F) << (7 * place)
            if byte < 0x80 { return value & 1 == 0 ? value >> 1 : nil }
        }
        return nil
    }

    /// The position of the Protobuf message type in its file, and then in each enclosing type.
    package var indexes: [Int] {
        (0..<Self.indexLimit).map { Int((self.packedIndexes >> (16 * $0)) & 0xFFFF) - 1 }.filter { $0 >= 0 }
    }

    /// The ID or the GUID as text.
    package var name: String {
        guard self.isGUID else { return String(self.id) }
        return (0..<32).map { (digit: Int) -> String in
            let value = (self.id >> (124 - 4 * digit)) & 15
            return ([8, 12, 16, 20].contains(digit) ? "-" : "") + String(value, radix: 16)
        }.joined()
    }

    /// The schema's path in the API of a registry.
    package var path: String { "/schemas/\(self.isGUID ? "guids" : "ids")/\(self.name)" }

    package static func bytes(id: Int) -> [UInt8] { [0] + [24, 16, 8, 0].map { UInt8(truncatingIfNeeded: id >> $0) } }
}
