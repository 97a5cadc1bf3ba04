internal import Columns
internal import Expressions
internal import QueryPlan
internal import SQLSyntax

/// The state of binding one statement, which resolves its names, checks its types and builds its plan.
final class Binder {
    let context: BindingContext

    /// The text of the statement, or of the view that is being bound.
    var source: [UInt8]

    /// The range that is reported in place of any range in a view that was defined in a different text than the
    /// statement.
    var substituteRange: Range<Int>?

    var commonTables: CommonTables?
    var views: [String: SharedQuery] = [:]

    /// The keys of the views that are being bound, from the outermost to the innermost.
    var activeViews: [String] = []
    var externalTables: [TableReference: any Table] = [:]
    var tableCount = 0

    /// Whether the statement reads a table that is unbounded.
    var isUnbounded = false

    /// The known structure of JSON columns and of their parts.
    var nestedTypes: [Expression: NestedType] = [:]

    /// The number of scopes so far, which is the serial number of the next one.
    private(set) var scopeCount = 0

    /// The lowest serial number of any scope in which a name was resolved.
    ///
    /// It is used to detect correlated queries.
    var oldestReferencedScope = Int.max

    /// The current depth of recursion.
    var depth = 0
    private var sharedDepths: [Int: Int] = [:]

    init(_ context: BindingContext, source: [UInt8]) {
        self.context = context
        self.source = source
    }

    func makeColumn(_ name: String, _ type: SQLType) -> PlanColumn { self.context.identifiers.makeColumn(name, type) }

    func makeCopy(of column: PlanColumn) -> PlanColumn {
        self.makeColumn(
            for: Field(self.name(of: column.id), column.type, nested: self.nestedType(of: column.expression))
        )
    }

    func name(of columnID: Int) -> String { self.context.identifiers.names[columnID] }

    func makeScope(_ columns: ColumnList = ColumnList(), parent: Scope?, clause: Clause) -> Scope {
        self.scopeCount += 1
        return Scope(columns, parent: parent, serial: self.scopeCount - 1, clause: clause)
    }

    /// Returns the range that run-time errors report for an expression.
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

    /// Returns the depth of a plan, or any number above the limit if it is deeper than that.
    private func depth(of plan: LogicalPlan, limit: Int) -> Int {
        if case .shared(let shared) = plan.operation { return (self.sharedDepths[shared.id] ?? 0) + 1 }
        guard limit > 0 else { return 1 }
        var deepest = 0
        for input in plan.inputs { deepest = max(deepest, self.depth(of: input, limit: limit - 1)) }
        return deepest + 1
    }

    func makeShared(_ name: String, _ query: BoundQuery, isMaterialised: Bool?) -> SharedQuery {
        let shared = self.context.identifiers.makeShared(name, query.plan, isMaterialised: isMaterialised)
        self.sharedDepths[shared.id] = self.depth(of: query.plan, limit: SQLLimits.nesting)
        return SharedQuery(plan: shared, fields: query.fields)
    }
}

/// A view or common table expression that was bound once for all its references.
struct SharedQuery {
    let plan: SharedPlan
    let fields: [Field]
}

/// The common table expressions that are visible, as a list from the innermost to the outermost.
final class CommonTables {
    let syntax: CommonTableSyntax
    let key: String
    let next: CommonTables?

    /// The scope of the query that encloses the definition.
    let outer: Scope?

    /// The plan, or nil if the definition is correlated and is therefore bound again for each reference.
    let shared: SharedQuery?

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

    /// Returns a list of names for a message.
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

    /// Returns a number with a noun in the singular or the plural.
    static func count(_ number: Int, _ noun: String) -> String { "\(number) \(noun)\(number == 1 ? "" : "s")" }
}
