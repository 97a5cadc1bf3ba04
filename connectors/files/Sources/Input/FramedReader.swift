internal import ConnectorKit
private import Glibc

/// A reader that divides the bytes of one split into blocks, according to the source's record framing.
@safe
final class FramedReader<Supply: ByteSupply & ~Copyable>: SourceReader {
    private var supply: Supply
    private let path: String
    private let framing: Framing

    /// The first position after the split, or `Int64.max` if the split extends to the end of the input.
    private let end: Int64

    /// The bytes after the last delivered line, which are carried over to the next block.
    private var carry: [UInt8] = []
    private var isDone = false

    /// Whether the next bytes are the rest of a line that was delivered as oversized.
    private var isInOversizedLine = false

    /// Whether the last block contained a hole (a long run of zero bytes).
    ///
    /// Each hole ends a block, so reading far ahead would only move more bytes into `carry`.
    private var isNearHole = false
    private static var nearHoleBytes: Int { 4 << 10 }

    /// The maximum capacity that `carry` retains between blocks.
    ///
    /// Any extra memory allocated for a long line is released.
    private static var keptCarryBytes: Int { 1 << 20 }

    private var blanker: HoleBlanker

    /// Creates a reader.
    ///
    /// `supply` must be positioned at the first byte to deliver. `precedingZeros` is the number of zero bytes
    /// immediately before that byte.
    init(_ supply: consuming Supply, path: String, framing: Framing, end: Int64, precedingZeros: Int = 0) {
        self.blanker = HoleBlanker(precedingZeros: precedingZeros)
        self.supply = supply
        self.path = path
        self.framing = framing
        self.end = end
    }

    func poll(into block: SourceBlock) throws(ConnectorError) -> SourcePoll {
        block.reset()
        block.consumedBytes = 0
        guard !self.isDone else { return .end }
        switch self.framing {
        case .lines(let limit): try self.readLines(into: block, limit: limit)
        case .stream: try self.readStream(into: block)
        case .whole(let limit): try self.readWhole(into: block, limit: limit)
        }
        block.consumedBytes = self.supply.takeConsumed()
        if self.isDone { try self.supply.verifyUnchanged() }
        return block.count > 0 ? .block : .end
    }

    func close() {
        self.isDone = true
        self.carry = []
    }

    private func readStream(into block: SourceBlock) throws(ConnectorError) {
        block.position = self.supply.position - Int64(self.carry.count)
        let kept = self.restoreCarry(into: block)
        self.carry.removeAll()
        block.count = try kept + self.fill(block, kept..<block.capacity)
        self.isDone = block.count < block.capacity
        guard !block.keepsHoles, block.count > 0 else { return }
        let endsWithZero = unsafe block.base.load(fromByteOffset: block.count - 1, as: UInt8.self) == 0
        if endsWithZero, !self.isDone { self.carry = try self.supply.read(count: ZeroHole.minimum) }
        let following = self.carry.prefix { $0 == 0 }.count
        unsafe self.blanker.blank(block.base, count: block.count, at: block.position, followingZeros: following)
    }

    private func readWhole(into block: SourceBlock, limit: Int) throws(ConnectorError) {
        block.position = 0
        // Read one byte more than the limit to detect an oversized file.
        let most = limit &+ 1 > limit ? limit + 1 : limit
        var filled = 0
        while true {
            let usableBytes = min(block.capacity, most)
            filled += try self.fill(block, filled..<usableBytes)
            if filled < usableBytes { break }
            guard usableBytes < most else {
                throw self.tooLong("the file is", limit: limit, offset: 0, unit: "whole files")
            }
            block.grow(to: min(block.capacity * 2, most), preserving: filled)
        }
        block.count = filled
        self.isDone = true
    }

