package import Columns
package import ConnectorKit
package import SQLBinder
internal import TableKit

extension FormatCatalog {
    /// Throws if a FluentAI stream adds typed files that could not be read together with the directory's last file.
    package func checkColumns(appendedBy call: ConnectorSettings) throws(ConnectorError) {
        guard call.boolean("append") == true, let format = call.text("format"),
            case .string(let path)? = call.arguments.first,
            let fields = try? TypedRecords.storedFields(of: call)
        else { return }
        let reference = TableReference(paths: [path], options: ["append": TableOption(.text("true"))])
        do { try self.checkColumns(fields, appendedTo: reference, format: format) } catch {
            throw ConnectorError(error)
        }
    }

    /// Throws if new typed files could not be read together with the last file of their directory.
    ///
    /// Readers match columns by name, so a renamed column would read as NULL in one part of the files.
    package func checkColumns(
        _ fields: [Field],
        appendedTo reference: TableReference,
        format: String
    ) throws(QueryError) {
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
        var problem: String?
        if let added = places.firstIndex(of: nil), let removed = existing.indices.first(where: { !places.contains($0) })
        {
            problem = "it has the column '\(existing[removed].name)', but the new rows have '\(fields[added].name)'"
        }
        for case (let field, let place?) in zip(fields, places) where !Self.unites(existing[place].type, field.type) {
            problem = "its column '\(field.name)' is \(existing[place].type), but that of the new rows is \(field.type)"
        }
        guard let problem else { return }
        let help: String = "write the columns with their existing names and types, or write to another directory"
        throw QueryError("incompatible-schema", "cannot add files beside '\(path)': \(problem)", help: help)
    }

    /// Returns whether one column can hold the values of both types.
    private static func unites(_ old: SQLType, _ new: SQLType) -> Bool {
        func isDocument(_ type: SQLType) -> Bool { type.isNested || type == .json }
        let groups: [Set<SQLType>] = [[.date, .timestamp, .timestamptz], [.json, .text]]
        return old == new || old == .null || new == .null || old.isNumeric && new.isNumeric
            || isDocument(old) && isDocument(new) || groups.contains { $0.isSuperset(of: [old, new]) }
    }
}
