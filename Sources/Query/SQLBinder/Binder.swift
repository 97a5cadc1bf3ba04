internal import Columns
internal import Expressions
internal import QueryPlan
internal import SQLSyntax
internal import StreamQuery

/// The binder for one SQL statement, which resolves names, checks types and builds the logical plan.
final class Binder {
    var context: BindingContext

    /// The text of the statement, or of the view that is being bound.
    var source: [UInt8]

    /// The source range at which to report errors inside a view that was defined in another SQL text.
    var substituteRange: Range<Int>?

    var commonTables: CommonTables?
    var views: [String: SharedQuery] = [:]

    /// The stored views, or those of the session while a stored view is being bound, because their names may be equal.
    var otherViews: [String: SharedQuery] = [:]

    /// The schema that was inferred when the stored table that is being bound was created.
    var fixedSchema: RowSchema?

    /// The search path of the view that is being bound, or nil for that of the session.
    var searchPath: [String]?

    /// For each column of a table with a primary key, the columns of that key.
    var primaryKeys: [Int: [Expression]] = [:]

    /// The catalog names of the tables and views that the statement reads.
    var readEntries: Set<String> = []

    /// The number of queries that have been run during binding.
    var evaluationCount = 0

    /// The stack of views that are being bound, by lower-case name, outermost first.
    var activeViews: [String] = []

    /// The text that defines each of those views.
    var viewSources: [[UInt8]] = []
    var externalTables: [TableReference: any Table] = [:]
    var tableCount = 0

    /// Whether the statement reads a table that is unbounded.
    var isUnbounded = false

    var nested = NestedBinding()
    var system = SystemBinding()

    /// The number of scopes created so far, which is also the next scope's serial number.
    private(set) var scopeCount = 0

    /// The lowest serial number of any scope in which a name was resolved.
    ///
    /// It is used to detect correlated queries.
    var oldestReferencedScope = Int.max

    /// The dialect of the statement, or of the view that is being bound.
    var dialect: Dialect
    var warningCodes: Set<String> = []

    /// The first reason why the statement's result would differ from what its author has asked for.
    var firstDoubt: QueryError?

    /// The names of the provided numbers that the statement only copies, and therefore reads as text.
    var copiedNumbers: Set<String> = []

    /// The source ranges of the arguments that must be lists.
    var listArguments: Set<Range<Int>> = []

    /// The end column of each window that follows the local clock, by the ID of its start column.
    var localWindowEnds: [Int: PlanColumn] = [:]

    /// Whether `now()` stands for the time of the queries that will read the column that is being declared.
    var defersClock = false

    /// Whether `now()` is the column of a watermark, and therefore means `PROCTIME()`.
    var bindsWatermark = false

    /// Whether the date `infinity` has caused an error that the enclosing comparisons cannot avoid.
    var hasMisplacedInfinity = false

    /// Whether the statement calls `error`, so that a value without a type must still be evaluated.
    var raisesErrors = false

    /// The ranges of the expressions whose enclosing expression gives them the result that they have in Flink.
    var adaptedForFlink: Set<Range<Int>> = []

    /// The further differences from Flink that the error lists.
    var flinkFacts: Set<String> = []

    /// Whether any table of the session is declared with Flink's options.
    lazy var hasFlinkTables = self.context.catalog.entries.contains {
        if case .table(let table, _) = $0 { table.external?.hasFlinkOptions == true } else { false }
    }

    /// The lower-case names of the JSON columns whose type has been inferred, by table.
    var inferredJSON: [ObjectIdentifier: Set<String>] = [:]

    /// The current depth of recursion.
    var depth = 0
    private var sharedDepths: [Int: Int] = [:]

    init(_ context: BindingContext, source: [UInt8]) {
        self.dialect = context.catalog.dialect
        self.context = context
        self.source = source
    }

    func makeColumn(_ name: String, _ type: SQLType, _ details: TypeDetails = TypeDetails()) -> PlanColumn {
        var column = self.context.identifiers.makeColumn(name, type)
        column.details = details
        return column
    }

    func makeCopy(of column: PlanColumn) -> PlanColumn {
        var copy = self.makeColumn(for: Field(self.name(of: column.id), column.type))
        copy.details = column.details
        return copy
    }

    var readsStream: Bool { self.externalTables.values.contains { $0 is any StreamTable } }

    func name(of columnID: Int) -> String { self.context.identifiers.names[columnID] }

    func makeScope(_ columns: ColumnList = ColumnList(), parent: Scope?, clause: Clause) -> Scope {
        self.scopeCount += 1
        return Scope(columns, parent: parent, serial: self.scopeCount - 1, clause: clause)
    }

