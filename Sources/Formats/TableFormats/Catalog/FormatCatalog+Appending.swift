package import Columns
package import ConnectorKit
package import SQLBinder

extension FormatCatalog {
    /// Warns if a FluentAI stream adds typed files to a directory whose last file has other columns.
    package func warnOfOtherColumns(appendedBy call: ConnectorSettings) {
        guard call.boolean("append") == true, let format = call.text("format"),
            case .string(let path)? = call.arguments.first,
            let fields = try? TypedRecords.storedFields(of: call)
        else { return }
        let reference = TableReference(paths: [path], options: ["append": TableOption(.text("true"))])
        self.warnOfOtherColumns(fields, in: reference, format: format)
    }

    /// Warns if typed files are added to a directory whose last file has other columns.
    ///
    /// Readers match columns by name, so a renamed column would read as NULL in one part of the files.
    package func warnOfOtherColumns(_ fields: [Field], in reference: TableReference, format: String) {
        let keepsFiles =
            reference.isEnabled("append") || reference.updateOption != nil && reference.options["partition_by"] != nil
        // A directory that is missing or unreadable is left for the sink to judge.
        guard keepsFiles, Self.isTyped(format), let call = Self.filesCall(of: reference),
            let files = try? self.connectors.makeSource(call).enumerateSplits(
                framing: .whole(lengthLimit: .max),
                targetBytes: .max
            ),
            let path = files.lazy.map(\.resource).filter({ Self.formatName(ofPath: $0) == format }).max()
        else { return }
        var file = reference
        (file.paths, file.format, file.fields, file.fieldTypes) = ([path], format, nil, [])
        file.options = ["hive_partitioning": TableOption(.text("false"))]
        guard let existing = try? FormatCatalog(connectors: self.connectors).table(file).fields else { return }
        let places = existing.map(\.name).places(of: fields.map(\.name))
        var differences = existing.indices.filter { !places.contains($0) }.map {
            "'\(existing[$0].name)' will be NULL in the new rows"
        }
        for (field, place) in zip(fields, places) {
            guard let place else {
                differences.append("'\(field.name)' will be NULL in the old rows")
                continue
            }
            let old = existing[place].type
            guard old != field.type, !(old.isInteger && field.type.isInteger), field.type != .null else { continue }
            differences.append("'\(field.name)' is \(field.type) instead of \(old)")
        }
        guard !differences.isEmpty else { return }
        self.warn("the new files have other columns than '\(path)': \(differences.joined(separator: ", "))")
    }
}
