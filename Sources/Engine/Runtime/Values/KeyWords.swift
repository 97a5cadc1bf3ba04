internal import CKernels

/// A key packed into two 64-bit words.
///
/// Keys of up to 15 bytes are stored inline, and longer keys are hashed.
///
/// | word | bytes | short key                             | long key                               |
/// | ---- | ----: | ------------------------------------- | -------------------------------------- |
/// | `a`  |  0…7  | the first eight bytes, zero-padded    | hash of the encoded key                |
/// | `b`  |  0…6  | the rest, zero-padded                 | bytes 0…3: length, 4…6: more hash bits |
/// | `b`  |     7 | ``KeyKind`` short, plus length        | ``KeyKind`` long                       |
///
/// No key has `b == 0`, so a zeroed table slot is empty. Two short keys are equal if and only if their words are
/// equal. Long keys with equal words must be compared byte by byte.
@frozen
package struct KeyWords: BitwiseCopyable, Sendable {
    package var a: UInt64
    package var b: UInt64

    /// The maximum length in bytes of a key that is stored inline.
    package static let inlineLimit = 15

    @inline(__always)
    package init(a: UInt64, b: UInt64) {
        self.a = a
        self.b = b
    }

    /// The hash of the key.
    ///
    /// The high bits select the key group, so stored state depends on this function.
    @inline(__always)
    package var hash: UInt64 {
        Self.mix(self.a ^ 0x9E37_79B9_7F4A_7C15, self.b ^ 0xD6E8_FEB8_6659_FD93)
    }

    /// The hash whose low bits select the slot in an in-memory table.
    ///
    /// With the constant of ``hash``, consecutive integers would cluster and need about a hundred probes each. This
    /// constant was chosen for few probes on evenly spaced integers and numbered text. A second round of mixing would
    /// suit all keys, but slows down a word count by 4 %.
    @inline(__always)
    package var slotHash: UInt64 {
        Self.mix(self.a ^ 0x9E37_79B9_7F4A_7C15, self.b ^ 0xCEE6_4E97_A552_C32B)
    }

    @inline(__always)
    package static func mix(_ left: UInt64, _ right: UInt64) -> UInt64 {
        let product = left.multipliedFullWidth(by: right)
        return product.low ^ product.high
    }
}

/// The type tags of keys, stored in the top byte of ``KeyWords/b``.
package enum KeyKind {
    /// The base tag for text of 0 to 15 bytes.
    ///
    /// The length is added to it.
    package static let shortText: UInt8 = 0x10
    /// The base tag for any other value whose canonical encoding has at most 15 bytes.
    ///
    /// The length is added to it.
    package static let shortEncoded: UInt8 = 0x20
    package static let longText: UInt8 = 0x80
    package static let longEncoded: UInt8 = 0x90
}

extension KeyWords {
    @inline(__always)
    package var kind: UInt8 { UInt8(truncatingIfNeeded: self.b >> 56) }

    @inline(__always)
    package var isLong: Bool { self.b >> 63 != 0 }

    @inline(__always)
    package var isText: Bool { self.kind & 0xF0 == KeyKind.shortText || self.kind == KeyKind.longText }

    /// The length of the key's text or encoding, in bytes.
    @inline(__always)
    package var count: Int {
        self.isLong
            ? Int(UInt32(truncatingIfNeeded: self.b))
            : Int(self.kind & 0x0F)
    }

    /// Creates a short key from `count` bytes.
    ///
    /// All 16 bytes at `address` must be readable; the excess is masked out.
    @inline(__always)
    package init(short address: UnsafeRawPointer, count: Int, kind: UInt8) {
        let low = unsafe address.loadUnaligned(as: UInt64.self)
        let high = unsafe (address + 8).loadUnaligned(as: UInt64.self)
        let lowMask = weir_length_mask_low(count)
        let highMask = weir_length_mask_high(count)
        self.a = low & lowMask
        self.b = (high & highMask) | UInt64(kind &+ UInt8(truncatingIfNeeded: count)) &<< 56
    }

    /// Creates a long key by hashing its bytes.
    package init(long address: UnsafeRawPointer, count: Int, kind: UInt8) {
        let hash = unsafe Self.hash(address, count: count)
        self.a = hash.first
        let rest = (hash.second & 0xFF_FFFF) << 32
        self.b = UInt64(UInt32(truncatingIfNeeded: count)) | rest | UInt64(kind) << 56
    }

