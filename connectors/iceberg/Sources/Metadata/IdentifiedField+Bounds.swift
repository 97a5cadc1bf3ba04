internal import Columns
internal import Parquet

extension Int128 {
    /// The number of bytes that the value needs in two's complement.
    var minimalByteCount: Int { (136 - (self < 0 ? ~self : self).leadingZeroBitCount) / 8 }

    fileprivate func littleEndianBytes(_ count: Int) -> [UInt8] {
        (0..<count).map { UInt8(truncatingIfNeeded: self >> (8 * $0)) }
    }
}

/// The binary form of single values, in which manifests store lower and upper bounds.
extension IdentifiedField {
    /// The number of characters or bytes to which the bounds of a data file's strings are shortened.
    private static let boundLength = 16

    /// Returns the range between two stored bounds, which are ignored unless they are valid and in order.
    func range(lower: [UInt8]?, upper: [UInt8]?, mayHaveNaN: Bool) -> ValueRange {
        var range = ValueRange()
        let (lower, upper) = (lower.flatMap(self.decoded), upper.flatMap(self.decoded))
        guard !Scalar.isLess(upper, lower), lower?.isNaN != true, upper?.isNaN != true else { return range }
        (range.lower, range.upper, range.mayHaveNaN) = (lower, upper, mayHaveNaN && self.type == .double)
        return range
    }

    /// Decodes a bound, which has fewer bytes than its type if the column has been promoted.
    private func decoded(_ bytes: [UInt8]) -> Scalar? {
        // Writers disagree about the order of UUIDs.
        guard self.type.hasScalarOrder, self.narrow != .uuid else { return nil }
        guard self.type.storage != .bytes else { return .bytes(bytes) }
        guard self.type != .boolean else { return bytes.count == 1 ? .boolean(bytes[0] != 0) : nil }
        guard self.type.isDecimal ? (1...16).contains(bytes.count) : bytes.count == 4 || bytes.count == 8 else {
            return nil
        }
        let ordered = self.type.isDecimal ? bytes : bytes.reversed()
        let value = ordered.reduce(Int128(ordered[0] >= 0x80 ? -1 : 0)) { $0 &<< 8 | Int128($1) }
        return switch self.type.storage {
        case .double where bytes.count == 4: .double(Double(Float(bitPattern: UInt32(truncatingIfNeeded: value))))
        case .double: .double(Double(bitPattern: UInt64(truncatingIfNeeded: value)))
        case .int128: .int128(value)
        default: Int64(exactly: value).map(Scalar.int64)
        }
    }

    /// Encodes a bound, or returns NULL if there is none.
    func encoded(_ value: Scalar, isUpper: Bool) -> Scalar {
        switch value {
        case .null, .bytes: return value
        case .boolean(let flag): return .bytes([flag ? 1 : 0])
        case .int64(let number) where self.type.isDecimal:
            return self.encoded(.int128(Int128(number)), isUpper: isUpper)
        case .int64(let number):
            return .bytes(Int128(number).littleEndianBytes(self.type == .integer || self.type == .date ? 4 : 8))
        case .int128(let number): return .bytes(number.littleEndianBytes(number.minimalByteCount).reversed())
        case .double(let number):
            let signed = number != 0 ? number : isUpper ? 0.0 : -0.0
            guard self.narrow == .wide else { return .bytes(Int128(Float(signed).bitPattern).littleEndianBytes(4)) }
            return .bytes(Int128(signed.bitPattern).littleEndianBytes(8))
        }
    }

    /// Returns a short bound for the minimum or the maximum of a data file, or NULL if there is none.
    func shortened(_ value: Scalar, isUpper: Bool) -> Scalar {
        guard self.narrow != .uuid, self.fixedLength <= Self.boundLength else { return .null }
        guard let bytes = value.data, bytes.count > Self.boundLength else { return value }
        guard self.type == .text else {
            let prefix = Array(bytes.prefix(Self.boundLength))
            guard isUpper else { return .bytes(prefix) }
            return prefix.lastIndex { $0 != 0xFF }.map { .bytes(Array(prefix[..<$0]) + [prefix[$0] + 1]) } ?? .null
        }
        var scalars = String.UnicodeScalarView(
            String(decoding: bytes, as: UTF8.self).unicodeScalars.prefix(Self.boundLength)
        )
        guard bytes.starts(with: String(scalars).utf8) else { return .null }
        guard isUpper else { return .text(String(scalars)) }
        while let last = scalars.popLast() {
            if let next = Unicode.Scalar(last.value + 1) { return .text(String(scalars) + String(next)) }
        }
        return .null
    }
}
