internal import ConnectorKit

/// A converter that replaces classic Mac line endings (lone carriage returns) with newlines.
final class OldLineEnds: TextConverter {
    static var outputBytesNeeded: Int { 1 }

    private static let carriageReturn = UInt8(ascii: "\r")
    private static let newline = UInt8(ascii: "\n")

    /// The number of leading bytes that are searched for a newline when detecting classic Mac line endings.
    private static let sampleBytes = 64 << 10

    func convert(
        _ input: UnsafeRawBufferPointer,
        into output: UnsafeMutableRawBufferPointer,
        isLast: Bool
    ) -> (consumed: Int, produced: Int) {
        let count = min(input.count, output.count)
        for index in 0..<count {
            let byte = unsafe input[index]
            unsafe output[index] = byte == Self.carriageReturn ? Self.newline : byte
        }
        return (count, count)
    }

    /// Returns whether a text file has classic Mac line endings.
    ///
    /// Such a file has a carriage return near its start and no newline in its first `sampleBytes` bytes.
    static func end(linesOf file: borrowing OpenFile) throws(SystemFailure) -> Bool {
        // Most files are ruled out within a few bytes.
        guard try self.seem(toEnd: file, within: FileContent.headLength) else { return false }
        return try self.seem(toEnd: file, within: self.sampleBytes)
    }

    private static func seem(toEnd file: borrowing OpenFile, within limit: Int) throws(SystemFailure) -> Bool {
        let memory = UnsafeMutableRawBufferPointer.allocate(byteCount: limit, alignment: 16)
        defer { unsafe memory.deallocate() }
        let count = try unsafe file.read(at: 0, into: memory)
        let bytes = unsafe UnsafeRawBufferPointer(rebasing: memory[0..<count])
        return unsafe bytes.contains(self.carriageReturn) && !bytes.contains(self.newline)
    }
}
