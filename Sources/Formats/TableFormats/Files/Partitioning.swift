package import Columns
internal import ConnectorKit
package import QueryEngine

@_spi(_Unicode) import Swift

/// The partitioning of rows into folders such as `day=2024-03-05/country=de`, whose files omit the partition columns.
package struct Partitioning: Sendable {
    fileprivate let fields: [Field]
    fileprivate let keys: [Int]
    /// The positions of the columns that the files contain.
    package let stored: [Int]
    fileprivate let warnings: TableWarnings?
    fileprivate let makeFileEncoder: @Sendable () throws(QueryError) -> any TableEncoder

    /// Checks the names of the partition columns.
    ///
    /// `encoders` returns the function that creates the encoder of one file with the given fields.
    init(
        by names: [String],
        fields: [Field],
        warnings: TableWarnings? = nil,
        encoders: ([Field]) throws(QueryError) -> @Sendable () throws(QueryError) -> any TableEncoder
    ) throws(QueryError) {
        let all = fields.map(\.name)
        var keys: [Int] = []
        // A table's options are often all strings, as in partition_by = 'day, country'.
        let isList = names.count == 1 && all.places(of: names) == [nil]
        for name in isList ? names[0].split(separator: ",").map({ String($0.drop { $0 == " " }) }) : names {
            guard let key = all.places(of: [name])[0] else { throw all.unknownColumn(name, in: "the partitioning") }
            guard !keys.contains(key), all.count(where: { $0.lowercased() == name.lowercased() }) == 1 else {
                let message = "cannot partition by '\(name)': the name occurs more than once"
                throw QueryError("duplicate-column", message, help: "list it once, and give each column a unique name")
            }
            keys.append(key)
        }
        guard (1...FolderFrame.depthLimit).contains(keys.count), keys.count < fields.count else {
            let message = "cannot partition by \(keys.count) of \(fields.count) columns"
            let help = "choose 1 to \(FolderFrame.depthLimit) columns, and leave at least one for the files"
            throw QueryError("option-value", message, help: help)
        }
        self.fields = fields
        self.keys = keys
        self.warnings = warnings
        self.stored = fields.indices.filter { !keys.contains($0) }
        self.makeFileEncoder = try encoders(self.stored.map { fields[$0] })
    }

    /// The columns in the order in which a reader finds them, for a result that has no files.
    var encodedColumns: String { EmptyResult.encode((self.stored + self.keys).map { self.fields[$0] }) }

    /// Creates the encoder for one part of a partitioned sink.
    package func makeEncoder(_ context: OperatorContext) -> any TableEncoder { PartitionedEncoder(self, context) }

    /// Returns text for use in a folder name, with ASCII characters escaped except letters, digits and `-._~`.
    ///
    /// The first byte is also escaped if readers would otherwise skip the folder or read its value as NULL.
    static func escaped(_ text: [UInt8], isKey: Bool) -> String {
        let plain = String(decoding: text, as: UTF8.self)
        let isSpecial =
            isKey
            ? [".", "_", "part-"].contains(where: plain.hasPrefix) : plain.uppercased() == "NULL" || plain == Self.null
        let keepsUnicode = !Self.needsUnicodeEscapes(text, isKey: isKey)
        var result: [UInt8] = []
        for (index, byte) in text.enumerated() {
            let character = Character(Unicode.Scalar(byte))
            let isSafe =
                character.isASCII
                ? character.isLetter || character.isNumber || "-._~".contains(character) : keepsUnicode
            let escape = { (byte < 16 ? "%0" : "%") + String(byte, radix: 16, uppercase: true) }
            result += isSafe && !(isSpecial && index == 0) ? [byte] : Array(escape().utf8)
        }
        return String(decoding: result, as: UTF8.self)
    }

    /// Returns whether characters outside ASCII must be escaped, although Spark decodes each escape as one character.
    ///
    /// Swift and some file systems treat canonically equivalent paths as equal, so only the composed form (NFC) is
    /// safe. The text must also have no control character, and must not combine with the separators around it.
    fileprivate static func needsUnicodeEscapes(_ text: [UInt8], isKey: Bool) -> Bool {
        guard text.contains(where: { $0 >= 0x80 }) else { return false }
        guard let plain = String(validating: text, as: UTF8.self) else { return true }
        let path = (isKey ? "/" : "/=") + plain + "/"
        return !path._nfc.elementsEqual(path.unicodeScalars) || path.first != "/" || path.last != "/"
            || plain.unicodeScalars.contains { (0x80...0x9F).contains($0.value) }
    }

    fileprivate static let null = "__HIVE_DEFAULT_PARTITION__"
}

/// An encoder that sorts rows by folder, and then writes the files one at a time as ``FolderFrame``s.
///
/// All folders therefore share the memory of one sort, which can spill to disk, and each folder gets a single file.
private final class PartitionedEncoder: TableEncoder {
    private let partitioning: Partitioning
    private let context: OperatorContext

    /// The sorter for the rows, each of which is prefixed with its partition keys as text.
    private let sort: ExternalSort

    init(_ partitioning: Partitioning, _ context: OperatorContext) {
        let (keys, stored) = (partitioning.keys, partitioning.stored)
        let schema = SortSchema(
            storages: keys.map { _ in .bytes } + stored.map { partitioning.fields[$0].type.storage },
            keys: Array(keys.indices),
            orders: keys.map { _ in KeyOrder() }
        )
        self.partitioning = partitioning
        self.context = context
        self.sort = ExternalSort(schema, allowanceBytes: context.memory.operatorBytes, context: context)
    }