    /// Returns the source range to report in an expression's run-time errors.
    func range(of syntax: ExpressionSyntax) -> Range<Int> { self.substituteRange ?? syntax.range }

    /// Enters one level of recursion and checks the depth limit.
    ///
    /// The caller must decrement ``depth`` afterwards.
    func descend(at range: Range<Int>) throws(QueryError) {
        guard self.depth < SQLLimits.nesting else { throw .nestedTooDeeply(at: range) }
        self.depth += 1
    }

    /// Fails if a plan is too deep for the recursive passes of the optimiser.
    func checkDepth(of plan: LogicalPlan, at range: Range<Int>) throws(QueryError) {
        guard self.depth(of: plan, limit: SQLLimits.nesting) <= SQLLimits.nesting else {
            throw .nestedTooDeeply(at: range)
        }
    }

    /// Returns the depth of a plan, stopping early once it exceeds the limit.
    private func depth(of plan: LogicalPlan, limit: Int) -> Int {
        if case .shared(let shared) = plan.operation { return (self.sharedDepths[shared.id] ?? 0) + 1 }
        guard limit > 0 else { return 1 }
        var deepest = 0
        for input in plan.inputs { deepest = max(deepest, self.depth(of: input, limit: limit - 1)) }
        return deepest + 1
    }

    func makeShared(_ name: String, _ query: BoundQuery, isMaterialised: Bool?) -> SharedQuery {
        let shared = self.context.identifiers.makeShared(
            name,
            self.comparingByValue(in: query.plan),
            isMaterialised: isMaterialised
        )
        self.sharedDepths[shared.id] = self.depth(of: query.plan, limit: SQLLimits.nesting)
        return SharedQuery(plan: shared, fields: query.fields)
    }
}

/// A view or common table expression that is bound once and shared by all references to it.
struct SharedQuery {
    let plan: SharedPlan
    let fields: [Field]
}

/// The common table expressions in scope, as a linked list from innermost to outermost.
final class CommonTables {
    let syntax: CommonTableSyntax
    let key: String
    let next: CommonTables?

    /// The scope of the query that encloses the definition.
    let outer: Scope?

    /// The plan, or nil if the definition is correlated and is therefore bound again for each reference.
    let shared: SharedQuery?

    /// The working table, while the recursive term of this definition is being bound.
    var workingTable: (id: Int, fields: [Field], details: [TypeDetails])?

    init(_ syntax: CommonTableSyntax, next: CommonTables?, outer: Scope?, shared: SharedQuery?) {
        self.syntax = syntax
        self.key = syntax.name.key
        self.next = next
        self.outer = outer
        self.shared = shared
    }
}

extension BoundQuery {
    init(_ plan: LogicalPlan, names: [String]) {
        self.init(plan: plan, fields: zip(names, plan.columns).map { Field($0, $1.type) })
    }

    var names: [String] { self.fields.map(\.name) }
}

extension QueryError {
    /// The maximum number of names that an error message lists.
    private static let listedNameLimit = 12

    /// Formats a list of names for an error message.
    static func list(_ names: [String]) -> String {
        names.prefix(Self.listedNameLimit).joined(separator: ", ") + (names.count > Self.listedNameLimit ? ", …" : "")
    }

    /// Returns the error for a name that does not exist, with the most similar candidate or a list of all candidates.
    static func unknown(_ kind: String, _ name: Name, among candidates: [String], otherwise: String = "") -> QueryError
    {
        let nearest = Spelling.nearest(to: name.text, among: candidates).map { "did you mean '\($0)'?" }
        let help = nearest ?? (candidates.isEmpty ? otherwise : "the \(kind)s are \(Self.list(candidates))")
        return QueryError("unknown-\(kind)", "unknown \(kind) '\(name.text)'", help: help, at: name.range)
    }

    static func duplicate(_ kind: String, _ name: Name) -> QueryError {
        let message = "the \(kind) '\(name.text)' is specified twice"
        return QueryError("duplicate-name", message, help: "remove or rename one of them", at: name.range)
    }

    static func limitExceeded(_ limit: Int, _ subject: String, at range: Range<Int>?) -> QueryError {
        let help = "split it into several statements with CREATE TABLE … AS"
        return QueryError("limit-exceeded", "the statement has more than \(limit) \(subject)", help: help, at: range)
    }

    /// Formats a count followed by the singular or plural form of a noun.
    static func count(_ number: Int, _ noun: String) -> String { "\(number) \(noun)\(number == 1 ? "" : "s")" }
}
