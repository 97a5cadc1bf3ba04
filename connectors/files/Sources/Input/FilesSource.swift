public import ConnectorKit
internal import CoreTypes
internal import ObjectStorage

/// The `distributed-files` source, which reads files from a file system, a bucket or a web server.
public struct FilesSource: Source {
    /// The local patterns.
    var patterns: [String]

    /// Whether directories are read recursively, or nil if the program does not specify it.
    let isRecursive: Bool?

    /// The character encoding, or nil if the program does not specify it.
    var encoding: TextEncoding?

    /// Whether Hive-style partition directories, such as `day=2024-03-05/`, are added to records as fields.
    var readsFolders = false

    /// Whether paths may refer to pipes.
    ///
    /// `ends` determines how a stream finds record boundaries in a pipe.
    var readsPipes = false
    var ends = RecordEnds.lines

    /// The delimiter that divides each file, which the engine requests as a whole, into records.
    var delimiter: RecordDelimiter?
    var remote: RemoteInput?

    /// The cluster on whose nodes the local patterns are matched.
    var nodes: (cluster: any FileCluster, selection: FileSelection)?
    let shapes = RecordedShapes()

    /// Whether the incomplete output of a job may be read.
    var allowsPartial = false

    public var summary: String {
        (self.patterns + (self.remote?.patterns.map(\.name) ?? [])).joined(separator: ", ")
    }

    public func enumerateSplits(framing: Framing, targetBytes: Int64) throws(ConnectorError) -> [Split] {
        try self.enumerateSplits(framing: framing, targetBytes: targetBytes) { _ in }
    }

    public func enumerateSplits(
        framing: Framing,
        targetBytes: Int64,
        noting note: (String) -> Void
    ) throws(ConnectorError) -> [Split] {
        precondition(targetBytes > 0, "the target size of a split must be at least one byte")
        var framing = framing
        if self.delimiter != nil {
            guard case .whole(let limit) = framing else {
                let message = "cannot read '\(self.summary)': :delimiter applies only to the text input of a job"
                throw ConnectorError(.user, retry: .never, message + "; remove the option")
            }
            // Such files can be divided wherever files of lines can.
            framing = .lines(lengthLimit: limit)
        }
        guard let (cluster, selection) = self.nodes else { return try self.list(framing, targetBytes, noting: note) }
        // The other nodes do not know the encoding, and a converted file cannot be divided.
        let size: Int64 = self.encoding?.isPlain == false ? .max : targetBytes
        var remarks: [String] = []
        var part = self
        (part.nodes, part.remote) = (nil, nil)
        let files = try cluster.splits(of: selection, framing: framing, targetBytes: size, noting: note) {
            patterns throws(ConnectorError) in
            part.patterns = patterns
            return try part.list(framing, size) { if !remarks.contains($0) { remarks.append($0) } }
        }
        for remark in remarks { note(remark) }
        guard self.remote != nil else { return files }
        (part.patterns, part.remote) = ([], self.remote)
        let objects = try part.list(framing, targetBytes, noting: note)
        return files + objects.enumerated().map { $1.renumbered(files.count + $0) }
    }

    /// Lists the files of this machine, and the objects.
    private func list(
        _ framing: Framing,
        _ targetBytes: Int64,
        noting note: (String) -> Void
    ) throws(ConnectorError) -> [Split] {
        let found = try FileFinder.find(
            self.patterns,
            isRecursive: self.isRecursive,
            readsPipes: self.readsPipes,
            allowsPartial: self.allowsPartial
        )
        for remark in found.remarks { note(remark) }
        let objects =
            try self.remote?.list(noting: note) { reason throws(ConnectorError) in
                throw ConnectorError(.user, retry: .never, reason)
            } ?? []
        var splits: [Split] = []
        let files = found.files + objects
        // A small file is always one split, so only the content of large files needs to be checked.
        var divisible: Set<[UInt8]>?
        if case .lines = framing, self.encoding?.isPlain != false {
            divisible = try self.divisible(files.filter { $0.size > targetBytes })
        }
        for file in files {
            self.append(file, divisible: divisible, targetBytes: targetBytes, to: &splits)
        }
        return splits
    }

    public func missingInput() throws(ConnectorError) -> String? {
        var missing = try FileFinder.missing(self.patterns, isRecursive: self.isRecursive)
        _ = try self.remote?.list(unmatched: { missing = missing ?? $0 })
        return missing
    }

    public func sampleSplits() -> [Split] {
        let files = FileFinder.samples(of: self.patterns, isRecursive: self.isRecursive)
        return (files + ((try? self.remote?.list()) ?? []).prefix(1)).map(\.whole)
    }

    public func place(of split: Split) -> SplitPlace? {
        let path = self.path(of: split.resource)
        let shown = self.nodes?.selection.isPerNode == true ? split.resource : path
        var place = self.readsFolders ? FolderFields.place(of: path, shownAs: shown) : SplitPlace(file: shown)
        place.isRepeatable = !self.isPipe(split)
        place.shape = self.shapes.shape(of: split.resource) { try self.openFile($0) }
        return place
    }

    /// Returns the path of a file on the node that has it.
    func path(of resource: String) -> String { self.nodes == nil ? resource : NodePath.path(of: resource) }

    public func makeReader(for split: Split, framing: Framing) throws(ConnectorError) -> any SourceReader {
        // A node that was unaware of the encoding may have split the file, but conversion needs the whole file.
        let isCut = split.end != nil && split.start > 0
        if isCut, let encoding = self.encoding, !encoding.isPlain {
            return EmptyReader(bytes: split.weightBytes)
        }
        let opening = SplitOpening(split: split, framing: framing, encoding: self.encoding, delimiter: self.delimiter)
        if self.isPipe(split) { return try NamedPipe.makeReader(opening) }
        if self.remote != nil { ReadAhead.current?.fillRecords(from: split.resource, of: self) }
        return try opening.makeReader(self.open(split.resource, upTo: split.end))
    }

    private func append(
        _ file: FileFinder.File,
        divisible: Set<[UInt8]>?,
        targetBytes: Int64,
        to splits: inout [Split]
    ) {
        var count: Int64 = 1
        var isWhole = self.encoding?.isPlain == false
        if let divisible, file.size > targetBytes {
            isWhole = !divisible.contains(Array(file.path.utf8))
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
                    // A file that reports size 0 may still have content, and cannot be split.
                    end: isWhole || file.size == 0 ? nil : end,
                    weightBytes: end - start
                ).with(version: file.version)
            )
        }
    }

    /// Returns the start offset of split `index` out of `count` splits of about equal size.
    private static func edge(_ index: Int64, of count: Int64, size: Int64) -> Int64 {
        let (quotient, remainder) = size.quotientAndRemainder(dividingBy: count)
        return quotient * index + min(index, remainder)
    }
}
