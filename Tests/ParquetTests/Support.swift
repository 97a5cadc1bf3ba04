import Columns
import Foundation
import Parquet
import TableKit
import Synchronization

/// Files in memory, with counters of how they are used.
final class MemoryFolder: Sendable {
    struct State {
        var files: [String: [UInt8]]
        var openCount = 0
        var highestOpenCount = 0
        var readBytes = 0
        var largestRead = 0
    }

    private final class File: ByteRangeFile {
        let name: String
        let folder: MemoryFolder
        let bytes: [UInt8]
        var size: Int64 { Int64(self.bytes.count) }

        init(_ name: String, in folder: MemoryFolder) {
            self.name = name
            self.folder = folder
            self.bytes = folder.state.withLock { state in
                state.openCount += 1
                state.highestOpenCount = max(state.highestOpenCount, state.openCount)
                return state.files[name] ?? []
            }
        }

        deinit { self.folder.state.withLock { $0.openCount -= 1 } }

        func read(at offset: Int64, into buffer: UnsafeMutableRawBufferPointer) throws(QueryError) {
            let count = buffer.count
            unsafe self.bytes[Int(offset)..<Int(offset) + count].withUnsafeBytes { unsafe buffer.copyMemory(from: $0) }
            self.folder.state.withLock { state in
                state.readBytes += count
                state.largestRead = max(state.largestRead, count)
            }
        }
    }

    let state: Mutex<State>

    /// Creates a folder in which the files are named `0.parquet`, `1.parquet` and so on.
    init(_ files: [[UInt8]]) {
        let named = files.enumerated().map { ("\($0).parquet", $1) }
        self.state = Mutex(State(files: Dictionary(uniqueKeysWithValues: named)))
    }

    var counters: State { self.state.withLock { $0 } }
    var opener: ByteRangeOpener { { File($0, in: self) } }

    func table(rounding: AcceptedRounding = AcceptedRounding()) throws(QueryError) -> ParquetTable {
        let paths = (0..<self.counters.files.count).map { "\($0).parquet" }
        return try ParquetTable(files: paths, summary: "files", rounding: rounding, open: self.opener)
    }
}

func table(_ files: [UInt8]...) throws(QueryError) -> ParquetTable { try MemoryFolder(files).table() }

/// Returns a file that `scripts/generate-parquet-fixtures` wrote.
func fixture(_ name: String) throws -> [UInt8] {
    let folder = URL(filePath: #filePath).deletingLastPathComponent()
    return Array(try Data(contentsOf: folder.appending(path: "Fixtures/\(name).parquet")))
}

/// Returns the file that the encoder writes for the given columns.
func encode(_ columns: [(Field, [Scalar])], _ options: ParquetEncoder.Options = .init()) throws(QueryError) -> [UInt8] {
    let encoder = try ParquetEncoder(fields: columns.map(\.0), options: options)
    let batch = ColumnBatch(columns.map { Column($0.type.storage, $1) }, count: columns[0].1.count)
    var bytes: [UInt8] = []
    for start in stride(from: 0, to: batch.count, by: ColumnBatch.rowLimit) {
        try encoder.encode(batch[start..<min(start + ColumnBatch.rowLimit, batch.count)]) { bytes += $0.array }
    }
    try encoder.finish { bytes += $0.array }
    return bytes
}

/// Returns the error of an action as text, or an empty string if it succeeds.
func failure(_ action: () throws -> Any) -> String {
    do {
        _ = try action()
        return ""
    } catch {
        return "\(error)"
    }
}

extension ParquetTable {
    /// Returns the values of one field in the rows that `isWanted` accepts.
    func values(_ field: Int = 0, where isWanted: ((Int) -> Bool)? = nil) throws(QueryError) -> [Scalar] {
        let request = ScanRequest(columns: [field])
        let reader = try self.makeReader(for: request)
        var (columns, first): ([Column], Int) = ([], 0)
        for split in try self.splits(for: request) {
            try reader.open(split)
            while case let count = try reader.advance(), count > 0 {
                let rows = isWanted.map { isWanted in Selection((0..<count).filter { isWanted(first + $0) }) }
                columns.append(try reader.column(0, rows: rows))
                first += count
            }
        }
        // The values are read last, which shows that the reader does not reuse a buffer that a column refers to.
        return columns.flatMap(\.scalars)
    }

    func texts(_ field: Int = 0, where isWanted: ((Int) -> Bool)? = nil) throws(QueryError) -> [String] {
        let type = self.fields[field].type
        let column = TextConversion.format(Column(type.storage, try self.values(field, where: isWanted)), type)
        return column.scalars.map {
            if case .bytes(let bytes) = $0 { String(decoding: bytes, as: UTF8.self) } else { "NULL" }
        }
    }

    /// Returns the row groups that a scan reads for a range of the first field.
    func rowGroups(from lower: Scalar?, to upper: Scalar?) throws(QueryError) -> [Int64] {
        let request = ScanRequest(columns: [0], bounds: [ColumnBound(field: 0, lower: lower, upper: upper)])
        return try self.splits(for: request).flatMap { $0.start..<($0.end ?? 0) }
    }
}
