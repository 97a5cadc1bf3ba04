internal import Columns
internal import ConnectorKit
internal import Locks
internal import RecordCodecs
internal import TableKit
internal import WireFormat

/// The codec of the Avro or Protobuf values or keys of one table.
final class SchemaCodec<Schema: MessageSchema>: EvolvingCodec {
    /// The maximum number of schemas that are requested at the same time; the others are requested afterwards.
    private static var requestLimit: Int { 64 }

    /// The maximum number of missing fields that are reported.
    private static var warningLimit: Int { 32 }

    private let context: MessageContext
    private let registry: RegistryClient?

    /// The schema in the options, which is the reader's if there is a registry, and otherwise the writer's.
    private let given: Schema?
    private let subject: String
    private let schemas = Mutex<[String: Schema]>([:])

    /// The subject's latest schema when it was first needed, or the reason why it has none that can be used.
    private let latest = Mutex<Result<Schema, QueryError>?>(nil)
    private let reported = Mutex<Set<String>>([])

    /// The columns of the primary key, which may be stored only in the key of a message.
    private let keyNames = Mutex<Set<String>>([])

    /// The fields of the subject's versions that have been used.
    private let columnSets = Mutex<ColumnSets>(ColumnSets())

    /// Whether the columns came from the registry, so that a sink must not register another version for them.
    private let hasInferredFields = Atomic(false)

    init(_ message: MessageContext, _ context: ConnectorContext) throws(QueryError) {
        let settings = message.settings
        self.context = message
        let subject = settings.text("subject") ?? "\(settings.texts.first ?? "")-\(message.part)"
        self.registry = try RegistryClient(message, context, subject: subject)
        self.given = try settings.text("schema").map { option throws(QueryError) in
            try SchemaFile.load(option, Schema.init(file:)).with(unions: settings.text("unions"))
        }
        self.subject = RegistryClient.path(ofSubject: subject)
        guard self.registry == nil else { return }
        guard let given = self.given else {
            let help =
                "set the option registry to a URL, or the option \(message.part == .key ? "key_" : "")schema to a file"
            throw QueryError("missing-option", "the format '\(message.formatName)' needs a schema", help: help)
        }
        _ = try given.fields(SchemaFrame(), message: self.message)
    }

    var mayWait: Bool { self.registry != nil }
    private var message: String? { self.context.settings.text("message") }
    private var framing: MessageFraming { MessageFraming(part: self.context.part, hasIndexes: Schema.hasMessageTypes) }

    private func schema(
        at path: String,
        in registry: RegistryClient,
        wake: @escaping RegistryClient.Wake
    ) throws(QueryError) -> Schema {
        if let known = self.schemas.withLock({ $0[path] }) { return known }
        let document = try registry.document(at: path, isCompiled: Schema.hasMessageTypes, wake: wake)
        guard document.type == Schema.registryType else {
            let problem =
                "cannot use '\(self.context.summary)' as \(self.context.formatName): the schema at \(path) has another format"
            throw QueryError(
                "invalid-schema",
                problem,
                help: "use the format '\(document.type.lowercased().filter(\.isLetter))'"
            )
        }
        let schema: Schema
        do { schema = try Schema(registered: document.texts).with(unions: self.context.settings.text("unions")) } catch
        {
            throw error.prefixed(with: "cannot read the schema at \(path)")
        }
        self.schemas.withLock {
            if $0.count >= RegistryClient.cacheLimit { $0 = [:] }
            $0[path] = schema
        }
        return schema
    }

    /// Returns the schema that supplies default values and the other names of fields.
    private func reader(in registry: RegistryClient, wake: @escaping RegistryClient.Wake) throws(QueryError) -> Schema?
    {
        if let given = self.given { return given }
        if let known = self.latest.withLock({ $0 }) { return try? known.get() }
        let found = Result { () throws(QueryError) in
            try self.schema(at: self.subject + "/versions/latest", in: registry, wake: wake)
        }
        if case .failure(let error) = found, error.isPending { throw error }
        self.latest.withLock { $0 = found }
        return try? found.get()
    }

    /// The registry's refusal to send the latest schema, which matters only if a default value is needed.
    private var refusal: QueryError? {
        guard case .failure(let error)? = self.latest.withLock({ $0 }), error.code == "registry" else { return nil }
        return error.prefixed(with: "cannot find the default values of '\(self.context.summary)'")
    }

    func fields(sample: () throws(QueryError) -> [[UInt8]]) throws(QueryError) -> [Field]? {
        var fields = try self.given?.fields(SchemaFrame(), message: self.message)
        if fields == nil, let registry = self.registry {
            fields = try self.registeredFields(in: registry, sample: sample)
        }
        // A later version may make any field optional.
        for index in (fields ?? []).indices { fields?[index].isNullable = true }
        return fields
    }