    /// Delivers one or more complete lines.
    ///
    /// The block never holds more than `limit` bytes plus a newline, which enforces the limit without measuring each
    /// line.
    private func readLines(into block: SourceBlock, limit: Int) throws(ConnectorError) {
        let most = limit &+ 1 > limit ? limit + 1 : limit
        if self.isInOversizedLine { try self.skipRestOfLine(using: block) }
        guard !self.isDone else { return }
        block.position = self.supply.position - Int64(self.carry.count)
        var filled = self.restoreCarry(into: block)
        var searched = 0
        var reach = self.isNearHole ? Self.nearHoleBytes : most
        self.isNearHole = false
        while true {
            let usableBytes = min(block.capacity, most)
            let wanted = self.wanted(max(min(usableBytes, reach) - filled, 0), from: block.position + Int64(filled))
            let count = try self.fill(block, filled..<filled + wanted)
            filled += count
            if block.position == 0, filled >= Self.mark.count, self.removeMark(from: block, &filled) {
                block.position = Int64(Self.mark.count)
                searched = 0
            }
            let hole = self.findHole(in: block, from: max(searched - ZeroHole.minimum, 0), to: filled)
            if hole != nil { self.isNearHole = true }
            if hole == 0 {
                filled = try self.skipHole(in: block, filled: filled)
                searched = 0
                continue
            }
            let isAtEnd = count < wanted && hole == nil
            let end = hole ?? filled
            if let cut = self.cut(block, start: block.position, from: min(searched, end), to: end, isAtEnd: isAtEnd) {
                return self.deliver(cut, of: block, filled: filled)
            }
            if let hole {
                // A hole (a long run of zeros) terminates the current line. The next line is considered to start where
                // the hole starts.
                self.isDone = block.position + Int64(hole) >= self.end
                return self.deliver(hole, of: block, filled: filled)
            }
            (searched, reach) = (filled, most)
            guard filled >= usableBytes else { continue }
            guard usableBytes < most else {
                return try self.deliverOversizedLine(in: block, filled: filled, limit: limit)
            }
            block.grow(to: min(block.capacity * 2, most), preserving: filled)
        }
    }

    private func deliver(_ count: Int, of block: SourceBlock, filled: Int) {
        block.count = count
        self.saveCarry(of: block, count..<filled)
    }

    private func findHole(in block: SourceBlock, from: Int, to: Int) -> Int? {
        let leading = ZeroHole.leadingMinimum
        if block.position == 0, to >= leading, unsafe ZeroHole.end(in: block.base, from: 0, to: leading) == leading {
            return 0
        }
        return unsafe ZeroHole.first(in: block.base, from: from, to: to)
    }

    /// Skips the run of zero bytes at the start of a block, reading more input if necessary.
    ///
    /// Returns the number of bytes that remain in the block.
    private func skipHole(in block: SourceBlock, filled: Int) throws(ConnectorError) -> Int {
        var filled = filled
        var usableBytes = filled
        while filled > 0 {
            let zeros = unsafe ZeroHole.end(in: block.base, from: 0, to: filled)
            block.position += Int64(zeros)
            guard zeros == filled else {
                unsafe memmove(block.base, block.base + zeros, filled - zeros)
                return filled - zeros
            }
            usableBytes = min(2 * usableBytes, block.capacity)
            filled = try self.fill(block, 0..<usableBytes)
        }
        return 0
    }

    private func deliverOversizedLine(in block: SourceBlock, filled: Int, limit: Int) throws(ConnectorError) {
        guard block.acceptsOversizedLines else {
            throw self.tooLong("a line is", limit: limit, offset: block.position, unit: "lines")
        }
        (block.count, block.exceededLimit) = (min(limit, SourceBlock.oversizedExcerptBytes), limit)
        self.isInOversizedLine = true
        self.saveCarry(of: block, max(filled - ZeroHole.minimum, 1)..<filled)
    }

