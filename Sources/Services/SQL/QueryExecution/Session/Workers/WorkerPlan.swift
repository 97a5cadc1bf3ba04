internal import StreamQuery
internal import StreamFormats
internal import Columns
internal import FluentSyntax
internal import QueryPlan
internal import SQLBinder
internal import SQLSyntax
internal import Storage
internal import TableFormats
internal import WireFormat

/// The content of `JobDescription.plan` for a SQL job, which holds all planner inputs except the SQL text.
struct WorkerPlan {
    /// A statement of the job, with the catalog that it was bound against.
    struct Member {
        let offset: Int

        /// The tables in the catalog.
        ///
        /// An in-memory table includes its rows only if the statement reads it.
        let tables: [Catalog.Entry]

        let views: [View]
        let functions: [FunctionDefinition]
        let binding: WorkerBinding
    }

    /// The statement that defines a view, declares a table whose full declaration is needed, or sets the dialect.
    struct View {
        /// The statement's text if it was submitted earlier in the session, or nil if it is part of the job's own text.
        let text: [UInt8]?
        let offset: Int
    }

    /// The settings of a streaming job.
    struct Stream {
        let settings: QuerySettings
        let hasCheckpoints: Bool
        let generation: Int
    }

    private static let version: UInt8 = 1

    /// The text in place of a function's dialect after which the rest of a Python function follows.
    private static let pythonDialect: String = "python"

    /// The bit of the version byte that is set if each statement is followed by a ``WorkerBinding``.
    private static let bindingFlag: UInt8 = 0x40

    let nowMicroseconds: Int64

    /// The job's statements.
    ///
    /// The array is never empty.
    let members: [Member]
    let descriptions: [TableReference: [UInt8]]

    /// The destination of the first statement, which the manager chooses for a `SELECT` on a cluster.
    let firstTarget: TableReference?
    let digest: String
    /// The session's time zone, or nil for UTC.
    let zone: String?
    /// The settings of a stream, or nil for a batch job.
    let stream: Stream?

    /// Returns a digest of the stages, their operators and their columns.
    static func digest(of graph: QueryGraph) -> String {
        var hash = SHA256()
        hash.update(Array(graph.text().utf8))
        for stage in graph.stages {
            switch stage.output {
            case .hash, .spread, .sink: hash.update(Array("\(stage.types) \(stage.output)".utf8))
            // The description of an expression can differ between processes, and the text has its keys.
            case .ranges, .sample, .peerCount: hash.update(Array("\(stage.types)".utf8))
            }
        }
        // A version that does not weigh key filters can take part only if it would keep the same ones.
        let kept = [graph, QueryGraph(stages: graph.stages, isRepeatable: graph.isRepeatable)].map {
            $0.keepingKeyFiltersForWorkers.stages.map { $0.scan?.keyFilters.count }
        }
        if kept[0] != kept[1] { hash.update(Array("weighed key filters".utf8)) }
        return hash.finish()
    }

    static func digest(of stream: ExplainedStream) -> String {
        var hash = SHA256()
        hash.update(Array(stream.identity.utf8))
        return hash.finish()
    }

    /// Returns the size of the in-memory tables that ``encoded(_:text:digest:stream:)`` would include.
    static func tableBytes(of draft: JobDraft) -> Int {
        let batches = draft.members.flatMap { member in
            let used = member.query.plan.snapshots
            return member.catalog.entries.flatMap { Self.batches(of: $0, ifIn: used) }
        }
        return batches.flatMap(\.columns).reduce(0) { $0 + $1.count * ($1.storage.width + 1) + $1.outOfLineByteCount }
    }

    private static func batches(of entry: Catalog.Entry, ifIn used: Set<ObjectIdentifier>) -> [ColumnBatch] {
        guard case .table(_, let table as TableSnapshot) = entry, used.contains(ObjectIdentifier(table)) else {
            return []
        }
        return table.batches
    }

    static func encoded(_ draft: JobDraft, text: QueryText, digest: String, stream: Stream? = nil) -> [UInt8] {
        var writer = MessageWriter()
        let hasBindings = draft.members.contains(where: WorkerBinding.isNeeded)
        writer.write(Self.version | (hasBindings ? Self.bindingFlag : 0))
        writer.write(draft.nowMicroseconds)
        writer.write(draft.members) { member, writer in
            Self.write(member, in: text, isStream: stream != nil, hasBinding: hasBindings, to: &writer)
        }
        let others = Self.narrowTypes(of: draft) + draft.schemas.descriptions.map { ($0.key, $0.value) }
        writer.write(draft.inputs.map { ($0.reference, $0.description) } + others) {
            input,
            writer in
            input.0.write(to: &writer)
            writer.write(input.1)
        }
        writer.write(draft.members.first?.target?.reference) { reference, writer in reference.write(to: &writer) }
        // The zone is appended to the digest, so that a worker that cannot apply it refuses the plan.
        writer.write(draft.settings.zone.map { "\(digest) \($0)" } ?? digest)
        if let stream {
            writer.write(stream.settings.mode.rawValue)
            writer.write(stream.settings.stateTimeToLive) { time, writer in writer.write(time) }
            writer.write(stream.hasCheckpoints)
            // The first generation is omitted, so that older workers can read the plan.
            if stream.generation > 1 { writer.write(Int64(stream.generation)) }
        }
        return writer.bytes
    }

