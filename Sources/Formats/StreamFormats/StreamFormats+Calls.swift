package import Columns
package import ConnectorKit
internal import CoreTypes
package import SQLBinder
internal import TableFormats
internal import TableKit

extension StreamFormats {
    /// Returns the call with which a FluentAI program reads or writes the records of a table.
    package func programCall(
        _ reference: TableReference,
        fields: [Field],
        isWritten: Bool
    ) throws(QueryError) -> ConnectorSettings {
        func refusal(_ subject: String) -> QueryError {
            let message = "the table '\(reference.tableName ?? "")' has \(subject), which only SQL supports"
            return QueryError("unsupported", message, help: "use it in (sql …) or in a SQL file")
        }
        var options = try self.options(of: reference)
        let role: ConnectorRole = isWritten ? .streamSink : .batchSource
        guard !options.traits.hasTypedRows else { return options.call(as: role) }
        guard !options.isDebezium, reference.primaryKey.isEmpty || !options.traits.hasUpserts else {
            throw refusal("rows that update")
        }
        guard options.messages.keyFields.isEmpty else { throw refusal("the option key_fields") }
        let format = options.format ?? Self.format(ofPath: reference.isOfFiles ? options.paths.first : nil)
        var own = try options.takeOptions(ofFormat: format)
        var added: [String: SettingValue] = ["format": .string(format == "tsv" ? "csv" : format)]
        if !isWritten { added.merge(options.followSettings) { $1 } }
        if format == "csv" || format == "tsv" {
            let given = ["delim", "sep", "delimiter", "separator"].compactMap { own.removeValue(forKey: $0)?.text }
                .first
            added["separator"] = (given ?? (format == "tsv" ? "\t" : nil)).map { .string($0 == "\\t" ? "\t" : $0) }
            let header = own.removeValue(forKey: "header")?.text.flatMap { StreamOptions.flags[$0.lowercased()] }
            guard reference.isOfFiles, !isWritten, header != false else { throw refusal("CSV columns by position") }
            let types = fields.map { field -> (String, SettingValue) in
                let other = field.type.isNumeric ? "float" : field.type == .boolean ? "boolean" : "string"
                return (field.name, .string(field.type.isInteger ? "integer" : other))
            }
            (added["header"], added["types"]) = (.boolean(true), .map(Dictionary(types) { $1 }))
        }
        if let name = own.keys.min() { throw refusal("the option \(name)") }
        return options.call(as: role, adding: added)
    }
}
