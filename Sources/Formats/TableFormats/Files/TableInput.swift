internal import Columns
internal import ConnectorKit
internal import CoreTypes
internal import Locks
internal import ObjectStorage
internal import TableKit

/// The files or other resources of a table, as provided by a connector.
///
/// Isolation: any thread.
final class TableInput: Sendable {
    /// A complete file or other resource.
    struct File: Sendable {
        let resource: String
        var byteCount: Int64

        /// Whether reading can start in the middle of the file.
        var isDivisible: Bool
        let first: Split

        /// The estimated size after decompression, based on a typical compression ratio.
        var estimatedTextBytes: Double {
            Double(self.byteCount) * (FileName(self.resource).compression == nil ? 1 : 5)
        }

        /// Divides the file into `count` consecutive parts and returns the one at `index`.
        ///
        /// The last part is short, so that a sample of it includes the end of the file.
        func part(_ index: Int, of count: Int) -> Split {
            guard self.isDivisible else { return self.first }
            let step = (self.byteCount - min(self.byteCount / Int64(count), 32 << 10)) / Int64(max(1, count - 1))
            let edge = { (index: Int) in index == count ? self.byteCount : step * Int64(index) }
            let (start, end) = (edge(index), edge(index + 1))
            return Split(id: self.first.id, resource: self.resource, start: start, end: end, weightBytes: end - start)
                .with(version: self.first.version)
        }
    }

    /// The default size of a split, which tests can override.
    static let splitBytesDefault: Int64 = 8 << 20

    let source: any Source

    /// Whether the resources are files, which can be read several times and from any offset.
    let isFiles: Bool
    let skipsErrors: Bool
    let warnings: TableWarnings
    private let examinesAllFiles: Bool
    private let framing: Framing
    private let splitBytes: Int64
    private let listing = Mutex<[Split]?>(nil)

    init(_ source: any Source, framing: Framing, options: FormatOptions, splitBytes: Int64, warnings: TableWarnings) {
        self.source = source
        self.isFiles = source.capabilities.files != nil
        self.skipsErrors = options.text("on_error").map { $0 == "skip" } ?? options.flag("ignore_errors") ?? false
        self.examinesAllFiles = options.flag("union_by_name") == true
        self.framing = framing
        self.splitBytes = splitBytes
        self.warnings = warnings
    }

    var summary: String { self.source.summary }

    /// Returns the splits, which are listed only once so that all scans of the table read the same files.
    func splits() throws(QueryError) -> [Split] {
        try self.listing.withLock { listing throws(QueryError) in
            if let listing { return listing }
            let splits = try self.splits(ofBytes: self.splitBytes)
            listing = splits
            return splits
        }
    }

    func splits(ofBytes targetBytes: Int64) throws(QueryError) -> [Split] {
        do throws(ConnectorError) {
            let splits = try self.source.enumerateSplits(framing: self.framing, targetBytes: targetBytes) {
                self.warnings.report($0.inSQLTerms, about: $0)
            }
            // Read a single-split file to its end, because a compressed file may expand beyond its listed size.
            return splits.indices.map { index in
                let isLast = index + 1 == splits.count || splits[index + 1].start == 0
                return self.isFiles && splits[index].start == 0 && isLast ? splits[index].unlimited : splits[index]
            }
        } catch {
            throw QueryError(error)
        }
    }

    func files() throws(QueryError) -> [File] {
        var files: [File] = []
        for split in try self.splits() {
            guard split.start > 0, files.last?.resource == split.resource else {
                files.append(
                    File(resource: split.resource, byteCount: split.weightBytes, isDivisible: false, first: split)
                )
                continue
            }
            files[files.count - 1].byteCount += split.weightBytes
            files[files.count - 1].isDivisible = self.isFiles
        }
        return files
    }

    /// Returns whether the files are in several partition folders of an object store.
    func hasRemotePartitions() throws(QueryError) -> Bool {
        guard self.isFiles else { return false }
        let splits = try self.splits()
        guard let first = splits.first, let last = splits.last, first.version != nil else { return false }
        return self.source.folders(of: first.resource).map(\.value)
            != self.source.folders(of: last.resource).map(\.value)
    }

    /// Returns the files to sample for schema inference, spread evenly across the table.
    func sampledFiles(isAll: Bool) throws(QueryError) -> [File] {
        let files = try self.files()
        let filled = files.filter { $0.byteCount > 0 }
        let count = TextSample.placeCount
        guard !isAll, !self.examinesAllFiles, files.count > count else { return files }
        guard filled.count > count else { return filled }
        return (0..<count).map { filled[$0 * (filled.count - 1) / (count - 1)] }
    }