    private static func write(
        _ member: JobDraft.Member,
        in text: QueryText,
        isStream: Bool,
        hasBinding: Bool,
        to writer: inout MessageWriter
    ) {
        let used = member.query.plan.snapshots
        let tables = member.catalog.entries.compactMap { entry -> (TableDefinition, [ColumnBatch])? in
            guard case .table(let definition, _) = entry else { return nil }
            return (definition, Self.batches(of: entry, ifIn: used))
        }
        writer.write(Int64(member.offset))
        writer.write(tables) { table, writer in
            writer.write(table.0.name)
            writer.write(table.0.fields) { field, writer in field.write(to: &writer) }
            writer.write(table.0.external) { reference, writer in reference.write(to: &writer) }
            writer.write(table.1) { batch, writer in
                let buffer = BatchCodec.encode(batch)
                writer.write(withExtendedLifetime(buffer) { buffer.bytes.array })
            }
        }
        // Earlier versions cannot bind a table declaration, so send one only if the table's fields and options are not
        // enough.
        let statements = member.views.filter { name, _ in
            guard !isStream, case .table(let definition, _) = member.catalog[name] else { return true }
            return definition.external?.needsDeclaration == true || definition.hasComputedColumns
                || definition.hasBindingModifiers
        }
        // A change of dialect is sent as a statement, which earlier versions refuse.
        var (views, dialect) = ([View](), Dialect.weir)
        func select(_ next: Dialect) {
            if next != dialect { views.append(View(text: Array("SET dialect = '\(next.rawValue)'".utf8), offset: 0)) }
            dialect = next
        }
        for (name, view) in statements.sorted(by: { $0.key < $1.key }) {
            select(member.catalog[name]?.dialect ?? dialect)
            let isEarlier = view.source != text.source.bytes
            views.append(View(text: isEarlier ? Array(view.source[view.range]) : nil, offset: view.range.lowerBound))
        }
        select(member.catalog.dialect)
        writer.write(views) { view, writer in
            writer.write(view.text) { bytes, writer in writer.write(bytes) }
            writer.write(Int64(view.offset))
        }
        writer.write(member.catalog.functions.sorted { $0.key < $1.key }.map(\.value.definition)) { function, writer in
            writer.write(function.parameters) { field, writer in field.write(to: &writer) }
            Field(function.name, function.type).write(to: &writer)
            writer.write(function.body)
            writer.write(function.python == nil ? function.dialect?.rawValue ?? "" : Self.pythonDialect)
            writer.write(function.isStrict)
            guard let python = function.python else { return }
            writer.write(python.isImmutable)
            writer.write(python.files) { files, writer in writer.write(files) }
            writer.write(python.options.sorted { $0.key < $1.key }.flatMap { [$0.key, $0.value] }) { $1.write($0) }
        }
        if hasBinding { WorkerBinding.write(member, definitions: statements.keys.sorted(), to: &writer) }
    }

    init(_ bytes: [UInt8]) throws(MessageError) {
        var reader = MessageReader(bytes)
        let version = try reader.read(UInt8.self)
        guard version & ~Self.bindingFlag == Self.version else { throw .invalid("the version", offset: 0) }
        self.nowMicroseconds = try reader.read(Int64.self)
        self.members = try reader.readArray { reader throws(MessageError) in
            Member(
                offset: try reader.readCount(limit: SQLLimits.textBytes),
                tables: try reader.readArray(Self.table),
                views: try reader.readArray { reader throws(MessageError) in
                    let text = try reader.readOptional { reader throws(MessageError) in try reader.readBytes() }
                    return View(text: text, offset: try reader.readCount())
                },
                functions: try reader.readArray(Self.function),
                binding: version & Self.bindingFlag == 0 ? WorkerBinding() : try WorkerBinding(from: &reader)
            )
        }
        let descriptions = try reader.readArray { reader throws(MessageError) in
            (try TableReference(from: &reader), try reader.readBytes())
        }
        self.descriptions = Dictionary(descriptions) { first, _ in first }
        self.firstTarget = try reader.readOptional(TableReference.init(from:))
        let words = try reader.readText().split(separator: " ", maxSplits: 1).map(String.init)
        (self.digest, self.zone) = (words.first ?? "", words.dropFirst().first)
        self.stream = reader.count == 0 ? nil : try Self.stream(&reader)
        try reader.end()
        guard !self.members.isEmpty else { throw .invalid("the statements", offset: 0) }
    }

    private static func stream(_ reader: inout MessageReader) throws(MessageError) -> Stream {
        guard let mode = QueryMode(rawValue: try reader.readText()) else {
            throw .invalid("the mode", offset: reader.position)
        }
        let time = try reader.readOptional { reader throws(MessageError) in try reader.read(Int64.self) }
        return Stream(
            settings: QuerySettings(mode: mode, stateTimeToLive: time),
            hasCheckpoints: try reader.readFlag(),
            generation: reader.count == 0 ? 1 : try reader.readCount()
        )
    }

