/// Fast operations on the short names and keys in messages, which use two overlapping word loads instead of a function
/// call or a loop.
extension Bytes {
    @inline(__always)
    func copy(to target: UnsafeMutablePointer<UInt8>) {
        if self.count > 16 {
            unsafe UnsafeMutableRawPointer(target).copyMemory(from: self.start, byteCount: self.count)
        } else if self.count >= 8 {
            unsafe self.copyEnds(UInt64.self, to: target)
        } else if self.count >= 4 {
            unsafe self.copyEnds(UInt32.self, to: target)
        } else if self.count > 0 {
            unsafe target[0] = self[0]
            unsafe target[self.count >> 1] = self[self.count >> 1]
            unsafe target[self.count &- 1] = self[self.count &- 1]
        }
    }

    @inline(__always)
    private func copyEnds<Word: BitwiseCopyable>(_ type: Word.Type, to target: UnsafeMutableRawPointer) {
        let (source, last) = unsafe (UnsafeRawPointer(self.start), self.count &- MemoryLayout<Word>.size)
        unsafe target.storeBytes(of: source.loadUnaligned(as: Word.self), as: Word.self)
        unsafe (target + last).storeBytes(of: (source + last).loadUnaligned(as: Word.self), as: Word.self)
    }

    /// Returns whether the bytes are equal.
    @inline(__always)
    func matches(_ other: Bytes) -> Bool {
        let count = other.count
        guard self.count == count else { return false }
        if count >= 8 {
            var position = 0
            while position &+ 8 < count {
                guard self.hasSame(UInt64.self, at: position, as: other) else { return false }
                position &+= 8
            }
            return self.hasSame(UInt64.self, at: count &- 8, as: other)
        }
        if count >= 4 {
            return self.hasSame(UInt32.self, at: 0, as: other) && self.hasSame(UInt32.self, at: count &- 4, as: other)
        }
        return count == 0
            || self[0] == other[0] && self[count >> 1] == other[count >> 1] && self[count &- 1] == other[count &- 1]
    }

    @inline(__always)
    private func hasSame<Word: FixedWidthInteger & BitwiseCopyable>(_ type: Word.Type, at: Int, as other: Bytes) -> Bool
    {
        self.littleEndian(Word.self, at: at) == other.littleEndian(Word.self, at: at)
    }
}
