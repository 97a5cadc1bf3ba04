internal import ConnectorKit
internal import ObjectStorage

/// A local copy of the committed parts of a stream with `:roll-after`, from which larger files are uploaded.
struct BucketMerge: FileSource {
    private struct Part: RandomAccessFile {
        let file: ScratchFile
        let start: Int
        let byteCount: Int64

        func read(at offset: Int64, into buffer: UnsafeMutableRawBufferPointer) throws(ConnectorError) {
            try unsafe self.file.read(at: self.start + Int(offset), into: buffer)
        }
    }

    /// The hidden folder of the parts, below which each has the path of its partition.
    static let folder = "_weir/pending/"

    /// The size of a downloaded range, and the number of ranges that are requested together.
    private static let (rangeBytes, requestLimit): (Int64, Int) = (1 << 20, 16)

    private let file: ScratchFile
    private let keys: [String]
    private var ranges: [String: [Range<Int>]] = [:]

    static func parts(in output: BucketFolder) throws(ConnectorError) -> [ObjectVersion] {
        try output.store.listAll(prefix: output.prefix + self.folder).objects.filter {
            BucketName.run(of: $0.key) != nil && $0.key.hasSuffix(PendingParts.suffix)
        }
    }

    init(_ parts: [ObjectVersion], in store: any ObjectStore) throws(ConnectorError) {
        self.file = try ScratchFile()
        self.keys = parts.map(\.key)
        var reads: [(key: String, bytes: Pending<ObjectBytes>)] = []
        for part in parts {
            for start in stride(from: 0, to: part.byteCount, by: Int(Self.rangeBytes)) {
                if reads.count == Self.requestLimit { try self.receive(reads.removeFirst()) }
                reads.append((part.key, store.read(part, range: start..<min(start + Self.rangeBytes, part.byteCount))))
            }
        }
        for read in reads { try self.receive(read) }
    }

    private mutating func receive(_ read: (key: String, bytes: Pending<ObjectBytes>)) throws(ConnectorError) {
        let range = try self.file.append(read.bytes.wait().array)
        self.ranges[read.key, default: []].append(range)
    }

    /// Uploads one file for each folder and subtask, without publishing it.
    func upload(for sink: BucketStreamSink) throws(ConnectorError) -> [ObjectUpload] {
        var groups: [(stem: String, suffix: String, keys: [String])] = []
        for key in self.keys {
            let (folder, name) = BucketName.split(BucketName.relative(key, to: sink.folder.prefix + Self.folder))
            let stem = folder + name.split(separator: "-").prefix(2).joined(separator: "-")
            let suffix = PendingParts.format(of: PendingParts.name(of: name[...]))
            // Parts that an earlier run wrote in a different format are published without merging.
            if groups.last?.stem != stem || groups.last?.suffix != suffix || suffix != sink.options.streamSuffix {
                groups.append((stem, suffix, []))
            }
            groups[groups.count - 1].keys.append(key)
        }
        let objects = ObjectWriter(sink.folder.store)
        for (stem, suffix, keys) in groups {
            let key = sink.folder.prefix + sink.newName(stem, suffix: suffix)
            let merged = try ObjectFileWriter(objects, key: key, compresses: false)
            if keys.count > 1, let encoding = sink.options.encoding {
                try encoding.merge(keys, of: self, to: merged)
            } else {
                try self.file.copy(keys.flatMap { self.ranges[$0] ?? [] }, to: merged)
            }
        }
        return try objects.finish().map(\.upload)
    }

    var summary: String { Self.folder }

    func openFile(_ resource: String) -> any RandomAccessFile {
        let ranges = self.ranges[resource] ?? []
        let byteCount = ranges.reduce(0) { $0 + $1.count }
        return Part(file: self.file, start: ranges.first?.lowerBound ?? 0, byteCount: Int64(byteCount))
    }

    func enumerateSplits(framing: Framing, targetBytes: Int64) -> [Split] { [] }

    func makeReader(for split: Split, framing: Framing) throws(ConnectorError) -> any SourceReader {
        throw ConnectorError(.internal, retry: .never, "cannot merge '\(split.resource)': its format is not binary")
    }
}
