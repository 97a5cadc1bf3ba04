internal import ConnectorKit

/// The detection of classic Mac line endings, which are lone carriage returns.
enum OldLineEnds {
    static let carriageReturn = UInt8(ascii: "\r")
    static let newline = UInt8(ascii: "\n")

    /// The number of leading bytes that decide.
    static let sampleBytes = 64 << 10

    /// Returns whether the text that starts with these bytes has such line endings.
    static func end(linesOf head: [UInt8]) -> Bool {
        !head.contains(self.newline) && head.contains(self.carriageReturn)
    }

    static func end(linesOf file: borrowing OpenFile) throws(SystemFailure) -> Bool {
        // Most files are ruled out within a few bytes.
        let head = try file.head(count: FileContent.headLength)
        guard head.count == FileContent.headLength, !head.contains(self.newline) else { return self.end(linesOf: head) }
        return self.end(linesOf: try file.head(count: self.sampleBytes))
    }
}

/// A reader that replaces carriage returns with newlines if its input has classic Mac line endings.
struct LineEndSupply<Origin: ByteSupply & ~Copyable>: ByteSupply, ~Copyable {
    private var origin: Origin

    /// The bytes that were examined and have not been delivered.
    private var head: ArraySlice<UInt8>
    private let replaces: Bool

    /// Reads the first bytes of an input that is at its start.
    init(_ origin: consuming Origin) throws(ConnectorError) {
        var origin = origin
        var head = try origin.read(count: FileContent.headLength)
        if head.count == FileContent.headLength, !head.contains(OldLineEnds.newline) {
            head += try origin.read(count: OldLineEnds.sampleBytes - head.count)
        }
        self.replaces = OldLineEnds.end(linesOf: head)
        self.head = head[...]
        self.origin = origin
    }

    var position: Int64 { self.origin.position - Int64(self.head.count) }

    mutating func takeConsumed() -> Int64 { self.origin.takeConsumed() }

    func verifyUnchanged() throws(ConnectorError) { try self.origin.verifyUnchanged() }

    mutating func read(into buffer: UnsafeMutableRawBufferPointer) throws(ConnectorError) -> Int {
        var count = min(self.head.count, buffer.count)
        unsafe buffer.copyBytes(from: self.head.prefix(count))
        self.head = self.head.dropFirst(count)
        if count < buffer.count {
            count += try unsafe self.origin.read(into: UnsafeMutableRawBufferPointer(rebasing: buffer[count...]))
        }
        guard self.replaces else { return count }
        for index in 0..<count where unsafe buffer[index] == OldLineEnds.carriageReturn {
            unsafe buffer[index] = OldLineEnds.newline
        }
        return count
    }
}

extension OpenFile {
    /// Returns at most `count` bytes from the start of the file.
    func head(count: Int) throws(SystemFailure) -> [UInt8] {
        let memory = UnsafeMutableRawBufferPointer.allocate(byteCount: count, alignment: 16)
        defer { unsafe memory.deallocate() }
        let filled = try unsafe self.read(at: 0, into: memory)
        return unsafe Array(memory[0..<filled])
    }
}
