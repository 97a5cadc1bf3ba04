internal import Columns
package import ConnectorKit
internal import CoreTypes

/// The columns that are derived from the paths of a table's files.
struct PathColumns {
    /// The partition columns from Hive-style directory names such as `day=2024-03-05`.
    var folders: [Field] = []

    /// The name of the column that holds the file path, if one was requested.
    var fileName: String?

    /// Splits the declared columns into those that must come from the files and those that may come from their paths.
    func stored(of columns: DeclaredColumns) -> DeclaredColumns {
        let names = Set(self.folders.map { $0.name.lowercased() } + [self.fileName?.lowercased()])
        let isStored = { (field: Field) in !names.contains(field.name.lowercased()) }
        return DeclaredColumns(fields: columns.fields?.filter(isStored), types: columns.types.filter(isStored))
    }

    /// Returns a table with the declared columns or, if none are declared, the file columns followed by the path
    /// columns.
    func table(
        _ stored: any Table,
        columns: DeclaredColumns,
        source: any Source,
        remoteFiles: [String] = []
    ) throws(QueryError) -> any Table {
        var fields = stored.fields
        var origins = fields.indices.map { ProjectedTable.Origin.stored($0) }
        let taken = Set(fields.map { $0.name.lowercased() })
        for folder in self.folders where !taken.contains(folder.name.lowercased()) {
            fields.append(folder)
            origins.append(.folder(folder.name))
        }
        if let name = self.fileName {
            guard !fields.contains(where: { $0.name.lowercased() == name.lowercased() }) else {
                let help = "choose another name, as in filename => 'source_file'"
                throw QueryError("option-value", "the table already has a column '\(name)'", help: help)
            }
            fields.append(Field(name, .text, isNullable: false))
            origins.append(.fileName)
        }
        let names = fields.map(\.name)
        for (index, type) in try columns.types(of: names).enumerated() {
            fields[index].type = type ?? fields[index].type
        }
        if let declared = columns.fields {
            var places: [Int] = []
            for (field, place) in zip(declared, names.places(of: declared.map(\.name))) {
                guard let place else { throw names.unknownColumn(field.name, in: "the table") }
                places.append(place)
            }
            let addsFileName = self.fileName != nil && !places.contains(names.count - 1)
            fields = declared + (addsFileName ? [fields[names.count - 1]] : [])
            origins = places.map { origins[$0] } + (addsFileName ? [.fileName] : [])
        }
        return fields == stored.fields
            ? stored
            : ProjectedTable(stored, fields: fields, origins: origins, source: source, remoteFiles: remoteFiles)
    }

    /// Returns the partition columns found in the directory names.
    ///
    /// If `isEnabled` is nil, they are used only if all files have the same partition keys.
    static func folders(of input: TableInput, isEnabled: Bool?) throws(QueryError) -> [Field] {
        guard isEnabled != false, input.isFiles else { return [] }
        var keys: [String] = []
        var values: [String: Set<String>] = [:]
        for (index, file) in try input.files().enumerated() {
            let folders = input.source.folders(of: file.resource)
            if isEnabled == nil, index > 0, Set(folders.map(\.key)) != Set(keys) { return [] }
            for (key, value) in folders {
                if values[key] == nil { keys.append(key) }
                values[key, default: []].formUnion(value.map { [$0] } ?? [])
            }
        }
        var fields: [Field] = []
        for key in keys where !fields.contains(where: { $0.name.lowercased() == key.lowercased() }) {
            let texts = Column(.bytes, (values[key] ?? []).sorted().map { .text($0) })
            var (integers, times) = (TypeCandidates.integers, TypeCandidates.times)
            try integers.add(texts, options: CellOptions())
            try times.add(texts, options: CellOptions())
            // Check the type with a cast, because inference accepts more forms, such as `1.0` for an integer.
            let type = [integers.best, times.best].compactMap { $0 }.first {
                (try? TextConversion.parse(texts, as: $0, isLenient: false)) != nil
            }
            fields.append(Field(key, type ?? .text))
        }
        return fields
    }
}

extension Source {
    /// Returns the `key=value` pairs in the directory names of a file's path.
    func folders(of resource: String) -> [(key: String, value: String?)] {
        let split = Split(id: SplitID(rawValue: 0), resource: resource, start: 0, end: nil, weightBytes: 1)
        return self.place(of: split)?.folders ?? []
    }
}

extension SplitPlace {
    /// The `key=value` pairs in the directory names, as SQL reads them.
    package var folders: [(key: String, value: String?)] {
        // Older versions of DuckDB write `NULL` for a missing value, so Weir escapes the literal string `NULL`.
        let isNull = { (field: SplitPlace.Field) in
            field.value == "NULL" && "/\(self.file)".contains("/\(field.name)=NULL/")
        }
        return self.fields.map { ($0.name, isNull($0) ? nil : $0.value) }
            + self.emptyFields.map { ($0, nil) }
    }
}
