public import ConnectorKit
internal import CoreTypes

/// Files of a local or mounted file system: `distributed-files`.
public struct FilesSource: Source {
    let patterns: [String]

    /// Whether directories stand for all that lies below them; nil where the program says nothing.
    let isRecursive: Bool?

    /// How characters are written; nil where the program doesn't say.
    var encoding: TextEncoding?

    /// Whether records have the fields that folders are called after: `day=2024-03-05/`.
    var readsFolders = false

    /// Whether paths may name pipes, and how a stream finds the ends of records in one.
    var readsPipes = false
    var ends = RecordEnds.lines

    public var summary: String {
        self.patterns.joined(separator: ", ")
    }

    public func enumerateSplits(framing: Framing, targetBytes: Int64) throws(ConnectorError) -> [Split] {
        try self.enumerateSplits(framing: framing, targetBytes: targetBytes) { _ in }
    }

    public func enumerateSplits(
        framing: Framing,
        targetBytes: Int64,
        noting note: (String) -> Void
    ) throws(ConnectorError) -> [Split] {
        precondition(targetBytes > 0, "a split needs at least a byte")
        let found = try FileFinder.find(self.patterns, isRecursive: self.isRecursive, readsPipes: self.readsPipes)
        for remark in found.remarks { note(remark) }
        if let remark = self.encodingRemark(on: found.files, framing: framing) { note(remark) }
        var splits: [Split] = []
        for file in found.files {
            try self.append(file, framing: framing, targetBytes: targetBytes, to: &splits)
        }
        return splits
    }

    public func missingInput() throws(ConnectorError) -> String? {
        try FileFinder.missing(self.patterns, isRecursive: self.isRecursive)
    }

    public func sampleSplits() -> [Split] {
        let files = FileFinder.samples(of: self.patterns, isRecursive: self.isRecursive)
        return files.map { file in
            Split(id: SplitID(rawValue: 0), resource: file.path, start: 0, end: nil, weightBytes: file.size)
        }
    }

    public func place(of split: Split) -> SplitPlace? {
        var place = self.readsFolders ? FolderFields.place(of: split.resource) : SplitPlace(file: split.resource)
        place.isRepeatable = !self.isPipe(split)
        return place
    }

    public func makeReader(for split: Split, framing: Framing) throws(ConnectorError) -> any SourceReader {
        // What was listed by a node that didn't know of the encoding may be cut, which conversion doesn't bear.
        let isCut = split.end != nil && split.start > 0
        if isCut, let encoding = self.encoding, !encoding.isPlain {
            return EmptyReader(bytes: split.weightBytes)
        }
        let opening = SplitOpening(split: split, framing: framing, encoding: self.encoding)
        return try self.isPipe(split) ? NamedPipe.makeReader(opening) : opening.makeReader()
    }

    private func append(
        _ file: FileFinder.File,
        framing: Framing,
        targetBytes: Int64,
        to splits: inout [Split]
    ) throws(ConnectorError) {
        var count: Int64 = 1
        var isWhole = self.encoding?.isPlain == false
        if case .lines = framing, file.size > targetBytes, !isWhole {
            // Small files are one split anyway: only for large ones it matters now what is in them.
            isWhole = try !SplitOpening.isPlain(file.path)
            if !isWhole { count = (file.size - 1) / targetBytes + 1 }
        }
        for index in 0..<count {
            let start = Self.edge(index, of: count, size: file.size)
            let end = Self.edge(index + 1, of: count, size: file.size)
            splits.append(
                Split(
                    id: SplitID(rawValue: splits.count),
                    resource: file.path,
                    start: start,
                    // One without a size may have content nevertheless, and can't be cut.
                    end: isWhole || file.size == 0 ? nil : end,
                    weightBytes: end - start
                )
            )
        }
    }

    /// Where the split `index` of `count` about equal ones begins.
    private static func edge(_ index: Int64, of count: Int64, size: Int64) -> Int64 {
        let (quotient, remainder) = size.quotientAndRemainder(dividingBy: count)
        return quotient * index + min(index, remainder)
    }
}

/// Reads a split in which no line begins.
final class EmptyReader: SourceReader {
    private var uncounted: Int64

    /// `bytes`: Of the split.
    init(bytes: Int64) {
        self.uncounted = bytes
    }

    func poll(into block: SourceBlock) throws(ConnectorError) -> SourcePoll {
        block.count = 0
        block.consumedBytes = self.uncounted
        self.uncounted = 0
        return .end
    }

    func close() {}
}
