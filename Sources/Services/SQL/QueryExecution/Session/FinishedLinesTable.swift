internal import Columns
internal import ConnectorKit

/// The text files of a followed table, without the last line of a local file while it is still being written.
final class FinishedLinesTable: Table {
    private let base: any Table

    /// The bytes that are read at once, and the length above which a line is left to the reader.
    private static let blockBytes: Int64 = 64 << 10
    private static let lineBytesLimit: Int64 = 16 << 20

    /// The number of attempts to read a block, each of which fails if the file grows at that moment.
    private static let attemptLimit: Int = 32

    /// The first bytes of gzip, Zstandard and UTF-16 files, in which a byte does not stand for a line feed.
    private static let encodedStarts: [[UInt8]] = [[0x1F, 0x8B], [0x28, 0xB5], [0xFF, 0xFE], [0xFE, 0xFF]]

    private let files: (any FileSource)?

    init(_ base: any Table, of files: (any FileSource)?) { (self.base, self.files) = (base, files) }

    var summary: String { self.base.summary }
    var fields: [Field] { self.base.fields }
    var statistics: TableStatistics { self.base.statistics }

    func makeReader(for request: ScanRequest) throws(QueryError) -> any TableReader {
        try self.base.makeReader(for: request)
    }

    func splits(for request: ScanRequest) throws(QueryError) -> [TableSplit] {
        let splits = try self.base.splits(for: request)
        let paths = Set(splits.filter { $0.version == nil }.map(\.resource))
        let ends = Dictionary(uniqueKeysWithValues: paths.map { ($0, try? self.end(of: $0)) })
        return splits.compactMap { split in
            guard case let end?? = ends[split.resource], split.end ?? .max > end else { return split }
            guard split.start < end else { return nil }
            var cut = TableSplit(resource: split.resource, start: split.start, end: end, weightBytes: split.weightBytes)
            cut.ranges = split.ranges
            return cut
        }
    }

    /// Returns the position after the last line feed of a plain file.
    private func end(of path: String) throws -> Int64? {
        guard let files else { return nil }
        let size = try files.openFile(path).byteCount
        func bytes(_ range: Range<Int64>) throws -> [UInt8] {
            var bytes = [UInt8](repeating: 0, count: range.clamped(to: 0..<size).count)
            func read() throws {
                unsafe try bytes.withUnsafeMutableBytes {
                    unsafe try files.openFile(path).read(at: range.lowerBound, into: $0)
                }
            }
            for _ in 1..<Self.attemptLimit where (try? read()) != nil { return bytes }
            try read()
            return bytes
        }
        guard !Self.encodedStarts.contains(Array(try bytes(0..<2))) else { return nil }
        for end in stride(from: size, to: max(0, size - Self.lineBytesLimit), by: -Int(Self.blockBytes)) {
            let start = max(0, end - Self.blockBytes)
            if let feed = try bytes(start..<end).lastIndex(of: 0x0A) { return start + Int64(feed) + 1 }
        }
        return size <= Self.lineBytesLimit ? 0 : nil
    }
}
