package import Columns
package import ConnectorKit
internal import RecordCodecs
package import TableKit
internal import WireFormat

/// A message format whose schemas come from a file or from a registry.
package struct SchemaFormat: MessageFormat {
    package let names: [String]
    package let options: [OptionDeclaration]
    package let selectingOption: String?
    private let make: @Sendable (MessageContext) throws(QueryError) -> any MessageCodec

    /// Returns Avro, Protobuf and JSON with a registry's frame.
    package static func all(_ context: ConnectorContext) -> [any MessageFormat] {
        let registry = [
            OptionDeclaration("registry", .text("a URL")), OptionDeclaration("registry-password", .text("a password")),
            OptionDeclaration("registry-user", .text("a user name")),
        ]
        let common =
            registry + [OptionDeclaration("schema", .text("a path")), OptionDeclaration("subject", .text("a subject"))]
        let (avro, protobuf) = (
            common + [
                OptionDeclaration("register", .boolean), OptionDeclaration("unions", .word(AvroSchema.unionForms)),
            ],
            common + [OptionDeclaration("message", .text("a message type"))]
        )
        return [
            SchemaFormat(names: ["avro", "avro-confluent"], options: avro, selectingOption: nil) {
                message throws(QueryError) in
                try SchemaCodec<AvroSchema>(message, context)
            },
            SchemaFormat(names: ["protobuf"], options: protobuf, selectingOption: nil) { message throws(QueryError) in
                try SchemaCodec<ProtobufSchema>(message, context)
            },
            SchemaFormat(names: ["json"], options: registry, selectingOption: "registry") {
                message throws(QueryError) in
                try FramedJSONCodec(message)
            },
        ]
    }

    package func makeCodec(_ context: MessageContext) throws(QueryError) -> any MessageCodec { try self.make(context) }
}

/// The differences between the schemas of Avro and Protobuf.
protocol MessageSchema: Sendable {
    /// The name of the format in a registry.
    static var registryType: String { get }

    /// Whether a schema is a compiled file of several message types, of which a frame selects one.
    static var hasMessageTypes: Bool { get }

    init(file: [UInt8]) throws(QueryError)
    init(registered texts: [String]) throws(QueryError)

    /// Returns the schema with a value of the option `unions`.
    func with(unions form: String?) -> Self

    /// Checks that a frame names the selected message type of a schema file.
    func confirmType(in frame: SchemaFrame, message: String?) throws(QueryError)

    /// Returns the columns of the message type that the frame or otherwise the option `message` selects.
    func fields(_ frame: SchemaFrame, message: String?) throws(QueryError) -> [Field]

    func makeDecoder(
        _ frame: SchemaFrame,
        message: String?,
        reader: (schema: Self?, isStrict: Bool),
        fields: [Field],
        valueName: String,
        exactNames: Set<String>
    ) throws(QueryError) -> any BinaryDecoder
}

extension AvroSchema: MessageSchema {
    static var registryType: String { "AVRO" }
    static var hasMessageTypes: Bool { false }

    init(file: [UInt8]) throws(QueryError) { try self.init(parsing: file) }

    init(registered texts: [String]) throws(QueryError) {
        let documents = try texts.map { text throws(QueryError) in try JSONValue(parsing: Array(text.utf8)) }
        try self.init(documents.last ?? .null, references: documents.dropLast())
    }

    func confirmType(in frame: SchemaFrame, message: String?) {}

    func fields(_ frame: SchemaFrame, message: String?) throws(QueryError) -> [Field] { try self.fields() }

    func makeDecoder(
        _ frame: SchemaFrame,
        message: String?,
        reader: (schema: Self?, isStrict: Bool),
        fields: [Field],
        valueName: String,
        exactNames: Set<String>
    ) throws(QueryError) -> any BinaryDecoder {
        try AvroDecoder(
            writer: self,
            reader: reader.schema,
            isStrict: reader.isStrict,
            isFramed: frame.byteCount > 0,
            fields: fields,
            valueName: valueName,
            exactNames: exactNames
        )
    }
}

extension ProtobufSchema: MessageSchema {
    static var registryType: String { "PROTOBUF" }
    static var hasMessageTypes: Bool { true }

    init(file: [UInt8]) throws(QueryError) { try self.init(descriptorSet: file) }

    func with(unions form: String?) -> Self { self }

    init(registered texts: [String]) throws(QueryError) { try self.init(files: texts.map(Self.decode(base64:))) }

    private static func decode(base64 text: String) throws(QueryError) -> [UInt8] {
        var (bytes, bits, count) = ([UInt8](), 0, 0)
        for byte in text.utf8 where byte != UInt8(ascii: "=") {
            guard let digit = TextCursor.base64Value(byte) else {
                throw QueryError(
                    "invalid-schema",
                    "the registry does not support format=serialized",
                    help: RegistryClient.descriptorAdvice
                )
            }
            (bits, count) = (bits << 6 | Int(digit), count % 8 + 6)
            if count >= 8 { bytes.append(UInt8(truncatingIfNeeded: bits >> (count - 8))) }
        }
        return bytes
    }

    private func type(_ frame: SchemaFrame, message: String?) throws(QueryError) -> Int {
        guard frame.byteCount > 0 else { return try self.message(named: message) }
        guard let type = self.message(at: frame.indexes) else {
            throw QueryError("unknown-schema", "the schema \(frame.name) has no message type at \(frame.indexes)")
        }
        if let message, !".\(self.name(of: type))".hasSuffix("." + message.drop { $0 == "." }) {
            throw self.otherType(type, expected: message)
        }
        return type
    }

    func confirmType(in frame: SchemaFrame, message: String?) throws(QueryError) {
        let selected = try self.message(named: message)
        guard let type = self.message(at: frame.indexes, inFileOf: selected) else {
            let problem: String = "the message names a type at \(frame.indexes) that the descriptor set lacks"
            throw QueryError("unknown-schema", problem + "; compile the descriptor set from the producer's file")
        }
        guard type == selected else { throw self.otherType(type, expected: self.name(of: selected)) }
    }

    /// Returns the error that makes a message of another type malformed, so that it can be skipped and counted.
    private func otherType(_ type: Int, expected: String) -> QueryError {
        QueryError("unknown-schema", "the message has the type '\(self.name(of: type))' instead of '\(expected)'")
    }

    func fields(_ frame: SchemaFrame, message: String?) throws(QueryError) -> [Field] {
        try self.fields(of: self.type(frame, message: message))
    }

    func makeDecoder(
        _ frame: SchemaFrame,
        message: String?,
        reader: (schema: Self?, isStrict: Bool),
        fields: [Field],
        valueName: String,
        exactNames: Set<String>
    ) throws(QueryError) -> any BinaryDecoder {
        try ProtobufDecoder(
            self,
            message: self.type(frame, message: message),
            reader: reader.schema,
            fields: fields,
            exactNames: exactNames
        )
    }
}
