package import Columns
package import ConnectorKit

/// An entry of the connector catalogue that adds formats to all connectors of messages.
package struct MessageFormats: ConnectorFactory {
    package let formats: [any MessageFormat]

    package init(_ formats: [any MessageFormat]) { self.formats = formats }

    package var declarations: [ConnectorDeclaration] { [] }

    package func makeSource(_ call: ConnectorSettings) -> (any Source)? { nil }
    package func makeSink(_ call: ConnectorSettings) -> (any Sink)? { nil }
}

/// A connector whose source delivers messages in a format of its own, so that its tables have no option `format`.
package protocol NativeFormatConnector: ConnectorFactory {
    func nativeCodec(_ call: ConnectorSettings) throws(QueryError) -> any MessageCodec
}
