internal import Columns
internal import Expressions
internal import QueryPlan
internal import StreamQuery

/// A description of how each column is computed from table fields, which is used to name and identify stored state.
///
/// Descriptions contain no aliases or column IDs, so they do not change if a column is renamed or reordered.
/// Checkpoints store them, so they are printed by ``Signature`` and must not be reworded.
final class Lineage {
    private struct Description {
        let exact: String

        /// The description with each constant replaced by `?`.
        let masked: String

        /// The exact description, together with the side of each join and the branch of each union that supplies a field.
        var located: String
    }

    private let lookupNames: [ObjectIdentifier: String]
    private var descriptions: [Int: Description] = [:]
    private var recordedPlans: Set<Int> = []

    /// The maximum length of a description in bytes.
    ///
    /// Longer ones are truncated and end with a digest.
    private static let lengthLimit = 120

    init(lookupNames: [ObjectIdentifier: String]) { self.lookupNames = lookupNames }

    func name(of table: any Table) -> String {
        (table as? any StreamTable)?.streaming.name ?? self.lookupNames[ObjectIdentifier(table)] ?? table.summary
    }

    func exact(_ value: Expression) -> String {
        Self.shortened(Signature.text(value) { self.descriptions[$0]?.exact ?? "?" })
    }

    func located(_ value: Expression) -> String {
        Self.shortened(Signature.text(value) { self.descriptions[$0]?.located ?? "?" })
    }

    func isConstant(_ value: Expression) -> Bool { self.masked(value) == "?" }

    func masked(_ value: Expression) -> String {
        func mask(_ part: Expression) -> Expression {
            guard part.literalValue == nil else { return .column(-1, part.type) }
            let arguments = part.kind == .inList ? Array(part.arguments.prefix(2)) : part.arguments
            // A non-numeric constant argument, such as a JSON member name, a unit or a format, determines which value
            // is computed, so it is not masked.
            let isSelection = if case .call = part.kind { true } else { false }
            let masked = arguments.map { isSelection && $0.literalValue != nil && !$0.type.isNumeric ? $0 : mask($0) }
            return Expression(part.kind, masked, type: part.type)
        }
        return Self.shortened(Signature.text(mask(value)) { self.descriptions[$0]?.masked ?? "?" })
    }

    func text(_ call: AggregateCall, isExact: Bool) -> String {
        func text(_ value: Expression) -> String {
            isExact || value.literalValue != nil ? self.exact(value) : self.masked(value)
        }
        let order = call.order.isEmpty ? "" : " ORDER BY " + self.text(call.order)
        let filter = call.filter.map { " FILTER (\(text($0)))" } ?? ""
        let arguments = call.arguments.map(text).joined(separator: ", ")
        return Self.shortened("\(call.function)(\(call.isDistinct ? "DISTINCT " : "")\(arguments)\(order))\(filter)")
    }

    func text(_ order: [SortKey]) -> String {
        order.map { key in
            let nulls = key.areNullsFirst == key.isDescending ? "" : key.areNullsFirst ? " NULLS FIRST" : " NULLS LAST"
            return self.exact(key.expression) + (key.isDescending ? " DESC" : "") + nulls
        }.joined(separator: ", ")
    }

    func text(_ call: WindowCall) -> String {
        let bounds = [call.start, call.end].map { bound in
            switch bound {
            case .unbounded: "unbounded"
            case .currentRow: "current"
            case .offset(let count): "\(count)"
            case .value(let value): self.exact(value)
            }
        }
        let unit = call.unit == .rows ? "ROWS" : call.unit == .range ? "RANGE" : "GROUPS"
        return
            "\(self.text(call.call, isExact: true))\(call.ignoresNulls ? " IGNORE NULLS" : "") \(unit) \(bounds[0]) to \(bounds[1])"
    }

    /// Returns the descriptions with constants masked, except for those that masking would make ambiguous.
    static func distinguished(masked: [String], exact: [String]) -> [String] {
        let counts = Dictionary(masked.map { ($0, 1) }, uniquingKeysWith: +)
        return zip(masked, exact).map { counts[$0] == 1 ? $0 : $1 }
    }

    /// Returns the string on one line.
    ///
    /// If it is too long, its end is replaced by a digest.
    static func shortened(_ text: String, to limit: Int = lengthLimit) -> String {
        guard text.utf8.count > limit || text.utf8.contains(where: { $0 < 0x20 }) else { return text }
        let start = text.unicodeScalars.prefix(limit - 20).prefix { $0.value >= 0x20 }
        return "\(String(String.UnicodeScalarView(start)))...\(String(Self.digest(text), radix: 16))"
    }

    /// Returns the FNV-1a hash of a string, which is the same in every process.
    static func digest(_ text: String) -> UInt64 {
        text.utf8.reduce(0xCBF2_9CE4_8422_2325) { ($0 ^ UInt64($1)) &* 0x100_0000_01B3 }
    }

    // MARK: Recording

    private func set(_ column: PlanColumn, _ exact: String, masked: String? = nil, located: String? = nil) {
        self.descriptions[column.id] = Description(
            exact: Self.shortened(exact),
            masked: Self.shortened(masked ?? exact),
            located: Self.shortened(located ?? exact)
        )
    }

