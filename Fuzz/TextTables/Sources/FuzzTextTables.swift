import Columns
import ConnectorKit
import CoreTypes
import SQLBinder
import TableFormats

/// Reads the input as a CSV table, as a JSON table and as the input of PostgreSQL's `COPY`.
///
/// No input may cause a trap. The vectorised CSV index must give the same rows as the record parser, which is selected by
/// an escape character that does not occur in the input.
@_cdecl("LLVMFuzzerTestOneInput")
public func fuzzTextTables(_ bytes: UnsafePointer<UInt8>?, _ count: Int) -> CInt {
    guard let bytes = unsafe bytes else { return 0 }
    let file = MemoryFile(bytes: unsafe UnsafeBufferPointer(start: bytes, count: count).filter { $0 != 1 })
    let (indexed, parsed) = (file.rows("csv", ["escape": "\""]), file.rows("csv", ["escape": "\u{1}"]))
    precondition(indexed == parsed, "the index and the parser read the same rows")
    _ = file.rows("csv", ["on_error": "skip", "sample_size": "1", "dateformat": "%d %b %y"])
    _ = file.rows("json", [:])
    _ = file.rows("json", ["on_error": "skip"])
    for format in ["text", "csv", nil] {
        _ = file.rows(format, [:], copiedTo: [Field("note", .text)])
        _ = file.rows(format, ["on_error": "skip"], copiedTo: [Field("day", .date), Field("note", .text)])
    }
    return 0
}

/// A connector with one file, which it delivers in one block.
private struct MemoryFile: ConnectorResolver, FileSource {
    private final class Reader: SourceReader {
        private var bytes: [UInt8]

        init(_ bytes: [UInt8]) { self.bytes = bytes }

        func poll(into block: SourceBlock) throws(ConnectorError) -> SourcePoll {
            block.fill(with: self.bytes)
            block.position = 0
            self.bytes = []
            return block.count > 0 ? .block : .end
        }

        func close() {}
    }

    let bytes: [UInt8]
    let summary = "input"

    /// Returns the text of each row, or nil if the table cannot be read.
    func rows(_ format: String?, _ options: [String: String], copiedTo fields: [Field]? = nil) -> [[Scalar]]? {
        let options = options.mapValues { TableOption(.text($0)) }
        var reference = TableReference(paths: ["input.tsv"], format: format, options: options, fields: fields)
        reference.isPostgresCopy = fields != nil
        do {
            let table = try FormatCatalog(connectors: self).table(reference)
            let request = ScanRequest(columns: Array(table.fields.indices))
            let reader = try table.makeReader(for: request)
            var rows: [[Scalar]] = []
            try reader.open(table.splits(for: request)[0])
            while case let count = try reader.advance(), count > 0 {
                let columns = try request.columns.map {
                    TextConversion.format(try reader.column($0, rows: nil), table.fields[$0].type)
                }
                rows += (0..<count).map { row in columns.map { $0[row] } }
            }
            return rows
        } catch {
            return nil
        }
    }

    func enumerateSplits(framing: Framing, targetBytes: Int64) throws(ConnectorError) -> [Split] {
        [Split(id: SplitID(rawValue: 0), resource: "input", start: 0, end: nil, weightBytes: Int64(self.bytes.count))]
    }

    func makeReader(for split: Split, framing: Framing) throws(ConnectorError) -> any SourceReader {
        Reader(self.bytes)
    }
    func makeSource(_ call: ConnectorSettings) throws(ConnectorError) -> any Source { self }
    func makeSink(_ call: ConnectorSettings) throws(ConnectorError) -> any Sink { throw call.error("it is no sink") }
    func makeStreamSink(_ call: ConnectorSettings) throws(ConnectorError) -> any StreamSink {
        throw call.error("it is no sink")
    }

    func openFile(_ resource: String) throws(ConnectorError) -> any RandomAccessFile {
        throw ConnectorError(.user, retry: .never, "the input is text")
    }
}