    /// Skips the rest of an oversized line, up to and including its newline, or up to the next run of zero bytes.
    private func skipRestOfLine(using block: SourceBlock) throws(ConnectorError) {
        self.isInOversizedLine = false
        block.grow(to: 2 * ZeroHole.minimum, preserving: 0)
        while !self.isDone {
            let kept = self.restoreCarry(into: block)
            let filled = try kept + self.fill(block, kept..<min(block.capacity, Self.keptCarryBytes))
            let hole = unsafe ZeroHole.first(in: block.base, from: 0, to: filled)
            let newline = unsafe Newline.first(in: block.base, from: 0, to: hole ?? filled)
            guard let next = newline.map({ $0 + 1 }) ?? hole else {
                self.isDone = filled == kept
                self.saveCarry(of: block, max(filled - ZeroHole.minimum, 0)..<filled)
                continue
            }
            self.isDone = self.supply.position - Int64(filled - next) >= self.end
            return self.saveCarry(of: block, next..<filled)
        }
    }

    /// The UTF-8 byte order mark, which is not treated as part of the first line.
    private static var mark: [UInt8] { [0xEF, 0xBB, 0xBF] }

    /// Removes a byte order mark at the start of the input.
    private func removeMark(from block: SourceBlock, _ filled: inout Int) -> Bool {
        let mark = Self.mark
        guard unsafe UnsafeRawBufferPointer(start: block.base, count: mark.count).elementsEqual(mark) else {
            return false
        }
        filled -= mark.count
        unsafe memmove(block.base, block.base + mark.count, filled)
        return true
    }

    /// Returns the maximum number of bytes to read.
    ///
    /// Near the end of the split this is less than a block, because the rest belongs to other splits.
    private func wanted(_ usableBytes: Int, from position: Int64) -> Int {
        guard self.end != Int64.max else { return usableBytes }
        // Most lines that cross the split boundary end shortly after it. Longer lines are read in larger steps.
        let overhang: Int64 = position < self.end ? 4 * 1_024 : 256 * 1_024
        return Int(min(Int64(usableBytes), max(self.end - position, 0) + overhang))
    }

    /// Returns the total length of this split's complete lines within the first `to` bytes, or nil if no line is
    /// complete.
    private func cut(_ block: SourceBlock, start: Int64, from: Int, to: Int, isAtEnd: Bool) -> Int? {
        let memory = unsafe UnsafeRawPointer(block.base)
        if start + Int64(to) >= self.end {
            let last = Int(self.end - 1 - start)
            if let index = unsafe Newline.first(in: memory, from: max(from, last), to: to) {
                self.isDone = true
                return index + 1
            }
        }
        if isAtEnd {
            self.isDone = true
            return to
        }
        return unsafe Newline.last(in: memory, from: from, to: to).map { $0 + 1 }
    }

    private func fill(_ block: SourceBlock, _ range: Range<Int>) throws(ConnectorError) -> Int {
        try unsafe self.supply.read(
            into: UnsafeMutableRawBufferPointer(start: block.base + range.lowerBound, count: range.count)
        )
    }

    private func restoreCarry(into block: SourceBlock) -> Int {
        let count = self.carry.count
        block.grow(to: count, preserving: 0)
        unsafe self.carry.withUnsafeBytes { bytes in
            guard let source = bytes.baseAddress else { return }
            unsafe block.base.copyMemory(from: source, byteCount: bytes.count)
        }
        return count
    }

    private func saveCarry(of block: SourceBlock, _ range: Range<Int>) {
        self.carry.removeAll(keepingCapacity: self.carry.capacity <= Self.keptCarryBytes)
        guard !self.isDone else { return }
        unsafe self.carry.append(
            contentsOf: UnsafeRawBufferPointer(start: block.base + range.lowerBound, count: range.count)
        )
    }

    private func tooLong(_ what: String, limit: Int, offset: Int64, unit: String) -> ConnectorError {
        let message =
            "cannot read '\(self.path)': \(what) longer than \(limit) bytes at byte \(offset); check that the input is "
            + "meant to be read as \(unit)"
        return ConnectorError(.user, retry: .never, message)
    }
}
