package import Columns
internal import ConnectorKit
internal import CoreTypes
package import SQLBinder
internal import StreamQuery
package import TableFormats
internal import TableKit

extension StreamFormats {
    /// The connectors of topics, each of which has a table function such as `read_kafka`.
    package var topicConnectors: [String] {
        let traits = self.connectors.listed.flatMap(\.declarations).map(\.traits)
        return traits.filter { $0.resource == .messages }.compactMap(\.sqlNames.first)
    }

    /// The connectors of bounded, typed tables, each of which has a table function `NAME_scan`.
    package var tableConnectors: [String] {
        let traits = self.connectors.listed.flatMap(\.declarations).map(\.traits)
        return traits.filter { $0.hasTypedRows && !$0.isUnbounded }.compactMap(\.sqlNames.first)
    }

    package func hasEnd(_ reference: TableReference) -> Bool {
        (try? self.options(of: reference))?.isUnbounded == false
    }

    /// Returns the columns that the format of a topic provides or infers, unless the table declares its own.
    func topicSchema(of reference: TableReference) throws(QueryError) -> RowSchema? {
        guard reference.fields == nil, self.formats.connector(of: reference).traits.resource == .messages else {
            return nil
        }
        var options = try self.options(of: reference)
        let format = options.format ?? "json"
        let text = TextFormat(catalog: self.formats, given: try options.takeOptions(ofFormat: format))
        let source: any Source
        do { source = try self.connectors.makeSource(options.call(as: .batchSource)) } catch { throw QueryError(error) }
        let layout = try self.layout([], format: format, text: text, options, summary: source.summary)
        // Debezium's JSON does not show which numbers are times, and which strings are decimals.
        guard let log = source.capabilities.log, layout.envelope == nil || !(layout.values is TextCodec),
            var fields = try self.fields(of: log, layout, isBounded: !options.isUnbounded)
        else { return nil }
        if layout.envelope != nil {
            guard let members = fields.first(where: { $0.name == "after" })?.type.members else { return nil }
            fields = members.map { Field($0.name, $0.type) }
        }
        for declared in reference.fieldTypes {
            let index = fields.firstIndex { $0.name.lowercased() == declared.name.lowercased() }
            if let index { fields[index] = Field(fields[index].name, declared.type) } else { fields.append(declared) }
        }
        return RowSchema(fields: fields)
    }

    /// Returns the columns of the values, or a placeholder if a batch query has no message to infer them from.
    private func fields(of log: any LogSource, _ layout: MessageLayout, isBounded: Bool) throws(QueryError) -> [Field]?
    {
        do { return try layout.values.fields(of: log, .value) } catch {
            guard isBounded, error.code == "missing-option", (try? log.sample(.value))?.isEmpty == true else {
                throw error
            }
            layout.warn("\(log.summary) has no messages to infer columns from, so its only column is 'value'")
            return [Field("value", .json)]
        }
    }

    /// Returns the destination of a batch query that writes to a topic, or nil for any other table.
    package func topicDestination(
        _ reference: TableReference,
        fields: [Field],
        primaryKey: [Int]
    ) throws(QueryError) -> TableDestination? {
        guard self.formats.connector(of: reference).traits.resource == .messages else { return nil }
        let destination = try self.destination(reference, fields: fields, primaryKey: primaryKey)
        let sink: any StreamSink
        do { sink = try self.connectors.makeStreamSink(destination.sinkSettings) } catch { throw QueryError(error) }
        return TableDestination(SpooledSink(sink) { { FrameEncoder.decode($0, into: $1) } }) { () throws(QueryError) in
            FrameEncoder(try destination.makeEncoder(mode: .append, form: .messages))
        }
    }
}

extension MessageCodec {
    func fields(of source: any LogSource, _ part: MessageContext.Part) throws(QueryError) -> [Field]? {
        try self.fields { () throws(QueryError) in
            do throws(ConnectorError) { return try source.sample(part) } catch { throw QueryError(error) }
        }
    }
}
