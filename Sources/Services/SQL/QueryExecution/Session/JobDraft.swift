internal import StreamFormats
internal import Columns
internal import Environment
internal import JobExecution
internal import Platform
internal import QueryPlan
internal import SQLBinder
internal import SQLSyntax
internal import TableFormats

/// The bound statements of one job, with everything that a worker needs to bind them again.
struct JobDraft {
    struct Member {
        /// The offset of the statement in the SQL text.
        let offset: Int
        let catalog: Catalog

        /// The defining statement of each view and declared external table in the catalog, keyed by lower-case name.
        let views: [String: Statement]
        var query: BoundQuery

        /// The destination of the rows, or nil if they are returned to the session.
        var target: WriteTarget?
        var record = BindingRecord()
    }

    /// An external table that the job has opened.
    struct Input {
        let reference: TableReference
        let table: any Table
        let description: [UInt8]
    }

    let identifiers = PlanIdentifiers()
    let settingChanges = SettingChanges()
    var nowMicroseconds = SystemWallClock().millisecondsSince1970 * 1_000
    var settings = QuerySettings()
    var members: [Member] = []
    var inputs: [Input] = []
    var schemas = ProvidedSchemas()

    /// Whether a later statement waits for the output of this job.
    var hasDependants = false

    /// Whether a statement reads a materialized view as a stream.
    var followsViews = false

    /// Whether a statement reads the present rows of one, which only this process has.
    var readsViews: Bool = false

    var targets: [WriteTarget] { self.members.compactMap(\.target) }

    /// Adds a statement to the job if it contains a query.
    mutating func add(_ statement: BoundStatement, at offset: Int, _ catalog: Catalog, views: [String: Statement]) {
        guard let query = statement.query else { return }
        self.members.append(
            Member(offset: offset, catalog: catalog, views: views, query: query, target: statement.target)
        )
    }

    /// Redirects the result of a single-query job to a table reference, instead of returning it to the session.
    mutating func redirect(to reference: TableReference) {
        self.members[0].target = WriteTarget(reference: reference, table: nil)
    }

    /// Returns whether a write must wait for this job, because it changes a file that the job reads or writes.
    func conflicts(with target: WriteTarget) -> Bool {
        self.targets.contains { !$0.isSameTable(as: target) && $0.reference.overlaps(target.reference) }
            || self.inputs.contains { $0.reference.overlaps(target.reference) }
    }

    /// The query for each of the job's outputs.
    ///
    /// Multiple inserts into the same table are combined into one union.
    var outputs: [(query: BoundQuery, target: WriteTarget?)] {
        var groups: [[Member]] = []
        for member in self.members {
            let index = groups.firstIndex { group in member.target.map { group[0].target?.isSameTable(as: $0) } == true
            }
            if let index { groups[index].append(member) } else { groups.append([member]) }
        }
        return groups.map { group in
            let first = group[0]
            guard group.count > 1 else { return (first.query, first.target) }
            let columns = first.query.fields.map { self.identifiers.makeColumn($0.name, $0.type) }
            let union = LogicalPlan(.unionAll, group.map(\.query.plan), columns: columns)
            var fields = first.query.fields
            for member in group {
                for (index, field) in zip(fields.indices, member.query.fields) {
                    fields[index].narrow = zip(fields[index].narrow, field.narrow).map { $0.common($1) }
                }
            }
            return (BoundQuery(plan: union, fields: fields), first.target)
        }
    }
}

/// The files or connector that a statement writes to.
struct WriteTarget {
    let reference: TableReference

    /// The external table, or nil for `COPY … TO`.
    let table: TableDefinition?

    var primaryKey: [Int] { self.table?.primaryKey ?? self.reference.primaryKey }

    func isSameTable(as other: WriteTarget) -> Bool {
        // The columns of a table without a declaration come from each query, and nested values need equal encodings.
        let types = [self, other].map { $0.table?.fields.map { $0.type.isNested ? $0.type : .null } }
        return self.table != nil && self.table?.name == other.table?.name && self.reference == other.reference
            && types[0] == types[1]
    }

    /// Returns the destination for rows with the given fields.
    ///
    /// Existing output is replaced only if `overwrites` is set or the statement's options allow it.
    func destination(
        _ fields: [Field],
        _ formats: FormatCatalog,
        overwrites: Bool
    ) throws(QueryError) -> (destination: QueryDestination, isSingleOutput: Bool) {
        var reference = self.reference
        let streams = StreamFormats(formats: formats, connectors: formats.connectors)
        if reference.connector != nil || self.table != nil, try streams.needsStreamToWrite(reference) {
            throw QueryError(
                "unsupported",
                "only a stream can write to '\(self.table?.name ?? reference.paths.first ?? "")', but the statement is a "
                    + "batch query",
                help: "put the rows in a file, select from that file, and run the statement with --mode stream"
            )
        }
        let isPlainTable = self.table == nil ? false : try !streams.isStreamOnly(reference)
        if isPlainTable || !reference.isOfFiles {
            reference = try streams.batchReference(reference)
        }
        if reference.filePatterns != nil, reference.paths != ["-"], reference.paths != ["/dev/stdout"],
            reference.updateOption == nil
        {
            // `INSERT` cannot append to a file, and must not silently discard the file's existing rows.
            if self.table != nil, reference.options["overwrite"] == nil {
                reference.options["overwrite"] = TableOption(.text("false"))
            }
            if overwrites { reference.options["overwrite"] = TableOption(.text("true")) }
        }
        let declared = self.table.flatMap { $0.fields.count == fields.count ? $0.fields : nil } ?? fields
        let topic = try streams.topicDestination(self.reference, fields: declared, primaryKey: self.primaryKey)
        let found = if let topic { topic } else { try formats.destination(reference, fields: fields) }
        let destination = QueryDestination.sink(found.sink, content: found.content) {
            [table] context throws(QueryError) in
            let encoder =
                if let partitioning = found.partitioning { partitioning.makeEncoder(context) } else {
                    try found.makeEncoder()
                }
            return table.map { CheckingEncoder(table: $0, encoder: encoder) } ?? encoder
        }
        return (destination, found.isSingleOutput)
    }
}

/// An encoder that enforces the `NOT NULL` constraints of an external table.
private final class CheckingEncoder: TableEncoder {
    private let table: TableDefinition
    private let encoder: any TableEncoder

    init(table: TableDefinition, encoder: any TableEncoder) {
        self.table = table
        self.encoder = encoder
    }

    func encode(_ batch: ColumnBatch, to output: (Bytes) throws(QueryError) -> Void) throws(QueryError) {
        try self.table.checkNulls(in: batch)
        try self.encoder.encode(batch, to: output)
    }

    func finish(to output: (Bytes) throws(QueryError) -> Void) throws(QueryError) {
        try self.encoder.finish(to: output)
    }
}

extension BoundStatement {
    /// The files or connector that the statement writes to.
    var target: WriteTarget? {
        switch self {
        case .copy(_, let reference): WriteTarget(reference: reference, table: nil)
        case .insert(let table, _), .createTable(let table, .some):
            table.external.map { WriteTarget(reference: $0, table: table) }
        case .explain(let statement, _): statement.target
        default: nil
        }
    }
}

extension TableReference {
    /// The file patterns that the reference reads, or nil if it refers to a non-file connector.
    var filePatterns: FilePatterns? { FormatCatalog.filesCall(of: self).flatMap { FilePatterns($0) } }
}