    private func fields(
        at path: String,
        _ frame: SchemaFrame,
        in registry: RegistryClient
    ) throws(QueryError) -> [Field] {
        let schema = try registry.waiting { wake throws(QueryError) in
            try self.schema(at: path, in: registry, wake: wake)
        }
        return try schema.fields(frame, message: self.message)
    }

    private func registeredFields(
        in registry: RegistryClient,
        sample: () throws(QueryError) -> [[UInt8]]
    ) throws(QueryError) -> [Field] {
        self.hasInferredFields.store(true, ordering: .relaxed)
        var failure: QueryError
        do { return try self.fields(at: self.subject + "/versions/latest", SchemaFrame(), in: registry) } catch {
            failure = error
        }
        // The messages show the schemas if subjects are not named after topics, or if a file has several types.
        let isAmbiguous = failure.code == "option-value" && self.message == nil
        guard isAmbiguous || failure.isUnknownSchema && self.context.settings.text("subject") == nil else {
            throw failure
        }
        var (united, seen) = ([Field](), Set<SchemaFrame>())
        for value in try sample() where seen.count < Self.requestLimit {
            guard let frame = self.framing.frame(in: value), seen.insert(frame).inserted else { continue }
            do { united = try united.united(with: self.fields(at: frame.path, frame, in: registry)) } catch {
                guard error.isUnknownSchema else { throw error }
            }
        }
        guard united.isEmpty else { return united }
        if !isAmbiguous { failure.help = "set the option subject or schema, or declare the columns" }
        throw failure
    }

    func delay(before block: MessageBlock, wake: @escaping @Sendable () -> Void) throws(QueryError) -> String? {
        guard let registry = self.registry, block.count > 0 else { return nil }
        var reasons: [String] = []
        for case (let frame?, _) in self.framing.groups(in: block, 0..<block.count)
        where reasons.count < Self.requestLimit {
            do throws(QueryError) {
                _ = try self.schema(at: frame.path, in: registry, wake: wake)
                _ = try self.reader(in: registry, wake: wake)
            } catch {
                if error.isPending { reasons.append(error.message) } else if !error.isUnknownSchema { throw error }
            }
        }
        return reasons.max()
    }

    func groups(in block: MessageBlock) throws(QueryError) -> [(fields: [Field], messages: [Int])]? {
        guard let registry = self.registry, self.given == nil else { return nil }
        return try self.framing.groups(in: block, 0..<block.count).map { frame, messages throws(QueryError) in
            do throws(QueryError) {
                if let frame { return (try self.fields(at: frame.path, frame, in: registry), messages) }
            } catch {
                guard error.isUnknownSchema else { throw error }
            }
            return ([], messages)
        }
    }

    func makeDecoder(_ request: DecodeRequest) throws(QueryError) -> any MessageDecoder {
        let fields = request.checksAllFields ? request.fields : request.columns.map { request.fields[$0] }
        let positions = request.checksAllFields ? request.columns : Array(fields.indices)
        let valueName = request.fields.count == 1 ? request.fields[0].name : "value"
        self.keyNames.withLock { $0.formUnion(request.primaryKey.map { request.fields[$0].name }) }
        return SchemaDecoder(
            self.framing,
            hasRegistry: self.registry != nil,
            fields: fields,
            positions: positions,
            summary: self.context.summary
        ) {
            frame throws(QueryError) in
            try self.decoder(
                for: frame,
                fields: fields,
                valueName: valueName,
                exactNames: request.exactNames
            )
        }
    }

    private func decoder(
        for frame: SchemaFrame,
        fields: [Field],
        valueName: String,
        exactNames: Set<String>
    ) throws(QueryError) -> any BinaryDecoder {
        let found = try self.registry.map { registry throws(QueryError) in
            try registry.waiting { wake throws(QueryError) in
                (
                    writer: try self.schema(at: frame.path, in: registry, wake: wake),
                    reader: try self.reader(in: registry, wake: wake)
                )
            }
        }
        guard let writer = found?.writer ?? self.given else {
            preconditionFailure("a codec has a registry or a schema")
        }
        if found == nil, frame.byteCount > 0 { try writer.confirmType(in: frame, message: self.message) }
        let frame = found == nil ? SchemaFrame() : frame
        let decoder = try writer.makeDecoder(
            frame,
            message: self.message,
            reader: (found?.reader, self.given != nil),
            fields: fields,
            valueName: valueName,
            exactNames: exactNames
        )
        if let refusal = self.refusal, !self.keyNames.withLock({ $0 }).isSuperset(of: decoder.missingNames) {
            throw refusal
        }
        let own: [String] = ((try? writer.fields(frame, message: self.message)) ?? []).map(\.name)
        let latest: [String]? =
            self.given == nil ? (try? found?.reader?.fields(frame, message: self.message))?.map(\.name) : nil
        let schema: String = found == nil ? "the schema" : "the schema \(frame.name)"
        try self.check(missing: decoder.missingNames, in: own, of: schema, latest: latest, declared: fields)
        return decoder
    }

