package import Columns
package import ConnectorKit
internal import PythonProtocol
internal import TableFormats
package import TableKit
internal import CoreTypes

/// The connector of `python-table`, whose sources and sinks are Python classes.
package struct PythonConnector: TableConnector, OptionTranslator {
    private static let traits = ConnectorTraits(sqlNames: ["python"]) {
        ($0.argumentOption, $0.hasTypedRows, $0.hasUpserts) = ("class", true, true)
        $0.newJobInput = { (try? PythonClass($0).methods())?.contains("acknowledge") == true ? .unacknowledged : .all }
    }

    package let declarations: [ConnectorDeclaration] = [
        Self.declaration(
            as: [.batchSource, .streamSource],
            OptionDeclaration.typedValues + OptionDeclaration.binaryValues + [OptionDeclaration("follow", .boolean)]
        ),
        Self.declaration(
            as: [.batchSink, .streamSink],
            [OptionDeclaration("exactly-once", .boolean), OptionDeclaration("key", .texts("the name of a column"))]
        ),
    ]

    package let tableOptions: [String] = ["properties", "timeout", "follow", "exactly_once", "code"]
    package var hasDefaults: Bool { false }

    private let context: ConnectorContext

    package init(_ context: ConnectorContext) { self.context = context }

    private static func declaration(as roles: [ConnectorRole], _ options: [OptionDeclaration]) -> ConnectorDeclaration {
        let properties = SettingRule.map(example: #"{"name" "events"}"#) { name, value in
            PythonClass.text(of: value) == nil ? "needs a string, a number or a boolean as the value of \(name)" : nil
        }
        return ConnectorDeclaration(
            "python-table",
            as: roles,
            arguments: ArgumentsDeclaration("a class, such as \"queues.py:Subscription\"", count: 1...1),
            options: options + [
                OptionDeclaration("properties", properties), OptionDeclaration("timeout", .duration),
                OptionDeclaration("columns", OutputColumn.rule), OptionDeclaration("code", .text("the embedded files")),
            ]
        ).with(self.traits)
    }

    package func translate(_ table: inout TableOptions) throws(QueryError) {
        table.isUnbounded = table.rest["follow"]?.text.flatMap { TableOptions.flags[$0.lowercased()] } ?? false
    }

    private func pythonClass(_ call: ConnectorSettings, as role: ConnectorRole) throws(QueryError) -> PythonClass {
        do { _ = try self.accepts(call, as: role) } catch { throw QueryError(error) }
        if !role.isSource, let refusal = self.context.writeRefusal { throw QueryError(call.error(refusal)) }
        return try PythonClass(call)
    }

    package func schema(
        of call: ConnectorSettings,
        declared: RowSchema?,
        isWritten: Bool
    ) throws(QueryError) -> RowSchema {
        let found: PythonClass = try self.pythonClass(call, as: isWritten ? .batchSink : .batchSource)
        if let declared { return declared }
        let fields: [Field] = if let given = TypedRecords.columns(of: call) { given } else { try found.fields() }
        let key: [Int] = try (call.texts("key") ?? []).map { name throws(QueryError) in
            guard let index = fields.firstIndex(where: { $0.name == name }) else {
                let help: String = "its columns are \(fields.map(\.name).joined(separator: ", "))"
                throw QueryError("unknown-column", "\(found.subject) has no column '\(name)' for its key", help: help)
            }
            return index
        }
        return RowSchema(fields: fields, primaryKey: key)
    }

    package func open(
        _ call: ConnectorSettings,
        as schema: RowSchema
    ) throws(QueryError) -> (table: any Table, description: [UInt8]) {
        guard call.boolean("follow") != true else {
            let help: String = "run the query as a stream, or remove the option follow"
            throw QueryError("unsupported", "a batch query cannot read a followed Python table", help: help)
        }
        return (PythonTable(try self.pythonClass(call, as: .batchSource), schema), [])
    }

    package func hasNamedSplits(_ call: ConnectorSettings) -> Bool {
        (try? PythonClass(call).methods())?.contains("splits") == true
    }

    /// Creates the source of a stream in FluentAI; a bounded table is read through ``open(_:as:)``.
    package func makeSource(_ call: ConnectorSettings) throws(ConnectorError) -> (any Source)? {
        guard call.boolean("follow") == true else { return nil }
        do throws(QueryError) {
            let schema: RowSchema = try self.schema(of: call, declared: nil, isWritten: false)
            return try self.source(call, schema, isForRecords: true)
        } catch {
            throw ConnectorError(error)
        }
    }

    package func makeSource(
        _ call: ConnectorSettings,
        reading fields: [Int],
        of schema: RowSchema
    ) throws(ConnectorError) -> (any Source)? {
        do { return try self.source(call, schema, isForRecords: false) } catch { throw ConnectorError(error) }
    }

    private func source(
        _ call: ConnectorSettings,
        _ schema: RowSchema,
        isForRecords: Bool
    ) throws(QueryError) -> PythonSource {
        // A trial run must not take messages from a queue.
        let acknowledges: Bool = self.context.writeRefusal == nil
        let found: PythonClass = try self.pythonClass(call, as: .streamSource)
        return try PythonSource(found, schema, isForRecords: isForRecords, mayAcknowledge: acknowledges)
    }

    package func guarantee(of call: ConnectorSettings, isWritten: Bool) -> String? {
        guard let found = try? PythonClass(call) else { return nil }
        let schema = RowSchema(fields: [], primaryKey: [])
        return isWritten
            ? (try? PythonStreamSink(found, schema))?.summary
            : (try? PythonSource(found, schema, isForRecords: false, mayAcknowledge: true))?.summary
    }

    package func makeSink(_ call: ConnectorSettings, writing schema: RowSchema) throws(QueryError) -> any RowSink {
        PythonBatchSink(try PythonStreamSink(try self.pythonClass(call, as: .batchSink), schema))
    }

    package func makeStreamSink(
        _ call: ConnectorSettings,
        writing schema: RowSchema
    ) throws(QueryError) -> any RowStreamSink {
        try PythonStreamSink(try self.pythonClass(call, as: .streamSink), schema)
    }
}
