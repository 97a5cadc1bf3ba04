internal import Columns
package import Expressions
internal import QueryPlan
package import StreamQuery

/// A partially built stream plan: the pending input edges of the next stage, and their output columns.
struct Flow {
    struct Branch {
        var edge: StreamQuery.Edge

        /// The source that the first step reads, and the fields that it needs.
        ///
        /// The fields' positions are not known until planning is complete.
        var selection: (source: Int, fields: [Int])?

        /// A description of the steps that filter or duplicate rows, which is included in the stage's state signature
        /// (`shape`).
        var history: [String] = []

        /// The equivalent of `history` for steps over append-only rows, which is included in the stage's fingerprint.
        var appendHistory: [String] = []
    }

    var branches: [Branch]
    var layout: [PlanColumn]

    init(branches: [Branch], layout: [PlanColumn]) {
        self.branches = branches
        self.layout = layout
    }

    init(stage: Int, layout: [PlanColumn], updates: Bool) {
        self.init(branches: [Branch(edge: StreamQuery.Edge(from: .stage(stage)))], layout: layout)
        self.branches[0].edge.updates = updates
    }

    var types: [SQLType] { self.layout.map(\.type) }

    /// Returns the positions of the given columns.
    func positions(of ids: Set<Int>) -> [Int] { self.layout.indices.filter { ids.contains(self.layout[$0].id) } }

    mutating func append(_ step: StreamQuery.Step, _ label: String, layout: [PlanColumn], history: String? = nil) {
        self.layout = layout
        for index in self.branches.indices {
            if let history, self.branches[index].edge.updates { self.branches[index].history.append(history) }
            if let history, !self.branches[index].edge.updates { self.branches[index].appendHistory.append(history) }
            self.branches[index].edge.append(step, label)
        }
    }

    /// Records a definition whose change must be reported for the state of every later stage.
    mutating func define(_ name: String, as texts: [String]) {
        let text = String(Lineage.digest(texts.sorted().joined(separator: "\n")), radix: 16)
        for index in self.branches.indices { self.branches[index].edge.definitions[name, default: []].insert(text) }
    }
}

extension StreamQuery.Edge {
    /// Appends a step.
    ///
    /// A projection is merged with the previous step if either of them only selects columns.
    mutating func append(_ step: StreamQuery.Step, _ label: String) {
        if case .project(let values) = step {
            let selected = values.compactMap(\.columnID)
            let last = self.steps.count - 1
            switch self.steps.last {
            case .filter(let conditions, let output)
            where selected.count == values.count && Set(selected).count == values.count:
                return self.steps[last] = .filter(conditions, output: selected.map { output[$0] })
            case .project(let earlier) where selected.count == values.count && Set(selected).count == values.count:
                return self.steps[last] = .project(selected.map { earlier[$0] })
            case .project(let earlier) where earlier.allSatisfy({ $0.columnID != nil }):
                self.labels[last] = label
                return self.steps[last] = .project(
                    values.map { $0.replacingColumns { position, _ in earlier[position] } }
                )
            default: break
            }
        }
        self.steps.append(step)
        self.labels.append(label)
    }

    /// A signature for detecting edges that produce the same rows, or nil if the edge cannot be compared.
    var signature: [AnyHashable]? {
        var parts: [AnyHashable] = [self.producer, self.routing, self.input]
        for step in self.steps {
            guard !step.expressions.contains(where: \.isVolatile) else { return nil }
            switch step {
            case .filter(let conditions, let output): parts += ["filter", conditions, output]
            case .project(let values): parts += ["project", values]
            case .expand(let rows): parts += ["expand", rows]
            case .unnest, .transform, .lookup: return nil
            }
        }
        return parts
    }
}

extension StreamQuery.Step {
    package var expressions: [Expression] {
        switch self {
        case .filter(let values, _), .project(let values), .transform(_, let values): values
        case .expand(let rows): rows.flatMap(\.self)
        case .unnest(let array, _, _): [array]
        case .lookup(_, let join): join.residual.map { [$0] } ?? []
        }
    }

    /// Whether the step can safely be duplicated for each consumer.
    var isRepeatable: Bool {
        if case .transform = self { false } else { !self.expressions.contains(where: \.isVolatile) }
    }
}
