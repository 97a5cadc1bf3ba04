/// A decoder for raw Snappy blocks that checks every length and offset.
///
/// It replaces the decoder of Debian's libsnappy, which is much slower on the short elements of columnar data.
///
/// Source: `format_description.txt` in the Snappy repository.
@safe
struct SnappyDecoder {
    /// The safety margin at the end of each buffer, in which wide loads and stores are not used.
    private static var marginBytes: Int { 128 }

    private var from: UnsafeRawPointer
    private var to: UnsafeMutableRawPointer
    private let inputEnd: UnsafeRawPointer
    private let outputStart: UnsafeMutableRawPointer
    private let outputEnd: UnsafeMutableRawPointer

    /// Decompresses a block and returns the number of bytes written to `output`.
    static func decompress(
        _ input: UnsafeRawBufferPointer,
        into output: UnsafeMutableRawBufferPointer
    ) throws(CompressionError) -> Int {
        var (length, offset) = (0, 0)
        repeat {
            guard offset < min(input.count, 5) else { throw .corrupt(offset: 0, reason: "invalid Snappy length") }
            unsafe length |= Int(input[offset] & 0x7F) << (7 * offset)
            offset += 1
        } while unsafe input[offset - 1] >= 0x80
        guard length <= output.count else { throw .tooLarge(reason: "the Snappy block has \(length) bytes") }
        guard length > 0, let source = input.baseAddress, let target = output.baseAddress else { return 0 }
        var decoder = unsafe SnappyDecoder(
            from: source + offset,
            to: target,
            inputEnd: source + input.count,
            outputStart: target,
            outputEnd: target + length
        )
        let (tags, masks) = (Self.tags, Self.masks)
        while unsafe decoder.from < decoder.inputEnd {
            decoder.copyPairs(tags.span, masks.span)
            guard decoder.copyElement() else {
                throw unsafe .corrupt(offset: Int64(decoder.from - source), reason: "invalid Snappy element")
            }
        }
        guard unsafe decoder.to == decoder.outputEnd else { throw .truncated(offset: Int64(input.count)) }
        return length
    }

    /// The meaning of a tag byte.
    private struct Tag {
        /// The length of a literal, which is above 60 if further bytes store it, or 0 for a copy.
        var literalLength: UInt16 = 0

        /// The length of a copy with an offset of one or two bytes, or otherwise a value that ends the fast loop.
        var copyLength: UInt16 = 255

        /// The bits of the offset that are in the tag, and the mask for those that follow it.
        var offsetBits: UInt16 = 0
        var offsetMask: UInt16 = 0
    }

    private static let tags: [Tag] = (0..<256).map { (tag: UInt16) -> Tag in
        switch tag & 3 {
        case 0: Tag(literalLength: tag >> 2 + 1)
        case 1: Tag(copyLength: (tag >> 2) & 7 + 4, offsetBits: (tag >> 5) << 8, offsetMask: 0xFF)
        case 2: Tag(copyLength: tag >> 2 + 1, offsetMask: 0xFFFF)
        default: Tag()
        }
    }

    /// The masks that select the first 0 to 16 bytes of a vector.
    private static let masks: [SIMD2<UInt64>] = (0...16).map { (count: Int) -> SIMD2<UInt64> in
        ~SIMD2(UInt64.max << (8 * count), UInt64.max << (8 * max(count - 8, 0)))
    }

