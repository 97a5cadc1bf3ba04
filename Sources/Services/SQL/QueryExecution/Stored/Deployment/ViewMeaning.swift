internal import CatalogCore
internal import Columns
internal import Expressions
internal import FluentSyntax
internal import QueryPlan
internal import SQLBinder
internal import StreamFormats
internal import StreamQuery
internal import SQLSyntax

/// What the rows and the state of a materialized view depend on.
///
/// It is the bound plan without its unused columns, aliases and positions in the text. Two scripts with the same meaning
/// can use the same checkpoint. If in doubt, meanings differ.
struct ViewMeaning: Equatable {
    private var parts: [AnyHashable] = []
    private var details: [TypeDetails] = []

    /// Whether a needed value is random or depends on the current time.
    private(set) var isVolatile = false

    init(_ draft: JobDraft, stream: (any PlannedStream)?, script: [UInt8], _ formats: StreamFormats) throws(QueryError)
    {
        let (job, query, pinned) = (ViewJob(script: script), draft.members[0].query, PinnedObjects(in: script))
        let walker = PlanDescription(draft, pinned: pinned.catalog, formats)
        try walker.add(query.plan, needed: query.plan.columnIDs)
        self.parts = walker.parts + [query.plan.columns.map { walker.numbers[$0.id] }, query.fields]
        self.parts += [
            job?.retain, job?.orderBy, job?.rules.contains(.followsClock), walker.usesZone ? draft.settings.zone : nil,
            stream?.explained.shapes,
        ]
        (self.details, self.isVolatile) = (walker.details, walker.isVolatile)
        guard !walker.isExact else { return }
        let program = script.prefix(pinned.programLength)
        let objects = pinned.catalog.objects.filter {
            $0.kind != .materializedView && $0.name != PinnedObjects.queryName
        }
        let texts = objects.map { object in
            object.kind == .table
                ? DefinitionText(object.definition.text).computedColumns : Array(object.definition.text.utf8)
        }
        self.parts += ([Array(program)] + texts).map(DefinitionText.tokens)
    }
}

/// A list of everything in a plan that can affect the columns that are needed from it.
private final class PlanDescription {
    private(set) var parts: [AnyHashable] = []
    private(set) var details: [TypeDetails] = []

    /// The number of each needed column, in the order of their definitions.
    private(set) var numbers: [Int: Int] = [:]

    /// Whether the parts are complete; some operators and functions hold code, which only the text describes.
    private(set) var isExact = true

    /// Whether a value or a function could depend on the time zone.
    var usesZone: Bool { self.hasTimes || !self.isExact }
    private var hasTimes = false
    private(set) var isVolatile = false

    private let draft: JobDraft
    private let pinned: CatalogState
    private let formats: StreamFormats

    /// A number for each shared plan that has been described, by its ID and the positions of its needed columns.
    private var shared: [[Int]: Int] = [:]
    private var nextNumber = 0

    init(_ draft: JobDraft, pinned: CatalogState, _ formats: StreamFormats) {
        (self.draft, self.pinned, self.formats) = (draft, pinned, formats)
    }

    private func define(_ columns: some Sequence<PlanColumn>) {
        for column in columns {
            self.numbers[column.id] = self.nextNumber
            self.nextNumber += 1
            self.parts.append(column.type)
            self.note(column.type)
            self.details.append(column.details)
        }
    }

    private func note(_ type: SQLType) {
        let times: [SQLType] = [.date, .time, .timestamp, .timestamptz]
        if type.leaves.contains(where: { times.contains($0) }) { self.hasTimes = true }
    }

    func add(_ plan: LogicalPlan, needed: Set<Int>) throws(QueryError) {
        let kept = plan.columns.indices.filter { needed.contains(plan.columns[$0].id) }
        for (input, ids) in zip(plan.inputs, plan.neededInputColumns(for: needed)) { try self.add(input, needed: ids) }
        var added = plan.columns.filter { column in !plan.inputs.contains { $0.columns.contains(column) } }
        if case .join(.mark(let mark, _), _) = plan.operation { self.define([mark]) }
        switch plan.operation {
        case .scan(let table, let fields):
            return try self.add(table, kept.map { (fields[$0], plan.columns[$0]) })
        case .shared(let shared): return try self.add(shared, at: kept, as: kept.map { plan.columns[$0] })
        case .project(let values), .extend(let values):
            return self.add(zip(plan.columns.suffix(values.count), values).filter { needed.contains($0.0.id) })
        case .values(let rows), .expand(let rows):
            self.parts += [plan.inputs.count, rows.map { row in kept.map { self.normal(row[$0]) } }]
            added = kept.map { plan.columns[$0] }
        case .aggregate(let keys, let calls):
            let used = zip(plan.columns.suffix(calls.count), calls).filter { needed.contains($0.0.id) }
            self.parts += ["aggregate", keys.map(self.normal), used.map { $0.1.mapExpressions(self.normal) }]
            added = plan.columns.prefix(keys.count) + used.map(\.0)
        case .unionAll:
            self.parts += ["union", plan.inputs.map { input in kept.map { self.numbers[input.columns[$0].id] } }]
            added = kept.map { plan.columns[$0] }
        default: self.parts += self.parts(of: plan.mapExpressions(self.normal))
        }
        self.parts.append(plan.versioning.map { $0 == .table })
        self.define(added)
    }