    /// Returns the parts of the files whose first records are sampled.
    func sampledPlaces(isAll: Bool) throws(QueryError) -> [Split] {
        let files = try self.sampledFiles(isAll: isAll)
        return files.flatMap { file in
            let count = isAll || !file.isDivisible ? 1 : max(1, TextSample.placeCount / files.count)
            return (0..<count).map { file.part($0, of: count) }
        }
    }

    /// Fetches the remote samples together, for all passes of schema inference.
    func prefetchSamples() throws(QueryError) -> [any Prefetch] {
        guard let files = self.source.capabilities.files, try self.splits().last?.version != nil else { return [] }
        return try self.sampledPlaces(isAll: false).prefix(TextSample.placeCount).compactMap { place in
            let ranges = ReadAhead.ranges(ofRecordsFrom: place.start, to: place.start + 1 << 20)
            return (try? files.openFile(place.resource).remote)?.prefetch(ranges)
        }
    }

    /// Fetches as many of a remote file's records in a range as the current thread may read ahead.
    func prefetch(_ range: Range<Int64>, of resource: String) -> (any Prefetch)? {
        guard let files = self.source.capabilities.files, let budget = ReadAhead.current?.byteLimit else { return nil }
        let end = min(range.upperBound, range.lowerBound + Int64(budget))
        return (try? files.openFile(resource).remote)?.prefetch(
            ReadAhead.ranges(ofRecordsFrom: range.lowerBound, to: end)
        )
    }

    /// Calls `body` for each file, while the first bytes of later remote files are being fetched.
    func visitHeads(of files: [File], _ body: (File) throws(QueryError) -> Void) throws(QueryError) {
        var rest = files[...]
        if let source = self.source.capabilities.files {
            try ReadAhead.visitHeads(files.map(\.first), of: source) { _ throws(QueryError) in
                try body(rest.removeFirst())
            }
        }
        for file in rest { try body(file) }
    }

    /// Converts a table split, which another process may have listed, to a connector split.
    func split(for split: TableSplit) -> Split {
        let id = SplitID(rawValue: 0)
        let plain = Split(
            id: id,
            resource: split.resource,
            start: split.start,
            end: split.end,
            weightBytes: split.weightBytes
        )
        guard !self.isFiles else { return plain }
        return (try? self.splits())?.first { $0.resource == split.resource && $0.start == split.start } ?? plain
    }

    /// Opens a reader for a file's text, from the given offset to the end.
    func makeReader(of resource: String, from start: Int64) throws(ConnectorError) -> any SourceReader {
        let split = Split(id: SplitID(rawValue: 0), resource: resource, start: start, end: nil, weightBytes: 0)
        return try self.source.makeReader(for: split, framing: .stream)
    }

    /// Returns a location such as `'orders.csv', line 7`.
    ///
    /// To count the lines, it reads the file up to the offset.
    func location(of offset: Int64, in resource: String) -> String {
        guard self.isFiles, let line = try? self.line(at: offset, in: resource) else { return "'\(resource)'" }
        return "'\(resource)', line \(line)"
    }

    private func line(at offset: Int64, in resource: String) throws(ConnectorError) -> Int {
        let block = SourceBlock(capacity: 256 << 10)
        let reader = try self.makeReader(of: resource, from: 0)
        defer { reader.close() }
        var line = 1
        while try reader.poll(into: block) == .block, block.position < offset {
            let text = unsafe Bytes(block.base, count: Int(min(Int64(block.count), offset - block.position)))
            for index in 0..<text.count { line &+= text[index] == UInt8(ascii: "\n") ? 1 : 0 }
        }
        return line
    }
}

extension Split {
    /// Returns the same split with a different start offset.
    func moved(to start: Int64) -> Split {
        Split(id: self.id, resource: self.resource, start: start, end: self.end, weightBytes: self.weightBytes)
    }

    var unlimited: Split {
        Split(id: self.id, resource: self.resource, start: self.start, end: nil, weightBytes: self.weightBytes).with(
            version: self.version
        )
    }
}

/// The file extensions of a path, in lower case.
struct FileName {
    private static let compressions = [
        "gz": "gzip", "gzip": "gzip", "zst": "zstd", "zstd": "zstd", "bz2": "bzip2", "xz": "xz", "lz4": "lz4",
    ]

    /// The format extension, which precedes any compression extension.
    let formatExtension: String?

    /// The compression codec indicated by the last extension.
    let compression: String?

    init(_ path: String) {
        let path = ObjectURL(path)?.isWeb == true ? path.prefix { $0 != "?" && $0 != "#" } : path[...]
        let name = path.split(separator: "/", omittingEmptySubsequences: false).last ?? ""
        var extensions = name.split(separator: ".", omittingEmptySubsequences: false).dropFirst().map {
            $0.lowercased()
        }
        self.compression = extensions.last.flatMap { Self.compressions[$0] }
        if self.compression != nil { extensions.removeLast() }
        self.formatExtension = extensions.last
    }
}
