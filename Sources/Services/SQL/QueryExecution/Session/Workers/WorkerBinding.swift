internal import QueryPlan
internal import SQLBinder
internal import WireFormat

/// The schemas, primary keys and query results that a worker needs to bind one statement as the manager did.
///
/// They are sent only if a statement depends on them, so that older workers can read all other plans.
struct WorkerBinding {
    private(set) var environment = CatalogEnvironment()

    /// The search path for each `CREATE` statement that is sent, in the same order.
    private var definitionPaths: ArraySlice<[String]> = []

    /// The primary key of each table that is sent, in the same order.
    private var primaryKeys: [[Int]] = []
    let record = BindingRecord()

    init() {}

    init(from reader: inout MessageReader) throws(MessageError) {
        func texts(_ reader: inout MessageReader) throws(MessageError) -> [String] {
            try reader.readArray { reader throws(MessageError) in try reader.readText() }
        }
        self.environment.schemas = try texts(&reader)
        self.environment.searchPath = try texts(&reader)
        self.environment.recursionLimit = Int(try reader.read(Int64.self))
        self.environment.disabledOptimisations = Set(try texts(&reader).compactMap(Optimisation.init))
        self.definitionPaths = try reader.readArray(texts)[...]
        self.record.results = try reader.readArray(texts)
        self.primaryKeys = try reader.readArray { reader throws(MessageError) in
            try reader.readArray { reader throws(MessageError) in try reader.readCount() }
        }
    }

    static func isNeeded(for member: JobDraft.Member) -> Bool {
        member.catalog.environment != CatalogEnvironment() || member.record.usesPrimaryKey
            || !member.record.results.isEmpty
    }

    /// Encodes the binding of a statement, given the names of the entries whose definitions are sent.
    static func write(_ member: JobDraft.Member, definitions: [String], to writer: inout MessageWriter) {
        func write(_ texts: [String], _ writer: inout MessageWriter) {
            writer.write(texts) { text, writer in writer.write(text) }
        }
        let environment = member.catalog.environment
        write(environment.schemas, &writer)
        write(environment.searchPath, &writer)
        writer.write(Int64(environment.recursionLimit))
        write(environment.disabledOptimisations.map(\.rawValue).sorted(), &writer)
        writer.write(definitions) { name, writer in
            guard case .view(let view) = member.catalog[name] else {
                return write([environment.schema(of: name)], &writer)
            }
            write(view.searchPath, &writer)
        }
        writer.write(member.record.results) { texts, writer in write(texts, &writer) }
        let keys: [[Int]] = member.catalog.entries.compactMap {
            if case .table(let table, _) = $0 { table.primaryKey } else { nil }
        }
        writer.write(keys) { key, writer in writer.write(key) { position, writer in writer.write(Int64(position)) } }
    }

    /// Returns the environment in which the next `CREATE` statement was bound.
    mutating func nextDefinition() -> CatalogEnvironment {
        var environment = self.environment
        environment.searchPath = self.definitionPaths.popFirst() ?? []
        return environment
    }

    /// Returns the tables with their primary keys.
    func completing(_ tables: [Catalog.Entry]) -> [Catalog.Entry] {
        guard self.primaryKeys.count == tables.count else { return tables }
        return zip(tables, self.primaryKeys).map { entry, key in
            guard case .table(var table, let contents) = entry else { return entry }
            if key.allSatisfy(table.fields.indices.contains) { table.primaryKey = key }
            return .table(table, contents: contents)
        }
    }
}
