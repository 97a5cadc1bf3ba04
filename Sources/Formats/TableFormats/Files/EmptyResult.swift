internal import Columns
internal import ConnectorKit
internal import SQLBinder
internal import WireFormat

/// The table in a directory to which a job has committed no files.
///
/// Source: docs/decisions/0195-a-chosen-partition-is-stored-as-a-reserved-header.md
final class EmptyResult: Table {
    /// The name that takes the place of a format in the description of the table.
    static let formatName = "empty result"

    let summary: String
    let fields: [Field]
    let statistics = TableStatistics(rowCount: 0)

    init(_ fields: [Field], summary: String) { (self.fields, self.summary) = (fields, summary) }

    var canBeScannedAgain: Bool { true }

    var description: [UInt8] {
        var writer = MessageWriter()
        writer.write(Self.formatName)
        writer.write(self.fields) { field, writer in field.write(to: &writer) }
        return writer.bytes
    }

    func splits(for request: ScanRequest) -> [TableSplit] { [] }
    func makeReader(for request: ScanRequest) -> any TableReader { Reader() }

    /// Returns the hexadecimal text in which `_SUCCESS` stores the columns.
    static func encode(_ fields: [Field]) -> String {
        var writer = MessageWriter()
        writer.write(fields) { field, writer in field.write(to: &writer) }
        return writer.bytes.map { (byte: UInt8) -> String in (byte < 16 ? "0" : "") + String(byte, radix: 16) }.joined()
    }

    /// Returns the columns in the content of `_SUCCESS`, or nil if it has none.
    fileprivate static func fields(in summary: String) -> [Field]? {
        let words: [Substring] = summary.split(separator: "\"")
        guard let place = words.firstIndex(of: "columns"), place + 2 < words.count else { return nil }
        let digits: [Int] = words[place + 2].compactMap(\.hexDigitValue)
        let bytes: [UInt8] = (0..<digits.count / 2).map { UInt8(16 * digits[2 * $0] + digits[2 * $0 + 1]) }
        var reader = MessageReader(bytes)
        guard let fields = try? reader.readArray(Field.init(from:)), !fields.isEmpty else { return nil }
        return fields
    }

    private final class Reader: TableReader {
        var consumedBytes: Int64 { 0 }
        var rejectedCount: Int64 { 0 }

        func open(_ split: TableSplit) {}
        func advance() -> Int { 0 }
        func location(ofRow row: Int) -> String? { nil }

        func column(_ position: Int, rows: Selection?) -> Column { preconditionFailure("the table has no batch") }
    }
}

extension FormatCatalog {
    /// The number of bytes that are read from `_SUCCESS`; the columns are unknown if they need more.
    private static let summaryBytesLimit = 1 << 20

    /// Returns a table without files, whose columns are declared or else stored by the job that wrote it.
    func emptyResult(_ reference: TableReference, summary: String, fileName: String?) throws(QueryError) -> EmptyResult
    {
        var known: [Field]? = reference.fields ?? reference.paths.first.flatMap { self.storedFields(at: $0) }
        if known == nil, reference.fieldTypes.isEmpty {
            self.warn(
                "'\(summary)' is an empty result whose columns are unknown, so it has the single column value; declare "
                    + "its columns in CREATE TABLE"
            )
            known = [Field("value", .text)]
        }
        var fields: [Field] = known ?? []
        for (field, place) in zip(reference.fieldTypes, fields.map(\.name).places(of: reference.fieldTypes.map(\.name)))
        {
            if let place { fields[place].type = field.type } else { fields.append(field) }
        }
        if let fileName, !fields.contains(where: { $0.name == fileName }) { fields.append(Field(fileName, .text)) }
        return EmptyResult(fields, summary: summary)
    }

    private func storedFields(at pattern: String) -> [Field]? {
        let names: [Substring] = pattern.split(separator: "/", omittingEmptySubsequences: false)
        let folder: [Substring] = Array(names.prefix { name in !name.contains { "*?[".contains($0) } })
        let path: String = (folder + ["_SUCCESS"]).joined(separator: "/")
        guard let call = Self.filesCall(of: TableReference(paths: [path])),
            let source = try? self.connectors.makeSource(call),
            let split = try? source.enumerateSplits(framing: .stream, targetBytes: .max).first,
            let reader = try? source.makeReader(for: split, framing: .stream)
        else { return nil }
        defer { reader.close() }
        let block = SourceBlock(capacity: Self.summaryBytesLimit)
        _ = try? reader.poll(into: block)
        let bytes: [UInt8] = unsafe Bytes(block.base, count: block.count).array
        return EmptyResult.fields(in: String(decoding: bytes, as: UTF8.self))
    }
}
