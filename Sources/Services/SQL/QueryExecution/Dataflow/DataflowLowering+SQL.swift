internal import Columns
internal import Engine
internal import Expressions
internal import FluentSyntax
internal import JobPlan
internal import QueryPlan
internal import SQLBinder
internal import SQLSyntax

/// A source map for the SQL queries embedded in a program.
///
/// Each query is parsed at its own virtual offset past the end of the program, so that a source range can refer to
/// either the program or a query.
struct EmbeddedQueries: Sendable {
    private var entries: [(offset: Int, text: [UInt8], literal: SourceRange)] = []

    /// Registers a query and returns its text, padded with leading spaces so that it starts at its virtual offset.
    mutating func add(_ query: DataflowDefinition.Query, in program: SourceFile) -> [UInt8] {
        let offset = (self.entries.last.map { $0.offset + $0.text.count } ?? program.bytes.count) + 1
        self.entries.append((offset, Array(query.text.utf8), query.range))
        return [UInt8](repeating: UInt8(ascii: " "), count: offset) + query.text.utf8
    }

    /// Maps a range back to the program's source.
    ///
    /// For a query that is computed at run time, the result is the whole expression.
    func place(of range: Range<Int>, in program: SourceFile) -> SourceRange {
        guard let entry = self.entries.last(where: { $0.offset <= range.lowerBound }) else {
            return SourceRange(start: range.lowerBound, end: range.upperBound)
        }
        let (quote, backslash, literal) = (UInt8(ascii: "\""), UInt8(ascii: "\\"), entry.literal)
        guard literal.end <= program.bytes.count, program.bytes[literal.start] == quote else { return literal }
        var positions: [Int] = []
        var position = literal.start + 1
        while position < literal.end {
            positions.append(position)
            position += program.bytes[position] == backslash ? 2 : 1
        }
        // Multi-byte escape sequences make the position mapping unreliable.
        guard positions.count == entry.text.count + 1 else { return literal }
        let bounds = [range.lowerBound, range.upperBound].map { positions[min($0 - entry.offset, entry.text.count)] }
        return SourceRange(start: bounds[0], end: bounds[1])
    }
}

extension DataflowLowering {
    func table(
        of records: Records,
        _ columns: [DataflowDefinition.Column],
        at range: SourceRange
    ) throws(QueryError) -> Records {
        let outputs = try Self.outputs(of: columns)
        return Records(.rows(try self.plan(records, outputs), RecordInput(outputs.flatMap(\.fields))), at: range)
    }

    static func outputs(of columns: [DataflowDefinition.Column]) throws(QueryError) -> [RecordOutput] {
        try columns.map { column throws(QueryError) in
            let type: SQLType
            do throws(QueryError) {
                type = column.isEventTime ? .timestamptz : try SQLParser.type(named: column.type)
            } catch {
                throw QueryError(error.code, error.message, help: error.help, in: column.range)
            }
            return RecordOutput(.field(column.name, at: column.range), .sql(type), for: "columns")
        }
    }

    func query(_ query: DataflowDefinition.Query, clock: (@Sendable () -> Int64)? = nil) throws(QueryError) -> Records {
        let statements = try SQLParser.statements(self.queries.add(query, in: self.environment.program))
        guard statements.count == 1, case .query = statements[0].kind else {
            let help = "write (sql \"SELECT …\"), and use WITH to name its parts"
            throw QueryError("syntax", "the sql step takes exactly one query", help: help, in: query.range)
        }
        var context = BindingContext(
            catalog: Catalog(),
            resolver: self.resolver,
            identifiers: self.identifiers,
            parameters: self.environment.parameters,
            nowMicroseconds: self.facts.nowMicroseconds
        )
        (context.clock, context.refusesDoubts) = (clock, true)
        context.catalog.environment.schemas = self.resolver.stored?.schemas ?? []
        self.resolver.isInStream = clock != nil
        for (name, table) in self.tables.sorted(by: { $0.key < $1.key }) {
            guard context.plans.updateValue(table, forKey: name.lowercased()) != nil else { continue }
            let message = "two tables are named \(name.lowercased()), because SQL ignores the case of names"
            throw QueryError("duplicate-name", message, help: "rename one of the flows", in: query.range)
        }
        let bound: BoundQuery?
        let time = TimeContext(ZoneStore(self.environment.limits.timeZones.data))
        do { bound = try time.apply { () throws(QueryError) in try context.bind(statements[0]).query } } catch {
            var error = error
            if error.code == "unknown-table", !error.help.hasPrefix("did you mean") {
                error.help =
                    "a query can read only earlier flows that end in (columns …); put a name that contains a hyphen in "
                    + "double quotes"
            }
            throw error
        }
        guard let bound else { preconditionFailure("a query must have a plan") }
        var seen: Set<String> = []
        if let repeated = bound.fields.first(where: { !seen.insert($0.name).inserted }) {
            let message =
                "the query has two columns named \(repeated.name), but the field names of a record must be unique"
            throw QueryError("duplicate-name", message, help: "rename one of them with AS", in: query.range)
        }
        var plan = bound.plan
        if plan.columns.contains(where: \.type.isNested) {
            plan = plan.projected(
                zip(plan.columns, bound.fields).map { column, field in
                    guard column.type.isNested else { return (column, column.expression) }
                    let json = Expressions.Expression(.cast(isLenient: false), [column.expression], type: .json)
                    return (self.identifiers.makeColumn(field.name, .json), json)
                }
            )
        }
        return Records(.rows(plan, RecordInput(bound.fields.map { $0.asJSON(isInferred: false) })), at: query.range)
    }
}
