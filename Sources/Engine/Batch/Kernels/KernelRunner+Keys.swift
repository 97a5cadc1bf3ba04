internal import CKernels

/// The kernel for `str` with short results, which assembles keys directly in machine words.
///
/// A short key stores its text inline, in its leading bytes, so the keys can also be read as strings.
extension KernelRunner {
    /// Builds strings of at most `longest` bytes, which must not exceed the capacity of a short key.
    mutating func concatenateAsKeys(_ parts: [Part], _ selection: Selection, longest: Int) -> TextReference {
        let memory = unsafe self.buffers.take(Self.batchCount * MemoryLayout<KeyWords>.stride)
        let keys = unsafe UnsafeMutableRawPointer(memory).assumingMemoryBound(to: KeyWords.self)
        let lengths = unsafe self.pool.takeOffsets()
        let target = unsafe KeyTarget(keys: keys, lengths: lengths, decimals: self.decimals.entries)
        if longest <= MemoryLayout<UInt64>.size {
            target.append(parts, selection, as: UInt64.self)
        } else {
            target.append(parts, selection, as: UInt128.self)
        }
        return unsafe TextReference(
            base: UnsafePointer(memory),
            starts: self.keyStarts,
            lengths: lengths,
            isInBlock: false,
            keys: keys
        )
    }
}

/// The keys under construction, and their current lengths.
@safe
private struct KeyTarget {
    let keys: UnsafeMutablePointer<KeyWords>
    let lengths: UnsafeMutablePointer<UInt32>
    let decimals: UnsafeMutablePointer<UInt32>

    /// Appends all parts to each row.
    ///
    /// Each specialised loop appends one part and the constants that follow it.
    func append<Text: KeyText>(_ parts: [KernelRunner.Part], _ selection: Selection, as: Text.Type) {
        var rest = parts[...]
        var isFirst = true
        repeat {
            var part: KernelRunner.Part?
            if let first = rest.first {
                if case .bytes = first { part = nil } else { part = rest.removeFirst() }
            }
            var constant = KernelRunner.ConstantPart()
            while case .bytes(let bytes)? = rest.first {
                constant.append(bytes)
                rest.removeFirst()
            }
            self.append(part, Text(low: constant.low, high: constant.high), constant.count, selection, isFirst: isFirst)
            isFirst = false
        } while !rest.isEmpty
    }

    private func append<Text: KeyText>(
        _ part: KernelRunner.Part?,
        _ constant: Text,
        _ count: Int,
        _ selection: Selection,
        isFirst: Bool
    ) {
        switch part {
        case .text(let text)?:
            self.append(constant, count, selection, isFirst: isFirst) { row in
                let slice = text.slice(row)
                return unsafe (Text(bytes: slice.start, count: slice.count), slice.count)
            }
        case .integer(let integer)?:
            self.append(constant, count, selection, isFirst: isFirst) { row in
                let value = unsafe integer.values[row]
                guard UInt64(bitPattern: value) < UInt64(ShortDecimals.count) else { return Self.decimal(value) }
                let entry = unsafe self.decimals[Int(truncatingIfNeeded: value)]
                return (Text(truncatingIfNeeded: entry & 0xFF_FFFF), Int(entry >> 24))
            }
        case .bytes?, nil:
            self.append(constant, count, selection, isFirst: isFirst) { _ in (0, 0) }
        }
    }

    /// Selects one of four specialised loops, depending on whether the keys are still empty and whether a constant
    /// follows the part.
    @inline(__always)
    private func append<Text: KeyText>(
        _ constant: Text,
        _ count: Int,
        _ selection: Selection,
        isFirst: Bool,
        part: (Int) -> (text: Text, count: Int)
    ) {
        switch (isFirst, count > 0) {
        case (true, true): self.appendRows(constant, count, selection, isFirst: true, part)
        case (true, false): self.appendRows(0, 0, selection, isFirst: true, part)
        case (false, true): self.appendRows(constant, count, selection, isFirst: false, part)
        case (false, false): self.appendRows(0, 0, selection, isFirst: false, part)
        }
    }

    @inline(__always)
    private func appendRows<Text: KeyText>(
        _ constant: Text,
        _ count: Int,
        _ selection: Selection,
        isFirst: Bool,
        _ part: (Int) -> (text: Text, count: Int)
    ) {
        for position in 0..<selection.count {
            let row = selection[position]
            let added = part(row)
            var text = added.text
            var end = added.count
            if !isFirst {
                let before = unsafe Int(self.lengths[row])
                text = unsafe Text(self.keys[row]) | text &<< Text(truncatingIfNeeded: 8 &* before)
                end &+= before
            }
            text |= constant &<< Text(truncatingIfNeeded: 8 &* end)
            end &+= count
            unsafe self.keys[row] = text.key(count: end)
            unsafe self.lengths[row] = UInt32(truncatingIfNeeded: end)
        }
    }