    func encode(_ batch: ColumnBatch, to output: (Bytes) throws(QueryError) -> Void) throws(QueryError) {
        guard batch.count > 0 else { return }
        let keys = self.partitioning.keys.map {
            TextConversion.format(batch.columns[$0], self.partitioning.fields[$0].type)
        }
        try self.sort.append(ColumnBatch(keys + self.partitioning.stored.map { batch.columns[$0] }, count: batch.count))
    }

    func finish(to output: (Bytes) throws(QueryError) -> Void) throws(QueryError) {
        func send(_ bytes: Bytes, isFolder: Bool) throws(QueryError) {
            let header = Buffer(copying: FolderFrame.header(byteCount: bytes.count, isFolder: isFolder))
            defer { extendLifetime(header) }
            try output(header.bytes)
            try output(bytes)
        }
        func content(_ bytes: Bytes) throws(QueryError) { try send(bytes, isFolder: false) }
        let (keyCount, columns) = (self.partitioning.keys.count, Array(self.partitioning.fields.indices))
        let next = try self.sort.finish().read(columns)
        var current: (folder: String, encoder: any TableEncoder)?
        while let batch = try next() {
            let keys = Array(batch.columns.prefix(keyCount))
            let rows = batch.selecting(columns: Array(columns.dropFirst(keyCount)))
            var start = 0
            while start < batch.count {
                try self.context.checkCancellation()
                let (folder, end) = (try self.partitioning.folder(keys, at: start), Self.endOfRun(keys, from: start))
                if folder != current?.folder {
                    try current?.encoder.finish(to: content)
                    let name = Buffer(copying: Array(folder.utf8))
                    defer { extendLifetime(name) }
                    try send(name.bytes, isFolder: true)
                    current = (folder, try self.partitioning.makeFileEncoder())
                }
                try current?.encoder.encode(rows[start..<end], to: content)
                start = end
            }
        }
        try current?.encoder.finish(to: content)
    }

    /// Returns the first row after `start` whose keys are different.
    private static func endOfRun(_ keys: [Column], from start: Int) -> Int {
        var end = keys[0].count
        for key in keys {
            let (texts, isNull) = (key.texts, key.isNull(start))
            var row = start + 1
            while row < end, key.isNull(row) == isNull, isNull || texts[row].equals(texts[start]) { row += 1 }
            end = row
        }
        return end
    }
}

extension Partitioning {
    /// The keys of the folders, as they appear in their names.
    package var folderKeys: [String] { self.keys.map { Self.escaped(Array(self.fields[$0].name.utf8), isKey: true) } }

    /// Divides the rows of a stream's batch among their folders, keeping their order.
    package func folders(of batch: ColumnBatch) throws(QueryError) -> [(path: String, rows: Selection)] {
        let keys = self.keys.map { TextConversion.format(batch.columns[$0], self.fields[$0].type) }
        let hashes = RowHashes(of: keys, count: batch.count)
        defer { extendLifetime((keys, hashes)) }
        func isSame(_ first: Int, _ second: Int) -> Bool {
            keys.allSatisfy {
                $0.isNull(first) == $0.isNull(second) && ($0.isNull(first) || $0.texts[first].equals($0.texts[second]))
            }
        }
        var (groups, numbers) = ([[Int]](), [UInt64: Int]())
        nextRow: for row in 0..<batch.count {
            var hash = hashes.values[row]
            while let number = numbers[hash] {
                if isSame(groups[number][0], row) {
                    groups[number].append(row)
                    continue nextRow
                }
                hash &+= 1
            }
            numbers[hash] = groups.count
            groups.append([row])
        }
        return try groups.map { rows throws(QueryError) in (try self.folder(keys, at: rows[0]), Selection(rows)) }
    }

    fileprivate func folder(_ keys: [Column], at row: Int) throws(QueryError) -> String {
        try zip(keys, self.keys).map { column, key throws(QueryError) in
            let (name, text) = (self.fields[key].name, column.texts.bytes(at: row))
            let start = text[0..<min(text.count, FolderFrame.nameBytesLimit)].array
            let value = column.isNull(row) ? Self.null : Self.escaped(start, isKey: false)
            let folder = "\(Self.escaped(Array(name.utf8), isKey: true))=\(value)"
            guard folder.utf8.count <= FolderFrame.nameBytesLimit else {
                let message =
                    "cannot partition by '\(name)': the folder for '\(text.excerpt)' would have a name of more than "
                    + "\(FolderFrame.nameBytesLimit) bytes, including escapes"
                throw QueryError("invalid-value", message, help: "partition by a prefix or a hash of the value")
            }
            if value.isEmpty {
                let text = "Spark cannot read a directory with the folder '\(folder)', which holds empty strings; "
                self.warnings?.report(
                    text + "if Spark must read it, use nullif(\(name), '')",
                    about: folder
                )
            } else if Self.needsUnicodeEscapes(start, isKey: false) {
                let text =
                    "Spark would misread the folder '\(folder)', whose value is not printable text in Unicode NFC"
                self.warnings?.report(text, about: name)
            }
            return folder
        }.joined(separator: "/")
    }
}

extension FormatCatalog {
    /// Returns the partitioning that the option `partition_by` specifies for a stream, which encodes its own files.
    package func partitioning(
        by option: TableOption,
        fields: [Field],
        format: String
    ) throws(QueryError) -> Partitioning {
        let options = try FormatOptions(["partition_by": option], known: Self.destinationOptions, for: "writing")
        let names = options.texts("partition_by") ?? []
        return try Partitioning(by: names, fields: fields, warnings: TableWarnings(self.warn)) { stored in
            { () throws(QueryError) in try self.makeEncoder(format: format, fields: stored) }
        }
    }
}
