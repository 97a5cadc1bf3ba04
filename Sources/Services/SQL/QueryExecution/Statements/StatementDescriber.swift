internal import CatalogCore
internal import Columns
internal import Expressions
internal import FluentSyntax
internal import Platform
internal import QueryPlan
internal import SQLBinder
internal import SQLSyntax

/// The inference of the parameters and columns of a prepared statement.
struct StatementDescriber: StatementComponent {
    let binder: StatementBinder
    var request: StatementRequest { self.binder.request }

    private static let parameterLimit = 65_535

    /// How long the binding of a statement without parameters is used for its execution.
    private static let bindingLifetime = Duration.milliseconds(2)

    /// The texts that stand in for a parameter in places that do not accept NULL, such as a unit or a time zone.
    private static let sampleTexts = ["day", "UTC", "1"]

    func onlyStatement() throws(QueryError) -> Statement? {
        let statements = try SQLParser.statements(self.text.source.bytes)
        guard statements.count <= 1 else {
            let message = "a prepared statement cannot contain several statements"
            throw QueryError("syntax", message, help: "send them separately", at: statements[1].range)
        }
        return statements.first
    }

    func prepare(_ declared: [SQLType?], modifiers: [Int: TypeModifier]) throws(QueryError) -> PreparedStatement {
        let syntax = try self.onlyStatement()
        let stored = syntax.flatMap(self.session.storedCommand)
        let command = stored?.tag ?? syntax?.command ?? ""
        let statement = PreparedStatement(self.text, syntax: syntax, command: command, declaredTypes: declared)
        statement.modifiers = modifiers
        let count = max(self.text.parameterNames.compactMap { Int($0) }.max() ?? 0, declared.count)
        guard count <= Self.parameterLimit else {
            throw QueryError("limit-exceeded", "the statement has more than \(Self.parameterLimit) parameters")
        }
        guard count == 0 || stored == nil && syntax?.takesParameters != false else {
            throw QueryError("unsupported", "\(command) cannot have parameters", help: "write the values as literals")
        }
        statement.parameters = (0..<count).map {
            Field("$\($0 + 1)", $0 < declared.count ? declared[$0] ?? .null : .null)
        }
        statement.parameterPostgresTypes = statement.parameters.map { PostgresType($0.type) }
        guard let syntax else { return statement }
        if let stored {
            let commands = StoredCommandRunner(self.binder.resolver)
            statement.fields = stored.isSubscription ? try commands?.subscriptionFields(syntax) : stored.fields
            for (position, field) in (statement.fields ?? []).enumerated() {
                statement.postgresTypes[position] = PostgresType(field)
            }
            (statement.changesCatalog, statement.isSubscription) = (stored.changesCatalog, stored.isSubscription)
            return statement
        }
        statement.fields = syntax.textColumns?.map { Field($0, .text) }
        statement.needsAdmission = syntax.takesParameters
        if count > 0 { try self.inferParameters(of: statement, syntax) }
        if syntax.isQuery { try self.describeQuery(statement, syntax) }
        return statement
    }

    /// Gives each parameter without a type the one to which its first use converts it, or otherwise `TEXT`.
    private func inferParameters(of statement: PreparedStatement, _ syntax: Statement) throws(QueryError) {
        guard statement.parameterTypes.contains(.null) else { return }
        var values = statement.parameterTypes.map { ParameterValue(.null, $0) }
        // A failure hides the later uses, so binding is repeated with a sample for the parameter that may have caused it.
        for attempt in 0...2 * Self.sampleTexts.count {
            let (conversions, parameters) = (
                NullConversions(), PositionalParameters(values, modifiers: statement.modifiers)
            )
            var failure: QueryError?
            do {
                _ = try conversions.observe { () throws(QueryError) in try self.binder.bind(syntax, with: parameters) }
            } catch {
                guard error.cause == .query else { throw error }
                failure = error
            }
            for (index, range) in parameters.uses where statement.parameters[index].type == .null {
                guard var type = conversions.types[range] else { continue }
                // A cast to a decimal first estimates its operand as a double.
                if type == .double, ["numeric", "decimal", "dec"].contains(parameters.typeNames[index]) {
                    type = .numeric
                }
                type = type.mappingScalars { $0.isDecimal ? .numeric : $0 == .null ? .text : $0 }
                (statement.parameters[index].type, values[index].type) = (type, type)
                statement.parameters[index].narrow = parameters.narrow[index] ?? []
                let oid = parameters.typeNames[index] == "oid" ? type.isList ? PostgresType.oid.array : .oid : nil
                statement.parameterPostgresTypes[index] = oid ?? PostgresType(type)
            }
            guard let failure, Self.sample(&values, after: failure, parameters, attempt: attempt) else { break }
        }
        for index in values.indices where statement.parameters[index].type == .null {
            statement.parameters[index].type = .text
        }
    }

