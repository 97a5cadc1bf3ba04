/// A decoder for raw Snappy blocks that checks every length and offset.
///
/// It replaces the decoder of Debian's libsnappy, which is much slower on the short elements of columnar data.
///
/// Source: `format_description.txt` in the Snappy repository.
@safe
struct SnappyDecoder {
    /// The safety margin at the end of each buffer, in which wide loads and stores are not used.
    private static var marginBytes: Int { 80 }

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
        while unsafe decoder.from < decoder.inputEnd {
            decoder.copyShortElements()
            guard decoder.copyElement() else {
                throw unsafe .corrupt(offset: Int64(decoder.from - source), reason: "invalid Snappy element")
            }
        }
        guard unsafe decoder.to == decoder.outputEnd else { throw .truncated(offset: Int64(input.count)) }
        return length
    }

    /// A lookup table that maps each tag to the element's length (in the low byte) and the high bits of its offset (in
    /// the high byte).
    ///
    /// Long literals and copies with 4-byte offsets have a length of 255, which ends the fast loop.
    private static let tags: [UInt16] = (0..<256).map { (tag: UInt16) -> UInt16 in
        switch tag & 3 {
        case 0: tag >> 2 < 60 ? tag >> 2 + 1 : 255
        case 1: ((tag >> 2) & 7 + 4) | (tag >> 5) << 8
        case 2: tag >> 2 + 1
        default: 255
        }
    }

    /// Copies elements on the fast path until one requires ``copyElement()``, leaving at least one byte of input.
    ///
    /// Literals and copies alternate unpredictably, so the loop selects between them without a branch.
    @inline(__always) private mutating func copyShortElements() {
        guard unsafe self.inputEnd - self.from > Self.marginBytes, unsafe self.outputEnd - self.to > Self.marginBytes
        else { return }
        let (inputLimit, outputLimit) = unsafe (self.inputEnd - Self.marginBytes, self.outputEnd - Self.marginBytes)
        var (from, to) = unsafe (self.from, self.to)
        let start = unsafe self.outputStart
        unsafe Self.tags.withUnsafeBufferPointer { tags in
            var tag = unsafe Int(from.load(as: UInt8.self))
            while unsafe from < inputLimit, unsafe to < outputLimit {
                let (entry, kind) = unsafe (Int(tags[tag]), tag & 3)
                let length = entry & 0xFF
                let literalMask = (kind &- 1) >> 63
                let trailer = unsafe Int((from + 1).loadUnaligned(as: UInt16.self))
                let offset = (entry & 0x700) &+ (trailer & (0xFFFF_00FF_0000 &>> (kind &* 16)) & 0xFFFF)
                // The result is negative if a copy starts before the output or overlaps its destination.
                let slack = unsafe ((to - start &- offset) | (offset &- length)) & ~literalMask
                guard (slack | (64 &- length)) >= 0 else { break }
                let (literal, copy) = (Int(bitPattern: from) &+ 1, Int(bitPattern: to) &- offset)
                let address = copy ^ ((copy ^ literal) & literalMask)
                let source = unsafe UnsafeRawPointer(bitPattern: address).unsafelyUnwrapped
                unsafe Self.copy16(source, to)
                if length > 16 {
                    unsafe Self.copy16(source + 16, to + 16)
                    unsafe Self.copy16(source + 32, to + 32)
                    unsafe Self.copy16(source + 48, to + 48)
                }
                unsafe to += length
                unsafe from += 1 &+ (kind == 0 ? tag >> 2 &+ 1 : kind)
                tag = unsafe Int(from.load(as: UInt8.self))
            }
        }
        unsafe (self.from, self.to) = unsafe (from, to)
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
