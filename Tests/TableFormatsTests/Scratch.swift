import Columns
import ConnectorKit
import FilesConnector
import FoundationEssentials
import GeneratorConnector
import SQLBinder
import Synchronization
import TableFormats

/// A temporary directory with a catalogue that reads and writes its files.
final class Scratch: Sendable {
    private struct Connectors: ConnectorResolver {
        func makeSource(_ call: ConnectorSettings) throws(ConnectorError) -> any Source {
            if let source = try FilesConnector().makeSource(call) { return source }
            guard let source = try GeneratorConnector().makeSource(call) else { throw call.error("it is no source") }
            return source
        }

        func makeSink(_ call: ConnectorSettings) throws(ConnectorError) -> any Sink {
            guard let sink = try FilesConnector().makeSink(call) else { throw call.error("it is no sink") }
            return sink
        }

        func makeStreamSink(_ call: ConnectorSettings) throws(ConnectorError) -> any StreamSink {
            throw call.error("it is no sink")
        }
    }

    let path = FileManager.default.temporaryDirectory.appending(path: "weir-formats-\(UUID())").path()
    private let reported = Mutex<[String]>([])

    init(_ files: [String: String] = [:]) throws {
        try FileManager.default.createDirectory(atPath: self.path, withIntermediateDirectories: true)
        for (name, text) in files { try self.write(Array(text.utf8), to: name) }
    }

    deinit { try? FileManager.default.removeItem(atPath: self.path) }

    var warnings: [String] { self.reported.withLock { $0 } }

    var catalog: FormatCatalog {
        FormatCatalog(connectors: Connectors()) { text in self.reported.withLock { $0.append(text) } }
    }

    func write(_ bytes: [UInt8], to name: String) throws {
        let url = URL(filePath: "\(self.path)/\(name)")
        try FileManager.default.createDirectory(at: url.deletingLastPathComponent(), withIntermediateDirectories: true)
        try Data(bytes).write(to: url)
    }

    func text(of name: String) throws -> String {
        String(decoding: try Data(contentsOf: URL(filePath: "\(self.path)/\(name)")), as: UTF8.self)
    }

    func names(in directory: String = "") throws -> [String] {
        try FileManager.default.contentsOfDirectory(atPath: "\(self.path)/\(directory)").sorted()
    }

    func reference(_ name: String, _ options: [String: String] = [:], fields: [Field]? = nil) -> TableReference {
        let options = options.mapValues { TableOption(.text($0)) }
        return TableReference(paths: ["\(self.path)/\(name)"], options: options, fields: fields)
    }

    /// Returns the columns and rows of a table on one line, or the error without the directory's path.
    ///
    /// The rows are read from a table that was reopened from the description, as in a worker process.
    func read(_ reference: TableReference, splitBytes: Int64 = 1 << 20) -> String {
        var catalog = self.catalog
        catalog.splitBytes = splitBytes
        do {
            let (table, description) = try catalog.open(reference)
            let rows = try table.rows(readBy: catalog.reopen(reference, from: description))
            return ([table.fields.map { "\($0.name) \($0.type)" }.joined(separator: ", ")] + rows).joined(
                separator: " / "
            )
        } catch {
            return error.description.replacing(self.path + "/", with: "")
        }
    }

    /// Writes a batch as one part, and commits it.
    func copy(_ batch: ColumnBatch, _ fields: [Field], to reference: TableReference) throws {
        let destination = try self.catalog.destination(reference, fields: fields)
        try destination.sink.prepare()
        try destination.sink.commit([destination.part(batch)])
    }
}

extension TableDestination {
    func part(_ batch: ColumnBatch) throws -> SinkPart {
        var bytes: [UInt8] = []
        let encoder = try self.makeEncoder()
        if batch.count > 0 { try encoder.encode(batch) { bytes += $0.array } }
        try encoder.finish { bytes += $0.array }
        let writer = try self.sink.makeWriter(partition: 0, attempt: 0, contentType: self.content)
        try unsafe bytes.withUnsafeBytes { try unsafe writer.write($0) }
        return try writer.finish()
    }
}

extension Table {
    /// Returns each row as its values between bars, with `~` for NULL.
    func rows(readBy other: any Table, bounds: [ColumnBound] = []) throws(QueryError) -> [String] {
        let request = ScanRequest(columns: Array(self.fields.indices), bounds: bounds)
        var rows: [String] = []
        for split in try self.splits(for: request) {
            let reader = try other.makeReader(for: request)
            try reader.open(split)
            while case let count = try reader.advance(), count > 0 {
                var columns: [Column] = []
                for (index, field) in self.fields.enumerated() {
                    columns.append(TextConversion.format(try reader.column(index, rows: nil), field.type))
                }
                rows += (0..<count).map { row in
                    columns.map { $0.isNull(row) ? "~" : $0.texts.bytes(at: row).string }.joined(separator: "|")
                }
            }
        }
        return rows
    }
}