    /// Throws if a field that a writer's schema lacks has been renamed, and warns if no version has had it.
    private func check(
        missing: [String],
        in own: [String],
        of schema: String,
        latest: [String]?,
        declared: [Field]
    ) throws(QueryError) {
        let sets: ColumnSets = self.columnSets.withLock { sets in
            // Without a subject, the messages may have unrelated types.
            if let latest { [latest, own].forEach { sets.add($0) } }
            return sets
        }
        let undeclared: [String] = own.filter { name in !declared.contains { $0.name.lowercased() == name.lowercased() }
        }
        for name in missing where !self.keyNames.withLock({ $0.contains(name) }) {
            let problem: String = "\(schema) of '\(self.context.summary)' has no field '\(name)'"
            if let other = sets.renaming(in: own, used: [name])?.other, undeclared.contains(other) {
                let help: String =
                    "if the field was renamed, read both names; otherwise set the option schema to a reader's schema with a default"
                throw QueryError("incompatible-schema", "\(problem), but has '\(other)' in its place", help: help)
            }
            guard !sets.sets.contains(where: { $0.contains(name.lowercased()) }) else { continue }
            let nearest: String = NearestName.of(name, among: own).map { "; did you mean '\($0)'?" } ?? ""
            guard self.reported.withLock({ $0.count < Self.warningLimit && $0.insert(name).inserted }) else { continue }
            self.context.warn("\(problem), so it is NULL in those messages\(nearest)")
        }
    }

    private var registers: Bool { self.context.settings.boolean("register") ?? true }

    /// Returns the schema that is written, or nil if it is the subject's latest one.
    private func writtenSchema(_ fields: [Field]) throws(QueryError) -> AvroSchema? {
        guard Schema.self == AvroSchema.self else { throw .notWritable("Protobuf") }
        if let given = self.given as? AvroSchema { return given }
        guard self.registers, !self.hasInferredFields.load(ordering: .relaxed) else { return nil }
        return try AvroSchema(for: fields, name: self.context.part == .key ? "Key" : "Row")
    }

    func defaultValues() throws(QueryError) -> [[String]: [UInt8]] {
        var schema = self.given
        if let registry = self.registry {
            schema = try registry.waiting { wake throws(QueryError) in try self.reader(in: registry, wake: wake) }
        }
        if let refusal = self.refusal { throw refusal }
        return try (schema as? AvroSchema)?.defaultValues() ?? [:]
    }

    func checkWritable(_ fields: [Field]) throws(QueryError) {
        if let schema = try self.writtenSchema(fields) { _ = try AvroEncoder(schema, fields: fields) }
    }

    func makeEncoder(_ fields: [Field], primaryKey: [Int]) throws(QueryError) -> any MessageEncoder {
        var schema = try self.writtenSchema(fields)
        let id = try self.registry?.waiting { wake throws(QueryError) -> Int? in
            if let schema {
                let (path, body) = (
                    self.subject + (self.registers ? "/versions" : ""),
                    JSONValue(["schema": .string(schema.document.text)])
                )
                return try self.registry?.response(to: path, body: body.text, wake: wake)[member: "id"]?.integerValue
            }
            guard
                let latest = try self.registry?.document(
                    at: self.subject + "/versions/latest",
                    isCompiled: false,
                    wake: wake
                ),
                latest.type == Schema.registryType
            else { return nil }
            schema = try AvroSchema(registered: latest.texts)
            return latest.id
        }
        guard let schema, id != nil || self.registry == nil else {
            throw QueryError("registry", "the schema registry has no Avro schema at \(self.subject)")
        }
        if self.context.settings.text("unions") == nil { try schema.checkWidths() }
        return AvroMessageEncoder(
            try AvroEncoder(schema, isFramed: id != nil, fields: fields),
            frame: id.map(SchemaFrame.bytes) ?? []
        )
    }
}

private final class AvroMessageEncoder: MessageEncoder {
    private let encoder: AvroEncoder
    private let frame: [UInt8]
    private var output = TextWriter()

    init(_ encoder: AvroEncoder, frame: [UInt8]) { (self.encoder, self.frame) = (encoder, frame) }

    func encode(_ changes: ChangeBatch, _ body: (EncodedMessages) throws(QueryError) -> Void) throws(QueryError) {
        let records = try self.encoder.encode(changes.rows, prefix: self.frame)
        defer { extendLifetime(records) }
        let texts = records.texts
        self.output.count = 0
        for row in 0..<records.count { self.output.append(texts.bytes(at: row)) }
        try body(EncodedMessages(self.output.bytes, lengths: (0..<records.count).map { texts[$0].count }))
    }
}

extension QueryError {
    static func notWritable(_ format: String) -> QueryError {
        QueryError(
            "unsupported",
            "\(format) can be read, but not written",
            help: "use the format 'avro', or 'json' without a registry"
        )
    }
}
