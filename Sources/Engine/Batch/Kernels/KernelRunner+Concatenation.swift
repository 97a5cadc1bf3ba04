/// The kernel for `str` with several parts, which builds a string for each row.
extension KernelRunner {
    enum Part {
        case bytes(Bytes)
        case text(TextReference)
        case integer(IntegerReference)
    }

    /// The largest fixed stride.
    ///
    /// Longer strings are packed one after another, so that a few long rows do not inflate all rows.
    private static let strideBytesLimit = 256

    /// The number of rows that are processed together, chosen so that they stay in the L1 cache.
    private static let rowsPerGroup = 256

    /// The number of bytes that one wide copy always transfers, even for shorter data.
    private static let stepBytes = 16

    mutating func concatenate(_ scalars: [KernelScalar], _ selection: Selection) -> TextReference {
        let parts = scalars.map { self.part($0, selection) }
        let longest = parts.reduce(0) { $0 + Self.longest($1, selection) }
        if longest <= KeyWords.inlineLimit { return self.concatenateAsKeys(parts, selection, longest: longest) }
        let strideBytes = (longest + 2 * Self.stepBytes - 1) & ~(Self.stepBytes - 1)
        return strideBytes <= Self.strideBytesLimit
            ? self.concatenateByPart(parts, selection, strideBytes: strideBytes)
            : self.concatenateByRow(parts, selection)
    }

    private mutating func part(_ scalar: KernelScalar, _ selection: Selection) -> Part {
        switch scalar {
        case .text(.constant(let bytes)):
            let memory = unsafe self.buffers.take(bytes.count)
            for (index, byte) in bytes.enumerated() { unsafe memory[index] = byte }
            return .bytes(unsafe Bytes(start: UnsafePointer(memory), count: bytes.count))
        case .text(let text): return .text(self.text(text, selection))
        case .integer(let integer): return .integer(self.integer(integer, selection))
        }
    }

    /// Returns an upper bound on the length of a part in any row, in bytes.
    private static func longest(_ part: Part, _ selection: Selection) -> Int {
        switch part {
        case .bytes(let constant): return constant.count
        case .integer(let integer): return integer.longest(selection)
        case .text(let text):
            if let length = text.commonLength { return length }
            var longest: UInt32 = 0
            selection.forEach { unsafe longest = max(longest, text.lengths[$0]) }
            return Int(longest)
        }
    }

    // MARK: Part by part

    /// Concatenates with a fixed stride per row, so that each part is appended to all rows in one specialised loop.
    private mutating func concatenateByPart(
        _ parts: [Part],
        _ selection: Selection,
        strideBytes: Int
    ) -> TextReference {
        let memory = unsafe self.buffers.take(strideBytes * selection.count)
        let starts = unsafe self.pool.takeOffsets()
        let lengths = unsafe self.pool.takeOffsets()
        for position in 0..<selection.count {
            unsafe starts[selection[position]] = UInt32(truncatingIfNeeded: position &* strideBytes)
            unsafe lengths[selection[position]] = 0
        }
        for first in stride(from: 0, to: selection.count, by: Self.rowsPerGroup) {
            let some = unsafe Selection(
                rows: selection.rows + first,
                count: min(Self.rowsPerGroup, selection.count - first)
            )
            let target = unsafe PartTarget(
                memory: memory + first * strideBytes,
                strideBytes: strideBytes,
                lengths: lengths
            )
            Self.append(parts, some, to: target)
        }
        return unsafe TextReference(base: UnsafePointer(memory), starts: starts, lengths: lengths, isInBlock: false)
    }

    private static func append(_ parts: [Part], _ selection: Selection, to target: PartTarget) {
        var index = 0
        while index < parts.count {
            // Append a short constant in the same loop as the preceding part. This costs nothing, because that loop
            // always writes the words of a constant.
            var constant = ConstantPart()
            if index + 1 < parts.count, case .bytes(let bytes) = parts[index + 1], bytes.count <= Self.stepBytes {
                constant.append(bytes)
            }
            Self.append(parts[index], and: constant, selection, to: target)
            index += constant.count > 0 ? 2 : 1
        }
    }