    /// Copies elements on the fast path until one requires ``copyElement()``, leaving at least one byte of input.
    ///
    /// Each step handles an optional literal and the copy after it, which in a column of numbers are often one value.
    @inline(__always) private mutating func copyPairs(_ tags: Span<Tag>, _ masks: Span<SIMD2<UInt64>>) {
        guard unsafe self.inputEnd - self.from > Self.marginBytes, unsafe self.outputEnd - self.to > Self.marginBytes
        else { return }
        let (inputLimit, outputLimit) = unsafe (self.inputEnd - Self.marginBytes, self.outputEnd - Self.marginBytes)
        var (from, to) = unsafe (self.from, self.to)
        // Text mixes short and long pairs unpredictably, so a long pair keeps the next 16 on the general path.
        var recentLengths = 0
        while unsafe from < inputLimit, unsafe to < outputLimit {
            let first = unsafe Int(from.load(as: UInt8.self))
            let copy = unsafe from + ((first >> 2 &+ 2) & ((first & 3 &- 1) >> 63))
            let second = unsafe Int(copy.load(as: UInt8.self))
            let (literalLength, tag) = unsafe (Int(tags[unchecked: first].literalLength), tags[unchecked: second])
            let offset = unsafe Int(tag.offsetBits | (copy + 1).loadUnaligned(as: UInt16.self) & tag.offsetMask)
            let length = literalLength &+ Int(tag.copyLength)
            guard unsafe offset <= to - self.outputStart else { break }
            let (literal, source) = unsafe (from + 1, UnsafeRawPointer(to) + (0 &- offset))
            recentLengths = recentLengths &<< 4 | (length &- 1) >> 4
            if recentLengths == 0, offset >= length {
                // A single store lets the processor forward the value to the next pair, which often copies from it.
                let mask = unsafe masks[unchecked: literalLength]
                let head = unsafe literal.loadUnaligned(as: SIMD2<UInt64>.self)
                let tail = unsafe source.loadUnaligned(as: SIMD2<UInt64>.self)
                unsafe to.storeBytes(of: tail ^ ((tail ^ head) & mask), as: SIMD2<UInt64>.self)
            } else {
                guard literalLength <= 60, tag.copyLength <= 64, offset >= Int(tag.copyLength) else { break }
                unsafe Self.copy16(literal, to)
                if literalLength > 16 { unsafe Self.copy64(literal, to) }
                unsafe Self.copy64(source + literalLength, to + literalLength)
            }
            unsafe to += length
            unsafe from = unsafe copy + (1 &+ second & 3)
            guard first | (second ^ 0x0D) | (offset ^ 8) == 0 else { continue }
            // Ascending 64-bit keys repeat this pair: a literal of one byte, and seven bytes of the previous value.
            let high = unsafe (to - 8).loadUnaligned(as: UInt64.self) & ~0xFF
            while unsafe from < inputLimit, unsafe to < outputLimit {
                let pair = unsafe from.loadUnaligned(as: UInt32.self)
                guard pair & 0xFFFF_00FF == 0x080D_0000 else { break }
                unsafe to.storeBytes(of: high | UInt64(pair >> 8 & 0xFF), as: UInt64.self)
                unsafe (from, to) = unsafe (from + 4, to + 8)
            }
        }
        unsafe (self.from, self.to) = unsafe (from, to)
    }

    @inline(__always) private static func copy64(_ from: UnsafeRawPointer, _ to: UnsafeMutableRawPointer) {
        for step in 0..<4 { unsafe self.copy16(from + 16 &* step, to + 16 &* step) }
    }

    @inline(__always) private static func copy16(_ from: UnsafeRawPointer, _ to: UnsafeMutableRawPointer) {
        unsafe to.storeBytes(of: from.loadUnaligned(as: SIMD2<UInt64>.self), as: SIMD2<UInt64>.self)
    }

    /// Copies one element of any kind, and returns false if it is invalid.
    @inline(__always) private mutating func copyElement() -> Bool {
        let tag = unsafe Int(self.from.load(as: UInt8.self))
        let kind = tag & 3
        let trailerBytes = kind == 0 ? max(tag >> 2 &- 59, 0) : 1 &<< (kind &- 1)
        guard unsafe trailerBytes < self.inputEnd - self.from else { return false }
        var trailer = 0
        for index in 0..<trailerBytes {
            unsafe trailer |= Int((self.from + 1 + index).load(as: UInt8.self)) &<< (8 &* index)
        }
        unsafe self.from += 1 &+ trailerBytes
        let space = unsafe self.outputEnd - self.to
        guard kind != 0 else {
            let length = (trailerBytes == 0 ? tag >> 2 : trailer) &+ 1
            guard unsafe length <= self.inputEnd - self.from, length <= space else { return false }
            unsafe self.to.copyMemory(from: self.from, byteCount: length)
            unsafe self.from += length
            unsafe self.to += length
            return true
        }
        let length = kind == 1 ? (tag >> 2) & 7 &+ 4 : tag >> 2 &+ 1
        let offset = kind == 1 ? trailer | (tag >> 5) << 8 : trailer
        guard offset > 0, unsafe offset <= self.to - self.outputStart, length <= space else { return false }
        let (source, to) = unsafe (UnsafeRawPointer(self.to - offset), self.to)
        unsafe self.to += length
        guard space >= Self.marginBytes else {
            for index in 0..<length {
                unsafe (to + index).storeBytes(of: (source + index).load(as: UInt8.self), as: UInt8.self)
            }
            return true
        }
        if offset == 1 {
            unsafe to.initializeMemory(as: UInt8.self, repeating: source.load(as: UInt8.self), count: 64)
            return true
        }
        // The output repeats with the period `offset`, so each step may copy as much as has been written so far.
        var done = 0
        while done < length {
            let distance = offset &+ done
            unsafe Self.copy16(source, to + done)
            guard distance > 16 else {
                done &+= distance
                continue
            }
            for step in stride(from: 16, to: length &- done, by: 16) {
                unsafe Self.copy16(source + step, to + done + step)
            }
            break
        }
        return true
    }
}