    /// Returns the digits of an integer that is not in the lookup table.
    @inline(never)
    private static func decimal<Text: KeyText>(_ value: Int64) -> (text: Text, count: Int) {
        var bytes: (UInt64, UInt64, UInt64) = (0, 0, 0)
        return unsafe withUnsafeMutableBytes(of: &bytes) { bytes in
            let start = unsafe bytes.baseAddress.unsafelyUnwrapped.assumingMemoryBound(to: UInt8.self)
            let count = unsafe KernelRunner.writeLong(value, to: start)
            return unsafe (Text(bytes: start, count: count), count)
        }
    }
}

/// An 8-byte or 16-byte integer that holds the text of a key.
///
/// The sixteenth byte is never used for text.
private protocol KeyText: FixedWidthInteger, UnsignedInteger {
    init(low: UInt64, high: UInt64)

    /// Loads the first `count` bytes.
    ///
    /// The full width of the integer must be readable at `bytes`.
    init(bytes: UnsafePointer<UInt8>, count: Int)

    init(_ key: KeyWords)

    func key(count: Int) -> KeyWords
}

extension KeyText {
    /// Returns the tag that marks a key as short text of the given length.
    @inline(__always)
    fileprivate static func tag(_ count: Int) -> UInt64 {
        UInt64(truncatingIfNeeded: Int(KeyKind.shortText) &+ count) &<< 56
    }
}

extension UInt64: KeyText {
    @inline(__always)
    fileprivate init(low: UInt64, high: UInt64) { self = low }

    @inline(__always)
    fileprivate init(bytes: UnsafePointer<UInt8>, count: Int) {
        self = unsafe UnsafeRawPointer(bytes).loadUnaligned(as: UInt64.self) & weir_length_mask_low(count)
    }

    @inline(__always)
    fileprivate init(_ key: KeyWords) { self = key.a }

    @inline(__always)
    fileprivate func key(count: Int) -> KeyWords { KeyWords(a: self, b: Self.tag(count)) }
}

extension UInt128: KeyText {
    @inline(__always)
    fileprivate init(low: UInt64, high: UInt64) { self = UInt128(low) | UInt128(high) &<< 64 }

    @inline(__always)
    fileprivate init(bytes: UnsafePointer<UInt8>, count: Int) {
        let low = unsafe UnsafeRawPointer(bytes).loadUnaligned(as: UInt64.self)
        let high = unsafe UnsafeRawPointer(bytes + 8).loadUnaligned(as: UInt64.self)
        self.init(low: low & weir_length_mask_low(count), high: high & weir_length_mask_high(count))
    }

    @inline(__always)
    fileprivate init(_ key: KeyWords) { self.init(low: key.a, high: key.b & 0x00FF_FFFF_FFFF_FFFF) }

    @inline(__always)
    fileprivate func key(count: Int) -> KeyWords {
        KeyWords(
            a: UInt64(truncatingIfNeeded: self),
            b: UInt64(truncatingIfNeeded: self &>> 64) | UInt64.tag(count)
        )
    }
}

/// A lookup table of the decimal digits of small numbers.
///
/// Most counts are small, and a lookup is faster than division.
@safe
struct ShortDecimals: ~Copyable {
    /// One entry for each number below ``count``, with the digits in the low three bytes and their count in the high
    /// byte.
    let entries: UnsafeMutablePointer<UInt32>

    static let count = 1_000

    init() {
        unsafe self.entries = .allocate(capacity: Self.count)
        for number in 0..<Self.count {
            var entry: UInt32 = 0
            var count: UInt32 = 0
            var rest = UInt32(number)
            repeat {
                entry = entry << 8 | UInt32(UInt8(ascii: "0")) + rest % 10
                rest /= 10
                count += 1
            } while rest > 0
            unsafe (self.entries + number).initialize(to: entry | count << 24)
        }
    }

    deinit { unsafe self.entries.deallocate() }
}

extension IntegerReference {
    /// The maximum length of a 64-bit integer in decimal, including the sign.
    static let bytesMaximum = 20

    /// Returns an upper bound on the decimal length of the selected integers.
    func longest(_ selection: Selection) -> Int {
        var bits: UInt64 = 0
        selection.forEach { unsafe bits |= UInt64(bitPattern: self.values[$0]) }
        if bits > UInt64(Int64.max) { return Self.bytesMaximum }
        var count = 1
        while bits >= 10 {
            bits /= 10
            count += 1
        }
        return count
    }
}
