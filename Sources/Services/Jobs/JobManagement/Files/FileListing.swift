internal import ConnectorKit
internal import JobExecution
internal import WireFormat

/// The parameters for dividing the files of an input into splits.
struct FileListing: Hashable, Sendable, MessageField {
    let input: FilePatterns
    let framing: Framing
    let targetBytes: Int64
}

extension FileListing {
    /// Returns a copy of these parameters for a different input.
    func of(_ input: FilePatterns) -> FileListing {
        FileListing(input: input, framing: self.framing, targetBytes: self.targetBytes)
    }
}

/// A request for a node to list files.
struct ListCommand: Hashable, Sendable {
    let listing: FileListing

    /// A random ID for the listing, so that a retried request refers to the same listing and not to a newer one.
    let number: UInt64
}

extension FileListing {
    private enum FramingTag: UInt8 { case lines, stream, whole }

    func write(to writer: inout MessageWriter) {
        self.input.write(to: &writer)
        switch self.framing {
        case .lines(let limit): writer.write(tag: FramingTag.lines, Int64(limit))
        case .stream: writer.write(tag: FramingTag.stream)
        case .whole(let limit): writer.write(tag: FramingTag.whole, Int64(limit))
        }
        writer.write(self.targetBytes)
    }

    init(from reader: inout MessageReader) throws(MessageError) {
        self.input = try FilePatterns(from: &reader)
        switch FramingTag(rawValue: try reader.read()) {
        case .lines: self.framing = .lines(lengthLimit: try reader.readCount())
        case .stream: self.framing = .stream
        case .whole: self.framing = .whole(lengthLimit: try reader.readCount())
        case nil: throw .invalid("the file framing", offset: reader.position - 1)
        }
        self.targetBytes = Int64(try reader.readCount())
        guard self.targetBytes > 0 else { throw .invalid("the split size", offset: reader.position - 8) }
    }
}

extension FilePatterns {
    func write(to writer: inout MessageWriter) {
        writer.write(self.patterns) { pattern, writer in writer.write(pattern) }
        writer.write(self.isRecursive) { isRecursive, writer in writer.write(isRecursive) }
    }

    init(from reader: inout MessageReader) throws(MessageError) {
        let patterns = try reader.readArray { reader throws(MessageError) in try reader.readText() }
        self.init(
            patterns: patterns,
            isRecursive: try reader.readOptional { reader throws(MessageError) in try reader.readFlag() }
        )
    }
}