    /// Replaces the parameters at the position of an error with sample values, and returns whether there were any.
    private static func sample(
        _ values: inout [ParameterValue],
        after error: QueryError,
        _ parameters: PositionalParameters,
        attempt: Int
    ) -> Bool {
        let indexes = parameters.uses.filter { error.range?.overlaps($0.range) == true }.map(\.index)
        for index in indexes {
            let type = values[index].type == .null ? .text : values[index].type
            let text =
                type == .text ? Self.sampleTexts[attempt % Self.sampleTexts.count] : type == .interval ? "1 day" : "1"
            values[index] = (try? ParameterValue.untyped(text).converted(to: type)) ?? values[index]
        }
        return !indexes.isEmpty
    }

    private func describeQuery(_ statement: PreparedStatement, _ syntax: Statement) throws(QueryError) {
        var values = statement.parameterTypes.map { ParameterValue(.null, $0) }
        var first: QueryError?
        let (version, limit) = (try self.session.planVersion(), StatementCache.describedLimit)
        for attempt in 0... {
            let parameters = PositionalParameters(values, modifiers: statement.modifiers)
            do {
                let (draft, inline) = try self.bindQuery(statement, syntax, with: parameters)
                let query = draft.members[0].query
                (statement.fields, statement.trimmedColumns) = (query.fields, query.trimmedColumns)
                statement.postgresTypes = query.postgresTypes
                statement.needsAdmission = inline == nil || self.text.mayComputeLargeValue
                let tables = query.plan.tables
                statement.isAdministrative =
                    tables.isEmpty ? draft.members[0].record.readsSession : tables.allSatisfy(\.isSystemTable)
                statement.controlsClients = tables.allSatisfy { $0.summary == "pg_stat_activity" }
                // A kept binding would hold a view's snapshot in memory for as long as the session is idle.
                if values.isEmpty, !tables.contains(where: { $0 is any KeyedTable }) {
                    self.session.statements.latest = (statement, draft, .current + Self.bindingLifetime)
                }
                if draft.inputs.isEmpty, self.binder.resolver.scope?.tables.isEmpty != false,
                    draft.members[0].record.results.isEmpty,
                    self.text.source.bytes.count <= limit.textBytes
                {
                    self.session.statements.described =
                        self.session.statements.described.suffix(limit.count - 1) + [(statement, version)]
                }
                return
            } catch {
                first = first ?? error
                guard error.cause == .query, attempt < 2 * Self.sampleTexts.count,
                    Self.sample(&values, after: error, parameters, attempt: attempt)
                else { throw first ?? error }
            }
        }
    }

    /// Binds a query, and caches its plan if it is a key lookup.
    func bindQuery(
        _ statement: PreparedStatement,
        _ syntax: Statement,
        with parameters: PositionalParameters
    ) throws(QueryError) -> (draft: JobDraft, inline: InlineQuery?) {
        let version = try self.session.planVersion()
        let draft = try self.binder.bind(syntax, with: parameters)
        let (query, bytes) = (draft.members[0].query, self.text.source.bytes)
        guard let inline = InlineQuery(query.plan) else { return (draft, nil) }
        if statement.fields ?? query.fields == query.fields, !self.text.mayComputeLargeValue,
            statement.lookup?.plan.version != version || statement.lookup?.plan.isObsolete == true,
            self.binder.resolver.scope?.sides.isChanging != true,
            let plan = KeyLookup(inline, text: bytes, uses: parameters.uses, version: version),
            let literals = plan.literals(in: bytes)
        {
            statement.lookup = (plan, literals)
            let others = self.session.statements.lookups.filter {
                $0 !== statement && $0.lookup?.plan.version == version
            }
            self.session.statements.lookups = others.suffix(StatementCache.lookupLimit - 1) + [statement]
        }
        return (draft, inline)
    }
}

extension Statement {
    /// The command tag of PostgreSQL's protocol.
    fileprivate var command: String {
        switch self.kind {
        case .query, .describe: "SELECT"
        case .createTable: "CREATE TABLE"
        case .createView: "CREATE VIEW"
        case .createFunction: "CREATE FUNCTION"
        case .dropFunction: "DROP FUNCTION"
        case .createIndex: "CREATE INDEX"
        case .drop(_, let isView, _, _): isView ? "DROP VIEW" : "DROP TABLE"
        case .insert: "INSERT"
        case .copyTo, .copyFrom: "COPY"
        case .createSchema: "CREATE SCHEMA"
        case .dropSchemas: "DROP SCHEMA"
        case .setSearchPath, .set: "SET"
        case .explain: "EXPLAIN"
        default: "SHOW"
        }
    }

    /// Whether the statement computes rows now, instead of storing a definition or a setting.
    fileprivate var takesParameters: Bool {
        switch self.kind {
        case .query, .describe, .insert, .copyTo, .copyFrom, .explain: true
        case .createTable(_, let table): table.query != nil
        default: false
        }
    }

    fileprivate var textColumns: [String]? {
        switch self.kind {
        case .describe: ResultDelivery.describedColumns
        case .showTables: ["name"]
        case .explain: ["QUERY PLAN"]
        default: nil
        }
    }
}
