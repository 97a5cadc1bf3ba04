internal import Columns
internal import Expressions

/// The pass that makes scans read members of nested fields as separate columns, and unnest lists themselves.
///
/// A scan keeps its original columns, which are not read if nothing refers to them any more.
struct MemberPushdown {
    /// A value inside a column.
    private struct Access: Hashable {
        let column: Int
        var path: [Int] = []

        /// Whether only the length of the value is used, or whether it is NULL.
        var isShape = false
    }

    private let identifiers: PlanIdentifiers

    /// The accesses to each nested column, in the order of their first occurrence.
    private var accesses: [Int: [Access]] = [:]

    /// The element columns of the `unnest` operators that read each list column or a list inside it.
    private var elements: [Int: [(path: [Int], column: Int)]] = [:]

    /// The computed columns that are members of other columns.
    private var aliases: [Int: Access] = [:]
    private var replacements: [Access: PlanColumn] = [:]

    /// For each element column, its list without the unused members.
    private var prunedLists: [Int: PlanColumn] = [:]

    static func rewrite(_ plan: LogicalPlan, identifiers: PlanIdentifiers) -> LogicalPlan {
        var isNeeded = false
        plan.forEach {
            guard case .scan(let table as any MemberTable, let fields) = $0.operation else { return }
            isNeeded =
                isNeeded || zip($0.columns, fields).contains { $0.type.isNested && table.separatesMembers(of: $1) }
        }
        guard isNeeded else { return plan }
        var pass = MemberPushdown(identifiers: identifiers)
        pass.collect(plan)
        return pass.rewrite(plan)
    }

    private init(identifiers: PlanIdentifiers) {
        self.identifiers = identifiers
    }

    private func access(_ value: Expression, in parent: Expression? = nil) -> Access? {
        var access: Access?
        if let id = value.columnID, value.type.isNested {
            access = self.aliases[id] ?? Access(column: id)
        } else if let position = value.memberPosition {
            access = self.access(value.arguments[0])
            access?.path.append(position)
        }
        access?.isShape = value.type.isNested && (parent?.kind == .isNull || parent?.kind == .call("list_length"))
        return access
    }

    private mutating func collect(_ plan: LogicalPlan) {
        for input in plan.inputs { self.collect(input) }
        if case .unnest(let list, _) = plan.operation, list.type.isList, let access = self.access(list) {
            return self.elements[access.column, default: []].append((access.path, plan.addedColumns[0].id))
        }
        for value in plan.expressions { self.collect(value, in: nil) }
        guard case .extend(let values) = plan.operation else { return }
        for (column, value) in zip(plan.addedColumns, values) { self.aliases[column.id] = self.access(value) }
    }

    private mutating func collect(_ value: Expression, in parent: Expression?) {
        if let access = self.access(value, in: parent) {
            if self.accesses[access.column]?.contains(access) != true {
                self.accesses[access.column, default: []].append(access)
            }
        } else {
            for argument in value.arguments { self.collect(argument, in: value) }
        }
    }

    /// Returns the paths of the used parts of a list, given the column for its elements.
    private func usedPaths(ofListOf element: Int) -> [[Int]] {
        let inner = self.elements[element, default: []].flatMap { path, column in
            self.usedPaths(ofListOf: column).map { path + $0 }
        }
        let paths = self.accesses[element, default: []].map(\.path) + inner
        return paths.isEmpty ? [[0]] : paths.map { [0] + $0 }
    }

    private mutating func rewrite(_ plan: LogicalPlan) -> LogicalPlan {
        if let scan = self.scan(plan, unnesting: nil) ?? self.unnestingScan(plan) { return scan }
        let inputs = plan.inputs.map { self.rewrite($0) }
        return self.replacingAccesses(in: plan, over: inputs)
    }