    /// Describes computed columns; one that only renames another gets its number, so that subqueries do not matter.
    private func add(_ computed: [(PlanColumn, Expressions.Expression)]) {
        for (column, value) in computed.map({ ($0, self.normal($1)) }) {
            if let number = value.columnID {
                self.numbers[column.id] = number
            } else {
                self.parts += ["compute", value]
                self.define([column])
            }
        }
    }

    private func parts(of plan: LogicalPlan) -> [AnyHashable] {
        switch plan.operation {
        case .filter(let condition): return ["filter", condition.conjuncts]
        case .join(.single, let condition): return ["single join", condition]
        case .join(.mark(_, let test), let condition): return ["mark join", test, condition]
        case .join(let kind, let condition): return ["join", kind, condition]
        case .window(let specification): return ["window", specification, plan.tieKeyCount]
        case .unnest(let array, let keepsEmpty): return ["unnest", array, keepsEmpty]
        case .timeWindow(let windowing): return ["time window", windowing]
        case .sort(let keys): return ["sort", keys, plan.tieKeyCount]
        case .limit(let count, let offset): return ["limit", count, offset]
        default:
            self.isExact = false
            return ["code", plan.expressions]
        }
    }

    private func add(_ plan: SharedPlan, at positions: [Int], as columns: [PlanColumn]) throws(QueryError) {
        let key = [plan.id] + positions
        if let known = self.shared[key] {
            self.parts += ["again", known]
            return self.define(columns)
        }
        try self.add(plan.plan, needed: Set(positions.map { plan.plan.columns[$0].id }))
        let numbers = positions.map { self.numbers[plan.plan.columns[$0].id] }
        self.shared[key] = self.shared.count
        for (column, number) in zip(columns, numbers) { self.numbers[column.id] = number }
    }

    private func add(_ table: any Table, _ columns: [(field: Int, column: PlanColumn)]) throws(QueryError) {
        let (fields, reference) = (table.fields, self.draft.inputs.first { $0.table === table.unversioned }?.reference)
        let name = { (field: Int) in fields.indices.contains(field) ? fields[field].name : "" }
        var matchesNames = true
        if let reference {
            let identity = try self.formats.identity(of: reference)
            let time = reference.watermark.map { watermark -> [AnyHashable] in
                let value = watermark.expression ?? .column(watermark.field, .null)
                return [
                    watermark.delay,
                    self.normal(value.replacingColumns { field, _ in .literal(.text(name(field)), .text) }),
                ]
            }
            matchesNames = identity.matchesNames
            self.parts += [identity, reference.tableName, reference.primaryKey.map(name), time]
        } else if let view = self.pinned[.relation(table.summary)], view.kind == .materializedView {
            var traits = table is StreamInputTable ? view.definition.traits ?? RowTraits() : nil
            traits?.isDerived = false
            self.parts += ["view", view.key, traits]
        } else {
            self.parts.append(table.summary)
            self.isExact = false
        }
        for (field, column) in matchesNames ? columns.sorted(by: { name($0.field) < name($1.field) }) : columns {
            self.parts += [fields[field], matchesNames ? nil : field, reference?.metadata[field]]
            self.define([column])
        }
    }

    /// Returns an expression with numbered columns, and with a name in place of the code of each function.
    private func normal(_ value: Expressions.Expression) -> Expressions.Expression {
        var result = value
        result.arguments = value.arguments.map(self.normal)
        if value.columnID == nil { self.details.append(value.details) }
        self.note(value.type)
        if !self.isVolatile, value.isVolatile { self.isVolatile = true }
        // Zero equals its negative, but they give different results.
        if case .double(let number)? = value.literalValue { self.parts.append(number.bitPattern) }
        switch value.kind {
        case .call(let name): if ["time", "date", "zone"].contains(where: name.contains) { self.hasTimes = true }
        case .column(let id): result.kind = .column(self.numbers[id] ?? -1)
        case .external(let function):
            if function.isDeterminedByName { self.hasTimes = true }
            if let stored = try? self.pinned[ObjectKey(.function, function.name)]?.function() {
                let texts: [String] =
                    stored.python.map { [stored.body, $0.files ?? "", $0.options["vectorized"] ?? ""] }
                    ?? Reader.read(SourceFile(name: "", text: stored.body)).forms.map(Self.text)
                self.parts += [stored.parameters, stored.isStrict, texts]
            } else if !function.isDeterminedByName {
                self.isExact = false
            }
            result.kind = .call("external " + function.name)
        default: break
        }
        return result
    }

    /// Returns a form of FluentAI without its layout and comments.
    private static func text(of node: SyntaxNode) -> String {
        switch node.kind {
        case .list(let items): "(\(items.map(self.text).joined(separator: " ")))"
        case .vector(let items): "[\(items.map(self.text).joined(separator: " "))]"
        case .map(let items): "{\(items.map(self.text).joined(separator: " "))}"
        case .quote(let inner): "'" + self.text(of: inner)
        case .nil: "nil"
        case .boolean(let flag): "\(flag)"
        case .integer(let number): "\(number)"
        case .float(let number): "\(number)"
        case .longInteger(let word), .symbol(let word): word
        case .keyword(let word): ":" + word
        case .string(let text): "\"\(text.utf8.count):\(text)"
        case .regex(let text): "#\(text.utf8.count):\(text)"
        }
    }
}