    private static func append(
        _ part: Part,
        and constant: ConstantPart,
        _ selection: Selection,
        to target: PartTarget
    ) {
        switch part {
        case .bytes(let bytes):
            unsafe target.append(selection, and: constant) { _, end in unsafe Self.copy(bytes, to: end) }
        case .text(let text):
            unsafe target.append(selection, and: constant) { row, end in unsafe Self.copy(text.slice(row), to: end) }
        case .integer(let integer):
            unsafe target.append(selection, and: constant) { row, end in unsafe Self.write(integer.values[row], to: end)
            }
        }
    }

    /// A constant of up to 16 bytes that is appended to every row, stored in two words.
    struct ConstantPart {
        var low: UInt64 = 0
        var high: UInt64 = 0
        var count = 0

        mutating func append(_ bytes: Bytes) {
            for index in 0..<bytes.count {
                let shifted = UInt64(bytes[index]) << UInt64(8 * (self.count & 7))
                if self.count < 8 { self.low |= shifted } else { self.high |= shifted }
                self.count += 1
            }
        }
    }

    /// The output buffer for a group of rows, with `strideBytes` bytes reserved per row.
    @safe
    private struct PartTarget {
        let memory: UnsafeMutablePointer<UInt8>
        let strideBytes: Int
        let lengths: UnsafeMutablePointer<UInt32>

        /// Calls `write` for each row, passing the position at which to append to that row's string.
        ///
        /// `write` returns the number of bytes written.
        @inline(__always)
        func append(
            _ selection: Selection,
            and constant: ConstantPart,
            _ write: (Int, UnsafeMutablePointer<UInt8>) -> Int
        ) {
            var start = unsafe self.memory
            for position in 0..<selection.count {
                let row = selection[position]
                let end = unsafe start + Int(self.lengths[row])
                let written = unsafe write(row, end)
                let tail = unsafe UnsafeMutableRawPointer(end + written)
                unsafe tail.storeBytes(of: constant.low, as: UInt64.self)
                unsafe tail.storeBytes(of: constant.high, toByteOffset: 8, as: UInt64.self)
                unsafe self.lengths[row] &+= UInt32(truncatingIfNeeded: written &+ constant.count)
                unsafe start += self.strideBytes
            }
        }
    }

    // MARK: Row by row

    private mutating func concatenateByRow(_ parts: [Part], _ selection: Selection) -> TextReference {
        let memory = unsafe self.buffers.take(Self.bytesNeeded(parts, selection))
        let starts = unsafe self.pool.takeOffsets()
        let lengths = unsafe self.pool.takeOffsets()
        var end = 0
        for position in 0..<selection.count {
            let row = selection[position]
            let start = end
            for part in parts {
                switch part {
                case .bytes(let bytes): unsafe end += Self.copy(bytes, to: memory + end)
                case .text(let text): unsafe end += Self.copy(text.slice(row), to: memory + end)
                case .integer(let integer): unsafe end += Self.write(integer.values[row], to: memory + end)
                }
            }
            unsafe starts[row] = UInt32(truncatingIfNeeded: start)
            unsafe lengths[row] = UInt32(truncatingIfNeeded: end - start)
        }
        return unsafe TextReference(base: UnsafePointer(memory), starts: starts, lengths: lengths, isInBlock: false)
    }

    private static func bytesNeeded(_ parts: [Part], _ selection: Selection) -> Int {
        var bytes = 0
        for part in parts {
            switch part {
            case .bytes(let constant): bytes += constant.count * selection.count
            case .integer: bytes += IntegerReference.bytesMaximum * selection.count
            case .text(let text):
                for position in 0..<selection.count { bytes += unsafe Int(text.lengths[selection[position]]) }
            }
        }
        return bytes
    }

    // MARK: One part of one row