    @inline(never) private func replacingAccesses(in plan: LogicalPlan, over inputs: [LogicalPlan]) -> LogicalPlan {
        let visible = Set(inputs.flatMap(\.columns))
        func replaced(_ value: Expression, in parent: Expression?) -> Expression {
            if let column = self.access(value, in: parent).flatMap({ self.replacements[$0] }), visible.contains(column)
            {
                return column.expression
            }
            var copy = value
            copy.arguments = value.arguments.map { replaced($0, in: value) }
            return copy
        }
        if case .unnest = plan.operation, let list = self.prunedLists[plan.addedColumns[0].id], visible.contains(list) {
            return plan.mapExpressions { _ in list.expression }.over(inputs)
        }
        if case .filter(let outer) = plan.operation, case .filter(let inner) = inputs[0].operation {
            return inputs[0].input.filtered(inner.conjuncts + replaced(outer, in: nil).conjuncts)
        }
        return plan.mapExpressions { $0.columnID == nil ? replaced($0, in: nil) : $0 }.over(inputs)
    }

    /// Merges an `unnest` with the scan below it, unless a condition between them is costly to test for each element.
    @inline(never) private mutating func unnestingScan(_ plan: LogicalPlan) -> LogicalPlan? {
        guard case .unnest(let list, false) = plan.operation, list.type.isList, let access = self.access(list) else {
            return nil
        }
        guard case .filter(let condition) = plan.input.operation else {
            return self.scan(plan.input, unnesting: (access, plan.addedColumns))
        }
        guard condition.conjuncts.allSatisfy({ $0.columnComparison != nil }) else { return nil }
        return self.scan(plan.input.input, unnesting: (access, plan.addedColumns))?.filtered(condition)
    }

    /// Returns a scan with a column for each access, or nil if the plan is not a scan that can provide any.
    @inline(never)
    private mutating func scan(_ plan: LogicalPlan, unnesting: (list: Access, columns: [PlanColumn])?) -> LogicalPlan? {
        guard case .scan(let table as any MemberTable, let fields) = plan.operation else { return nil }
        var sources = zip(plan.columns, fields).filter { $0.type.isNested && table.separatesMembers(of: $1) }
            .map { (column: $0.id, part: MemberScan.Part(field: $1)) }
        var (scan, columns) = (MemberScan(), [PlanColumn]())
        if let (list, added) = unnesting {
            guard let field = sources.first(where: { $0.column == list.column })?.part.field else { return nil }
            (scan.unnested, scan.elementsPerRow) = (
                MemberScan.Part(field: field, path: list.path), Estimator.arrayLength
            )
            (scan.parts, columns) = ([MemberScan.Part(field: field, path: list.path + [0])], [added[0]])
            sources.append((added[0].id, scan.parts[0]))
        }
        let identifiers = self.identifiers
        for (id, source) in sources {
            func add(_ path: [Int], used: [[Int]]) -> PlanColumn {
                let part = MemberScan.Part(field: source.field, path: source.path + path, used: used)
                let field = part.described(in: table.fields)
                scan.parts.append(part)
                columns.append(identifiers.makeColumn(field.name, field.type))
                return columns[columns.count - 1]
            }
            for access in self.accesses[id, default: []] where !access.path.isEmpty || access.isShape {
                self.replacements[access] = add(access.path, used: access.isShape ? [] : [[]])
            }
            for (path, element) in self.elements[id, default: []] {
                self.prunedLists[element] = add(path, used: self.usedPaths(ofListOf: element))
            }
        }
        guard !columns.isEmpty else { return nil }
        var result = plan
        let extended = table.adding(scan)
        result.operation = .scan(extended, fields: fields + Array(table.fields.count..<extended.fields.count))
        result.columns += columns + (unnesting.map { [$0.columns[1]] } ?? [])
        return result
    }
}

extension Expression {
    /// The position of the member that this expression takes from its first argument, if it is a member access.
    @inline(never) var memberPosition: Int? {
        guard self.kind == .call("struct_extract"), case .int64(let position) = self.arguments[1].literalValue else {
            return nil
        }
        return Int(position)
    }
}
