internal import ConnectorKit
private import Glibc

/// A reader that converts its input from another encoding to UTF-8.
///
/// Positions refer to the UTF-8 bytes.
@safe
struct ConvertedSupply<Origin: ByteSupply & ~Copyable>: ByteSupply, ~Copyable {
    /// The number of bytes to read at a time.
    private static var inputLimit: Int { 64 * 1_024 }

    private var origin: Origin
    private let converter: TextConverter
    private let input: UnsafeMutableRawBufferPointer

    /// The range of `input` that has not been converted yet.
    private var pending = 0..<0
    private var isAtEnd = false

    /// The converted bytes that did not fit in the caller's buffer.
    ///
    /// Conversion always needs space for a whole character.
    private var rest: [UInt8] = []
    private(set) var position: Int64 = 0

    init(_ origin: consuming Origin, _ converter: TextConverter) {
        self.origin = origin
        self.converter = converter
        unsafe self.input = .allocate(byteCount: Self.inputLimit, alignment: 64)
    }

    deinit {
        unsafe self.input.deallocate()
    }

    mutating func takeConsumed() -> Int64 { self.origin.takeConsumed() }

    func verifyUnchanged() throws(ConnectorError) { try self.origin.verifyUnchanged() }

    /// The size of the scratch buffer for converting a few characters near the end of the caller's buffer.
    private static var stepCount: Int { 64 }

    mutating func read(into buffer: UnsafeMutableRawBufferPointer) throws(ConnectorError) -> Int {
        var produced = unsafe self.takeRest(into: buffer)
        while produced < buffer.count {
            let space = unsafe UnsafeMutableRawBufferPointer(rebasing: buffer[produced...])
            if space.count >= Self.stepCount {
                let count = try unsafe self.convert(into: space)
                guard count > 0 else { break }
                produced += count
                continue
            }
            let step = UnsafeMutableRawBufferPointer.allocate(byteCount: Self.stepCount, alignment: 64)
            defer { unsafe step.deallocate() }
            let count = try unsafe self.convert(into: step)
            guard count > 0 else { break }
            self.rest = unsafe Array(step[0..<count])
            produced += unsafe self.takeRest(into: space)
        }
        self.position += Int64(produced)
        return produced
    }

    private mutating func takeRest(into buffer: UnsafeMutableRawBufferPointer) -> Int {
        let count = min(self.rest.count, buffer.count)
        for index in 0..<count { unsafe buffer[index] = self.rest[index] }
        self.rest.removeFirst(count)
        return count
    }

    /// Converts more input and returns the number of bytes produced, which is 0 at the end of the input.
    private mutating func convert(into space: UnsafeMutableRawBufferPointer) throws(ConnectorError) -> Int {
        while true {
            if !self.pending.isEmpty || self.isAtEnd {
                let bytes = unsafe UnsafeRawBufferPointer(rebasing: self.input[self.pending])
                let (consumed, produced) = try unsafe self.converter.convert(bytes, into: space, isLast: self.isAtEnd)
                self.pending = self.pending.lowerBound + consumed..<self.pending.upperBound
                if produced > 0 { return produced }
                if self.isAtEnd, consumed == 0 { return 0 }
                if consumed > 0 { continue }
            }
            try self.refill()
        }
    }

    /// Moves any incomplete character to the front of the input buffer and reads more bytes after it.
    private mutating func refill() throws(ConnectorError) {
        let kept = self.pending.count
        if kept > 0, let base = unsafe self.input.baseAddress {
            unsafe memmove(base, base + self.pending.lowerBound, kept)
        }
        let space = unsafe UnsafeMutableRawBufferPointer(rebasing: self.input[kept...])
        let count = try unsafe self.origin.read(into: space)
        self.pending = 0..<kept + count
        self.isAtEnd = count < space.count
    }
}