    /// Copies the given bytes and returns their count.
    ///
    /// Short text is copied with a single wide copy, which is safe because both buffers are padded.
    @inline(__always)
    private static func copy(_ bytes: Bytes, to target: UnsafeMutablePointer<UInt8>) -> Int {
        if bytes.count <= Self.stepBytes {
            let source = unsafe UnsafeRawPointer(bytes.start)
            let low = unsafe source.loadUnaligned(as: UInt64.self)
            let high = unsafe source.loadUnaligned(fromByteOffset: 8, as: UInt64.self)
            let raw = UnsafeMutableRawPointer(target)
            unsafe raw.storeBytes(of: low, as: UInt64.self)
            unsafe raw.storeBytes(of: high, toByteOffset: 8, as: UInt64.self)
        } else {
            unsafe target.update(from: bytes.start, count: bytes.count)
        }
        return bytes.count
    }

    @inline(__always)
    private static func write(_ value: Int64, to target: UnsafeMutablePointer<UInt8>) -> Int {
        let magnitude = UInt64(bitPattern: value)
        guard magnitude < 100 else { return unsafe Self.writeLong(value, to: target) }
        // Write one or two digits without a branch, which would be mispredicted for about one word length in five.
        let tens = (magnitude &* 205) &>> 11
        let hasTwo = (9 &- magnitude) &>> 63
        let digits = 0x3030 &+ tens &+ (magnitude &- tens &* 10) &<< 8
        let shown = UInt16(truncatingIfNeeded: digits &>> (8 &- 8 &* hasTwo))
        unsafe UnsafeMutableRawPointer(target).storeBytes(of: shown.littleEndian, as: UInt16.self)
        return 1 &+ Int(truncatingIfNeeded: hasTwo)
    }

    static func writeLong(_ value: Int64, to target: UnsafeMutablePointer<UInt8>) -> Int {
        var count = 0
        var rest = value.magnitude
        repeat {
            rest /= 10
            count += 1
        } while rest > 0
        if value < 0 {
            unsafe target[0] = UInt8(ascii: "-")
            count += 1
        }
        rest = value.magnitude
        var end = count
        repeat {
            end -= 1
            unsafe target[end] = UInt8(ascii: "0") + UInt8(truncatingIfNeeded: rest % 10)
            rest /= 10
        } while rest > 0
        return count
    }
}

/// A pool of buffers for the strings that a batch builds.
///
/// The buffers are reused from batch to batch.
@safe
struct TextBuffers: ~Copyable {
    @unsafe
    private struct Buffer {
        var start: UnsafeMutablePointer<UInt8>
        var capacity: Int
    }

    private var buffers: [Buffer] = unsafe []
    private var taken = 0

    /// The number of padding bytes after each buffer, which are safe to read and write.
    private static let slackBytes = 64

    deinit {
        for index in 0..<(unsafe self.buffers.count) { unsafe self.buffers[index].start.deallocate() }
    }

    mutating func beginBatch() {
        self.taken = 0
    }

    /// Returns a buffer of at least `bytes` bytes with arbitrary contents, which is valid until the next batch starts.
    mutating func take(_ bytes: Int) -> UnsafeMutablePointer<UInt8> {
        if unsafe self.taken == self.buffers.count {
            unsafe self.buffers.append(Self.makeBuffer(bytes))
        } else if unsafe self.buffers[self.taken].capacity < bytes {
            unsafe self.buffers[self.taken].start.deallocate()
            unsafe self.buffers[self.taken] = Self.makeBuffer(bytes + bytes / 4)
        }
        defer { self.taken += 1 }
        return unsafe self.buffers[self.taken].start
    }

    private static func makeBuffer(_ bytes: Int) -> Buffer {
        let start = UnsafeMutablePointer<UInt8>.allocate(capacity: bytes + Self.slackBytes)
        unsafe start.initialize(repeating: 0, count: bytes + Self.slackBytes)
        return unsafe Buffer(start: start, capacity: bytes)
    }
}
