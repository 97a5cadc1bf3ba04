/// A 64-bit hash of the key columns of each row.
///
/// The hash is the same in every process. Equal keys have equal hashes: 0.0 equals -0.0, and all NaNs are equal.
@usableFromInline
package struct RowHashes {
    @usableFromInline package let buffer: Buffer

    @inlinable package var values: Cells<UInt64> { self.buffer.cells() }

    /// Hashes `count` rows.
    ///
    /// Different seeds give independent hashes, so that partitions can be split recursively and the hash table for a
    /// partition fills evenly. A hash that is not stable is faster for long text, but may change between versions.
    package init(of keys: [Column], count: Int, seed: UInt64 = 0, isStable: Bool = true) {
        self.buffer = Buffer(byteCount: count * 8)
        let hashes = self.values
        let start = Self.mix(seed, 0x243F_6A88_85A3_08D3)
        for row in 0..<count { hashes[row] = start }
        for key in keys {
            if isStable || key.storage != .bytes { Self.add(key, to: hashes) } else { Self.add(key.texts, to: hashes) }
        }
    }

    @inlinable @inline(__always) package static func mix(_ hash: UInt64, _ word: UInt64) -> UInt64 {
        let product = (hash ^ word).multipliedFullWidth(by: 0x9E37_79B9_7F4A_7C15)
        // The second multiplication mixes evenly spaced keys into the high bits as well.
        return (product.high ^ product.low) &* 0xD6E8_FEB8_6659_FD93
    }

    /// Returns the bit pattern of a double, after normalising negative zero and all NaNs.
    @inlinable @inline(__always) package static func canonicalBits(_ value: Double) -> UInt64 {
        value.isNaN ? Double.nan.bitPattern : (value + 0.0).bitPattern
    }

    private static func add(_ key: Column, to hashes: Cells<UInt64>) {
        switch key.storage {
        case .byte:
            let flags = key.flags
            for row in 0..<hashes.count { hashes[row] = self.mix(hashes[row], UInt64(flags[row])) }
        case .int64:
            let words = key.values.cells(UInt64.self)
            for row in 0..<hashes.count { hashes[row] = self.mix(hashes[row], words[row]) }
        case .double:
            let doubles = key.doubles
            for row in 0..<hashes.count { hashes[row] = self.mix(hashes[row], self.canonicalBits(doubles[row])) }
        case .int128:
            let words = key.values.cells(TextView.self)
            for row in 0..<hashes.count {
                hashes[row] = self.mix(self.mix(hashes[row], words[row].head), words[row].tail)
            }
        case .bytes:
            let texts = key.texts
            for row in 0..<hashes.count {
                let view = texts[row]
                if !view.isInline { texts.prefetchText(after: row, below: hashes.count) }
                let hash = self.mix(hashes[row], view.head)
                hashes[row] = view.isInline ? self.mix(hash, view.tail) : self.mix(hash, view.outOfLine)
            }
        }
    }

    private static func add(_ texts: Cells<TextView>, to hashes: Cells<UInt64>) {
        func fold(_ hash: UInt64, _ first: UInt64, _ second: UInt64) -> UInt64 {
            let product = (first ^ hash).multipliedFullWidth(by: second ^ 0x9E37_79B9_7F4A_7C15)
            return (product.high ^ product.low) &+ hash &+ first
        }
        for row in 0..<hashes.count {
            let view = texts[row]
            var (hash, last) = (hashes[row], view.tail)
            if !view.isInline {
                texts.prefetchText(after: row, below: hashes.count)
                let bytes = view.outOfLine
                var offset = 4
                while offset &+ 8 < bytes.count {
                    hash = fold(hash, bytes.word(at: offset), bytes.word(at: min(offset &+ 8, bytes.count &- 8)))
                    offset &+= 16
                }
                last = bytes.word(at: bytes.count &- 8)
            }
            hashes[row] = fold(hash, view.head, last) &* 0xD6E8_FEB8_6659_FD93
        }
    }

    private static func mix(_ hash: UInt64, _ bytes: Bytes) -> UInt64 {
        var hash = hash
        var offset = 4
        while offset &+ 8 < bytes.count {
            hash = self.mix(hash, bytes.word(at: offset))
            offset &+= 8
        }
        return self.mix(hash, bytes.word(at: bytes.count &- 8))
    }
}