    private static func function(_ reader: inout MessageReader) throws(MessageError) -> FunctionDefinition {
        let (parameters, result) = (try reader.readArray(Field.init(from:)), try Field(from: &reader))
        var function = FunctionDefinition(
            name: result.name,
            parameters: parameters,
            type: result.type,
            body: try reader.readText()
        )
        let dialect: String = try reader.readText()
        (function.dialect, function.isStrict) = (Dialect(rawValue: dialect), try reader.readFlag())
        guard dialect == Self.pythonDialect else { return function }
        var python = FunctionDefinition.Python()
        python.isImmutable = try reader.readFlag()
        python.files = try reader.readOptional { reader throws(MessageError) in try reader.readText() }
        let texts: [String] = try reader.readArray { reader throws(MessageError) in try reader.readText() }
        for index in stride(from: 1, to: texts.count, by: 2) { python.options[texts[index - 1]] = texts[index] }
        function.python = python
        return function
    }

    private static func table(_ reader: inout MessageReader) throws(MessageError) -> Catalog.Entry {
        let definition = TableDefinition(
            name: try reader.readText(),
            fields: try reader.readArray(Field.init(from:)),
            external: try reader.readOptional(TableReference.init(from:))
        )
        let batches = try reader.readArray { reader throws(MessageError) in
            let buffer = Buffer(copying: try reader.readBytes())
            defer { withExtendedLifetime(buffer) {} }
            guard let batch = try? BatchCodec.decode(buffer.bytes, as: definition.fields.map(\.type.storage)) else {
                throw .invalid("the rows of a table", offset: reader.position)
            }
            return batch
        }
        return .table(definition, contents: definition.external == nil ? TableSnapshot(definition, batches) : nil)
    }
}

extension TableReference {
    /// Whether reading the table depends on parts of its declaration that are not sent to workers.
    fileprivate var needsDeclaration: Bool {
        self.watermark != nil || !self.metadata.isEmpty || !StreamFormats.isPlainFiles(self)
    }

    /// The parts of the reference that are sent to workers.
    var sent: TableReference {
        TableReference(
            paths: self.paths,
            connector: self.connector,
            format: self.format,
            options: self.options,
            fields: self.fields,
            fieldTypes: self.fieldTypes
        )
    }

    fileprivate func write(to writer: inout MessageWriter) {
        writer.write(self.paths) { path, writer in writer.write(path) }
        for text in [self.connector, self.format] { writer.write(text) { text, writer in writer.write(text) } }
        writer.write(self.options.sorted { $0.key < $1.key }) { option, writer in
            writer.write(option.key)
            option.value.value.write(to: &writer)
        }
        writer.write(self.fields) { fields, writer in writer.write(fields) { field, writer in field.write(to: &writer) }
        }
        writer.write(self.fieldTypes) { field, writer in field.write(to: &writer) }
    }

    fileprivate init(from reader: inout MessageReader) throws(MessageError) {
        let text = { (reader: inout MessageReader) throws(MessageError) in try reader.readText() }
        self.init(
            paths: try reader.readArray(text),
            connector: try reader.readOptional(text),
            format: try reader.readOptional(text)
        )
        let options = try reader.readArray { reader throws(MessageError) in
            (try reader.readText(), TableOption(try TableOption.Value(from: &reader, depth: 0)))
        }
        self.options = Dictionary(options) { first, _ in first }
        self.fields = try reader.readOptional { reader throws(MessageError) in try reader.readArray(Field.init(from:)) }
        self.fieldTypes = try reader.readArray(Field.init(from:))
    }
}

extension TableOption.Value {
    private enum Tag: UInt8 { case text, list, structure }

    fileprivate func write(to writer: inout MessageWriter) {
        switch self {
        case .text(let text):
            writer.write(Tag.text.rawValue)
            writer.write(text)
        case .list(let values):
            writer.write(Tag.list.rawValue)
            writer.write(values) { value, writer in value.write(to: &writer) }
        case .structure(let names, let values):
            writer.write(Tag.structure.rawValue)
            writer.write(names) { name, writer in writer.write(name) }
            writer.write(values) { value, writer in value.write(to: &writer) }
        }
    }

    fileprivate init(from reader: inout MessageReader, depth: Int) throws(MessageError) {
        guard depth <= SQLLimits.nesting, let tag = Tag(rawValue: try reader.read(UInt8.self)) else {
            throw .invalid("the value of an option", offset: reader.position)
        }
        let nested = { (reader: inout MessageReader) throws(MessageError) in try Self(from: &reader, depth: depth + 1) }
        switch tag {
        case .text: self = .text(try reader.readText())
        case .list: self = .list(try reader.readArray(nested))
        case .structure:
            let names = try reader.readArray { reader throws(MessageError) in try reader.readText() }
            self = .structure(names: names, values: try reader.readArray(nested))
        }
    }
}