    /// Distinguishes the columns of a join's second input from those of another alias of the same table.
    func locate(_ input: LogicalPlan, joinedOn condition: Expression) {
        let place: String = (condition.conjuncts.map(self.located).sorted() + [self.filters(of: input)]).joined()
        for column in input.columns {
            guard let located = self.descriptions[column.id]?.located else { continue }
            self.descriptions[column.id]?.located = Self.shortened("\(located) on \(place)")
        }
    }

    private func filters(of input: LogicalPlan) -> String {
        var texts: Set<String> = []
        input.forEach { if case .filter(let test) = $0.operation { texts.formUnion(test.conjuncts.map(self.located)) } }
        return texts.sorted().joined(separator: ", ")
    }

    private func recordUnion(_ plan: LogicalPlan) {
        let filters: [String] = plan.inputs.map(self.filters)
        for (index, column) in plan.columns.enumerated() {
            let values: [Expression] = plan.inputs.map { $0.columns[index].expression }
            let texts: [String] = values.map(self.located)
            self.record(column, as: values)
            guard Set(texts).count > 1 else { continue }
            // Branches with the same filters can be told apart only by their order.
            let branches: [String] = zip(texts, filters).map { "\($0) where \($1)" }
            let ordered: [String] = Set(filters).count == filters.count ? branches.sorted() : branches
            self.descriptions[column.id]?.located = Self.shortened(ordered.joined(separator: "|"))
        }
    }

    func record(_ column: PlanColumn, as values: [Expression]) {
        func joined(_ texts: [String]) -> String { Set(texts).sorted().joined(separator: "|") }
        self.set(
            column,
            joined(values.map(self.exact)),
            masked: joined(values.map(self.masked)),
            located: joined(values.map(self.located))
        )
    }

    func copy(_ sources: [PlanColumn], to columns: [PlanColumn]) {
        for (source, column) in zip(sources, columns) { self.descriptions[column.id] = self.descriptions[source.id] }
    }

    /// Records the lineage of every column in a plan.
    func record(all plan: LogicalPlan, definition: (SharedPlan) -> LogicalPlan) {
        for input in plan.inputs { self.record(all: input, definition: definition) }
        if case .join(_, let condition) = plan.operation { self.locate(plan.inputs[1], joinedOn: condition) }
        guard case .shared(let shared) = plan.operation else { return self.record(plan) }
        if self.recordedPlans.insert(shared.id).inserted {
            self.record(all: definition(shared), definition: definition)
        }
        self.copy(definition(shared).columns, to: plan.columns)
    }

    /// Records the lineage of the columns that an operator defines.
    ///
    /// Its input columns must already have been recorded.
    func record(_ plan: LogicalPlan) {
        switch plan.operation {
        case .scan(let table, let fields):
            let (name, declared) = (self.name(of: table), table.fields)
            for (column, field) in zip(plan.columns, fields) {
                self.set(column, "\(name).\(declared[field].name)".lowercased())
            }
        case .values: for (index, column) in plan.columns.enumerated() { self.set(column, "values.column\(index + 1)") }
        case .project(let values), .extend(let values):
            for (column, value) in zip(plan.columns.suffix(values.count), values) { self.record(column, as: [value]) }
        case .expand(let rows):
            for (index, column) in plan.columns.enumerated() {
                // Describe every row, because the pattern of NULLs shows which number belongs to which grouping set.
                self.set(
                    column,
                    rows.allSatisfy { $0[index] == rows[0][index] }
                        ? self.exact(rows[0][index]) : rows.map { self.exact($0[index]) }.joined(separator: "|")
                )
            }
        case .unionAll: self.recordUnion(plan)
        case .aggregate(let keys, let calls):
            for (column, key) in zip(plan.columns, keys) { self.record(column, as: [key]) }
            for (column, call) in zip(plan.columns.suffix(calls.count), calls) {
                let exact: String = self.text(call, isExact: true)
                let located: String = ([exact] + call.expressions.map(self.located)).joined(separator: " ")
                self.set(column, exact, masked: self.text(call, isExact: false), located: located)
            }
        case .window(let specification):
            for (column, call) in zip(plan.addedColumns, specification.calls) {
                self.set(column, self.text(call.call, isExact: true) + " OVER")
            }
        case .timeWindow(let windowing):
            let window =
                (windowing.local?.zone.map { "\($0), " } ?? "")
                + "\(self.exact(windowing.time)), \(Signature.text(windowing.kind))"
                + (windowing.isCumulative ? ", cumulative" : "")
            for (column, name) in zip(plan.addedColumns, ["start", "end"]) { self.set(column, "\(name)(\(window))") }
        case .unnest(let array, _):
            for (column, name) in zip(plan.addedColumns, ["element", "position"]) {
                self.set(column, "\(name)(\(self.exact(array)))")
            }
        case .transform(let code, _):
            for (index, column) in plan.columns.enumerated() { self.set(column, "\(code.label).column\(index + 1)") }
        case .recursion(let recursion):
            for (index, column) in plan.columns.enumerated() {
                self.set(column, "\(recursion.name).column\(index + 1)")
            }
        case .workingTable: break
        case .join(.mark(let column, _), _): self.set(column, "exists")
        case .join, .filter, .sort, .limit, .shared: break
        }
    }
}
