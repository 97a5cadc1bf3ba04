package import Columns
internal import ConnectorKit
internal import Expressions
internal import WireFormat

/// The columns that a SQL stream reads from followed Parquet files, which may be decoded on another node.
package struct FollowedColumns {
    /// All columns of the table, and the indices of those that the query reads.
    let fields: [Field]
    let read: [Int]

    /// Whether folder names such as `day=2024-03-05` supply the columns that a file lacks.
    private let readsFolders: Bool

    /// Whether a missing column is NULL even if the file has another one in its place.
    private let unitesByName: Bool

    package init(_ fields: [Field], read: [Int], readsFolders: Bool, unitesByName: Bool) {
        self.unitesByName = unitesByName
        (self.fields, self.read, self.readsFolders) = (fields, read, readsFolders)
    }

    /// The value of ``FileDecoding/columnsOption``, which has two hexadecimal digits for each byte.
    package var text: String {
        var writer = MessageWriter()
        writer.write(self.fields) { field, writer in field.write(to: &writer) }
        writer.write(self.read) { index, writer in writer.write(UInt32(index)) }
        writer.write(self.readsFolders)
        if self.unitesByName { writer.write(true) }
        return writer.bytes.map { ($0 < 16 ? "0" : "") + String($0, radix: 16) }.joined()
    }

    init(_ text: String) throws(QueryError) {
        let digits = text.compactMap(\.hexDigitValue)
        let bytes = stride(from: 1, to: digits.count, by: 2).map {
            UInt8(truncatingIfNeeded: digits[$0 - 1] << 4 | digits[$0])
        }
        var reader = MessageReader(bytes)
        self = try reader.described { reader throws(MessageError) in
            let fields = try reader.readArray(Field.init(from:))
            let read = try reader.readArray { reader throws(MessageError) in Int(try reader.read(UInt32.self)) }
            let readsFolders = try reader.readFlag()
            return FollowedColumns(
                fields,
                read: read.filter(fields.indices.contains),
                readsFolders: readsFolders,
                unitesByName: reader.count > 0 ? try reader.readFlag() : false
            )
        }
    }

    /// Returns a file as a table with the declared columns, which are NULL if neither the file nor its path has them.
    func table(_ stored: any Table, of source: any Source, _ decoding: FileDecoding) throws(QueryError) -> any Table {
        let (path, names) = (decoding.place.file, stored.fields.map(\.name))
        let places = names.places(of: self.fields.map(\.name))
        let keys = self.readsFolders ? decoding.place.folders.map(\.key) : []
        let origins = zip(self.fields, places).map { field, place -> ProjectedTable.Origin in
            place.map { .stored($0) } ?? .folder(keys.first { $0.lowercased() == field.name.lowercased() } ?? "")
        }
        let missing = origins.indices.filter { if case .folder("") = origins[$0] { true } else { false } }
        let help = "the file has the columns \(names.listed)"
        guard missing.isEmpty || places.contains(where: { $0 != nil }) else {
            throw QueryError("unknown-column", "cannot read '\(path)': it has none of the table's columns", help: help)
        }
        for index in self.read {
            let field = self.fields[index]
            if let place = places[index] {
                try self.checkCast(from: stored.fields[place].type, to: field, in: path)
            } else if missing.contains(index) {
                let problem = "'\(path)' has no column '\(field.name)'"
                guard field.isNullable else {
                    throw QueryError("unknown-column", problem + ", which is declared NOT NULL", help: help)
                }
                guard !self.unitesByName, let other = names.indices.first(where: { !places.contains($0) }) else {
                    continue
                }
                throw QueryError(
                    "unknown-column",
                    "\(problem), but has the undeclared column '\(names[other])'",
                    help: "if the column was renamed, declare both names; set union_by_name = true to read it as NULL"
                )
            }
        }
        return ProjectedTable(stored, fields: self.fields, origins: origins, source: source, remoteFiles: [])
    }

    /// Returns whether a cast would give the members of a structure other names.
    private static func isCastByPosition(_ stored: SQLType, _ declared: SQLType) -> Bool {
        guard case .structure(let own) = stored, case .structure(let wanted) = declared else {
            return zip(stored.children, declared.children).contains(where: self.isCastByPosition)
        }
        let pairs = zip(wanted, own.map(\.name).places(of: wanted.map(\.name))).compactMap { member, place in
            place.map { (own[$0].type, member.type) }
        }
        return pairs.isEmpty || pairs.contains(where: self.isCastByPosition)
    }

    private func checkCast(from type: SQLType, to field: Field, in path: String) throws(QueryError) {
        guard type != field.type else { return }
        do throws(QueryError) {
            guard !Self.isCastByPosition(type, field.type) else {
                throw QueryError("type-mismatch", "its type \(type) has none of the members of \(field.type)")
            }
            _ = try Expression.makeCast(.column(0, type), to: field.type)
        } catch {
            let message = "cannot read the column '\(field.name)' of '\(path)': \(error.message)"
            throw QueryError(error.code, message, help: "remove the file, or declare another type for the column")
        }
    }
}
