internal import ConnectorKit
internal import WireFormat

/// A request to a node's ``FileService``, which releases before 0.6.0 reject.
enum FileRequest: Hashable, Sendable, MessageField {
    case probe([String], isDetailed: Bool)
    case read(String, offset: Int64, count: Int)
    case follow([UInt8])
    /// The warnings of the listing with the given number, which the ``FileViewer`` keeps.
    case remarks(UInt64)

    private enum Tag: UInt8 {
        case probe, read, follow, remarks
    }

    func write(to writer: inout MessageWriter) {
        switch self {
        case .probe(let patterns, let isDetailed):
            writer.write(tag: Tag.probe)
            writer.write(patterns) { pattern, writer in writer.write(pattern) }
            writer.write(isDetailed)
        case .read(let path, let offset, let count): writer.write(tag: Tag.read, path, offset, Int64(count))
        case .follow(let request):
            writer.write(tag: Tag.follow)
            writer.write(request)
        case .remarks(let number): writer.write(tag: Tag.remarks, number)
        }
    }

    init(from reader: inout MessageReader) throws(MessageError) {
        switch Tag(rawValue: try reader.read()) {
        case .probe:
            let patterns = try reader.readArray { reader throws(MessageError) in try reader.readText() }
            self = .probe(patterns, isDetailed: try reader.readFlag())
        case .read:
            let (path, offset) = (try reader.readText(), try reader.readCount(limit: .max - NodeRequest.bytesLimit))
            self = .read(path, offset: Int64(offset), count: try reader.readCount(limit: NodeRequest.bytesLimit))
        case .follow: self = .follow(try reader.readBytes())
        case .remarks: self = .remarks(try reader.read())
        case nil: throw .invalid("the kind of request", offset: reader.position - 1)
        }
    }

    func reply(from service: any FileService, remarks: (UInt64) -> [String]) -> NodeReply {
        switch self {
        case .remarks(let number): return .bytes(remarks(number).flatMap { Array($0.utf8) + [0] })
        case .probe(let patterns, let isDetailed): return .bytes(service.probe(patterns, isDetailed: isDetailed).bytes)
        case .follow(let request): return service.follow(request).map { .bytes($0) } ?? .working
        case .read(let path, let offset, let count):
            do { return try service.read(path, at: offset, count: count).map { .bytes($0.encoded) } ?? .missing } catch
            {
                return .unseen(error.message)
            }
        }
    }
}

extension DirectoryProbe {
    fileprivate var bytes: [UInt8] {
        var writer = MessageWriter()
        for text in [self.disk, self.mounts, self.workingDirectory] { writer.write(text) }
        for texts in [self.missing, self.stages] { writer.write(texts) { text, writer in writer.write(text) } }
        writer.write(self.storage.rawValue)
        writer.write(self.hasFiles)
        return writer.bytes
    }

    /// Decodes a reply, or returns nil if the node does not support probes.
    init?(_ reply: NodeReply) {
        guard case .bytes(let bytes) = reply else { return nil }
        var reader = MessageReader(bytes)
        self.init()
        do {
            self.disk = try reader.readText()
            self.mounts = try reader.readText()
            self.workingDirectory = try reader.readText()
            self.missing = try reader.readArray { reader throws(MessageError) in try reader.readText() }
            self.stages = try reader.readArray { reader throws(MessageError) in try reader.readText() }
            self.storage = Storage(rawValue: try reader.read()) ?? .unknown
            self.hasFiles = try reader.readFlag()
        } catch {
            return nil
        }
    }
}

extension FileChunk {
    fileprivate var encoded: [UInt8] {
        var writer = MessageWriter(capacity: self.bytes.count + 32)
        writer.write(self.inode)
        writer.write(self.size)
        writer.write(self.modifiedNanoseconds)
        writer.write(self.bytes)
        return writer.bytes
    }

    init(encoded: [UInt8]) throws(MessageError) {
        var reader = MessageReader(encoded)
        self.init()
        self.inode = try reader.read()
        self.size = Int64(try reader.readCount())
        self.modifiedNanoseconds = try reader.read()
        self.bytes = try reader.readBytes()
    }
}
