package import Columns
internal import ConnectorKit
internal import TableKit

/// A file whose columns are matched by field ID when its footer is parsed.
final class IdentifiedFile: ByteRangeFile {
    let layout: [IdentifiedField]
    private let base: any ByteRangeFile

    init(_ base: any ByteRangeFile, layout: [IdentifiedField]) { (self.base, self.layout) = (base, layout) }

    var name: String { self.base.name }
    var size: Int64 { self.base.size }
    var remote: (any RemoteFile)? { self.base.remote }

    func read(at offset: Int64, into buffer: UnsafeMutableRawBufferPointer) throws(QueryError) {
        unsafe try self.base.read(at: offset, into: buffer)
    }
}

extension ParquetTable {
    /// Creates a table whose columns are matched by field ID, without reading any file.
    package convenience init(_ paths: [String], layout: [IdentifiedField], open: @escaping ByteRangeOpener) {
        self.init(
            files: paths.map { ParquetFileVersion(path: $0) },
            summary: "",
            fields: layout.map(\.scannedField),
            statistics: TableStatistics(rowCount: 0),
            rounding: .times,
            open: { path throws(QueryError) in IdentifiedFile(try open(path), layout: layout) }
        )
    }

    package func makePositionedReader(for request: ScanRequest) -> any PositionedReader { ParquetReader(self, request) }
}