    /// Creates a key from bytes of any length.
    ///
    /// It may read past the end of those bytes, but never into the next memory page.
    @inline(__always)
    package init(_ address: UnsafeRawPointer, count: Int, isText: Bool) {
        if count <= Self.inlineLimit {
            let kind = isText ? KeyKind.shortText : KeyKind.shortEncoded
            if Self.canRead(UInt64(UInt(bitPattern: address))) {
                unsafe self.init(short: address, count: count, kind: kind)
            } else {
                unsafe self.init(copying: address, count: count, kind: kind)
            }
        } else {
            unsafe self.init(long: address, count: count, kind: isText ? KeyKind.longText : KeyKind.longEncoded)
        }
    }

    /// Returns whether the 16 bytes at the given address lie within one memory page, which makes a 16-byte load safe.
    @inline(__always)
    static func canRead(_ address: UInt64) -> Bool { address & 4_095 <= 4_096 - 16 }

    /// Creates a key from an integer, encoded as a tag followed by eight bytes.
    @inline(__always)
    package init(integer: Int64) {
        let bits = UInt64(bitPattern: integer)
        self.a = UInt64(ValueCodec.Mark.integer) | bits &<< 8
        self.b = bits &>> 56 | UInt64(KeyKind.shortEncoded &+ 9) &<< 56
    }

    /// The key as an integer, or nil if it has another type.
    @inline(__always)
    var integer: Int64? {
        let isInteger = self.kind == KeyKind.shortEncoded &+ 9 && self.a & 0xFF == UInt64(ValueCodec.Mark.integer)
        return isInteger ? Int64(bitPattern: self.a &>> 8 | self.b &<< 56) : nil
    }

    @inline(never)
    private init(copying address: UnsafeRawPointer, count: Int, kind: UInt8) {
        var words: (UInt64, UInt64) = (0, 0)
        unsafe withUnsafeMutableBytes(of: &words) { bytes in
            unsafe bytes.copyMemory(from: UnsafeRawBufferPointer(start: address, count: count))
        }
        self.a = words.0
        self.b = words.1 | UInt64(kind &+ UInt8(truncatingIfNeeded: count)) &<< 56
    }

    /// Computes a 128-bit hash, processing 16 bytes at a time.
    ///
    /// Source: adapted from the multiply-and-fold step of wyhash (Wang Yi, 2019).
    private static func hash(_ address: UnsafeRawPointer, count: Int) -> (first: UInt64, second: UInt64) {
        var first = 0x2D35_8DCC_AA6C_78A5 ^ UInt64(truncatingIfNeeded: count)
        var second: UInt64 = 0x8BB8_4B93_962E_ACC9
        var offset = 0
        while offset + 16 <= count {
            let low = unsafe (address + offset).loadUnaligned(as: UInt64.self)
            let high = unsafe (address + offset + 8).loadUnaligned(as: UInt64.self)
            first = Self.mix(first ^ low, high ^ 0x4B33_A62E_D433_D4A3)
            second = Self.mix(second ^ high, low ^ 0x9E37_79B9_7F4A_7C15)
            offset += 16
        }
        if offset < count {
            // Callers hash only keys of at least 16 bytes, so it is safe to load the last 16 bytes, which may overlap
            // the previous block.
            let low = unsafe (address + count - 16).loadUnaligned(as: UInt64.self)
            let high = unsafe (address + count - 8).loadUnaligned(as: UInt64.self)
            first = Self.mix(first ^ low, high ^ 0x4B33_A62E_D433_D4A3)
            second = Self.mix(second ^ high, low ^ 0x9E37_79B9_7F4A_7C15)
        }
        return (first, second)
    }

    /// Writes a short key's bytes to `target`, which must have space for 16 bytes.
    @inline(__always)
    package func store(to target: UnsafeMutableRawPointer) {
        unsafe target.storeBytes(of: self.a, as: UInt64.self)
        unsafe (target + 8).storeBytes(of: self.b & 0x00FF_FFFF_FFFF_FFFF, as: UInt64.self)
    }
}
