internal import Columns
internal import Expressions

/// A partially built physical plan for a logical operator, consisting of stages to which more operators can be
/// appended.
///
/// There is one stage for each branch of a union.
struct Fragment {
    var stages: [QueryStage]

    /// The current output columns of the fragment's stages.
    private(set) var layout: [PlanColumn]
    var estimatedRows: Double

    /// The keys by which the rows are sorted if each subtask has one range of them.
    var ranges: [SortKey]?

    init(stages: [QueryStage], layout: [PlanColumn], rows: Double) {
        self.stages = stages
        self.layout = layout
        self.estimatedRows = rows
    }

    init(_ source: QueryStage.Source, _ label: String, layout: [PlanColumn], parallelism: Int, rows: Double) {
        var stage = QueryStage(source, types: [], parallelism: parallelism)
        (stage.labels, stage.estimates) = ([label], [rows])
        self.init(stages: [stage], layout: layout, rows: rows)
    }

    /// Whether a single subtask produces all rows.
    var isSingle: Bool { self.stages.count == 1 && self.stages[0].parallelism == 1 }

    /// Whether the rows come from one scan, followed by nothing but filters and computed columns.
    var isPlainScan: Bool {
        guard self.stages.count == 1, case .scan = self.stages[0].source else { return false }
        return self.stages[0].broadcastInputs.isEmpty
    }

    /// Whether some subtasks read one range of a sort or a window each, so that their order is that of the rows.
    var isInRanges: Bool { self.stages.contains(where: \.readsRanges) }

    var types: [SQLType] { self.layout.map(\.type) }

    mutating func append(_ step: QueryStage.Operator, _ label: String, layout: [PlanColumn]? = nil, rows: Double? = nil)
    {
        let ratio = (rows ?? self.estimatedRows) / max(self.estimatedRows, 1)
        for index in self.stages.indices {
            self.stages[index].operators.append(step)
            self.stages[index].labels.append(label)
            self.stages[index].estimates.append((self.stages[index].estimates.last ?? 1) * ratio)
        }
        switch step {
        case .project, .filter: break
        default: self.ranges = nil
        }
        self.layout = layout ?? self.layout
        self.estimatedRows = rows ?? self.estimatedRows
    }

    /// Renames the columns without changing the batches.
    mutating func relabel(_ layout: [PlanColumn]) { self.layout = layout }
}

/// A map from each column to its position in a batch.
struct ColumnPositions {
    private let positions: [Int: Int]

    init(_ layout: [PlanColumn]) {
        self.positions = Dictionary(zip(layout.lazy.map(\.id), 0...)) { first, _ in first }
    }

    func position(of id: Int) -> Int? { self.positions[id] }
}

extension [QueryStage] {
    /// Whether lost output can be recomputed without invalidating subtasks that have already consumed the original.
    ///
    /// A non-deterministic stage is safe only if a single subtask reads its output, and the same rule then applies to
    /// that subtask's stage.
    var areRepeatable: Bool {
        var consumers = self.map { _ in [Int]() }
        for (index, stage) in self.enumerated() {
            for edge in stage.partitionedInputs + stage.broadcastInputs {
                for producer in edge.stages { consumers[producer].append(index) }
            }
        }
        var isHarmless = self.map { _ in true }
        for index in self.indices.reversed() {
            isHarmless[index] =
                consumers[index].count <= 1
                && consumers[index].allSatisfy { self[$0].parallelism == 1 && isHarmless[$0] }
        }
        return self.indices.allSatisfy { isHarmless[$0] || self[$0].isDeterministic }
    }
}

extension QueryStage {
    /// Whether each subtask sorts one range of the keys.
    package var readsRanges: Bool {
        switch self.source {
        case .sort(let edge, _, _): edge.partitionCount > 1
        case .window(let edge, let window): edge.partitionCount > 1 && window.partition.isEmpty
        default: false
        }
    }

    /// Aggregate functions whose result over exact numbers does not depend on the order of their input.
    private static let orderFreeFunctions: Set<String> = [
        "count", "count_if", "sum", "avg", "min", "max", "bool_and", "bool_or", "rank", "dense_rank",
    ]

    private static func isDeterministic(_ call: AggregateCall) -> Bool {
        let isInexact = ["sum", "avg"].contains(call.function) && call.arguments.contains { $0.type == .double }
        return self.orderFreeFunctions.contains(call.function) && !isInexact
            && !call.expressions.contains(where: \.isVolatile)
    }

    /// Whether the stage always produces the same set of rows from the same input rows, regardless of their order.
    var isDeterministic: Bool {
        var expressions: [Expression] = []
        switch self.source {
        case .scan(let scan): expressions = scan.filters
        case .values, .rows: break
        case .recursion(let step): guard step.body.allSatisfy(\.isDeterministic) else { return false }
        case .aggregate(_, let step): guard step.calls.allSatisfy(Self.isDeterministic) else { return false }
        case .join(_, _, let step): expressions = step.residual.map { [$0] } ?? []
        case .sort(_, _, let limit): guard limit == nil else { return false }
        case .window(_, let specification):
            guard specification.calls.allSatisfy({ $0.unit != .rows && Self.isDeterministic($0.call) }) else {
                return false
            }
            expressions = specification.expressions
        }
        for step in self.operators {
            switch step {
            case .filter(let values, _), .project(let values): expressions += values
            case .unnest(let array, _, _): expressions.append(array)
            case .expand(let rows): expressions += rows.flatMap(\.self)
            case .probe(_, let join): expressions += join.residual.map { [$0] } ?? []
            case .partialAggregate(let aggregate): expressions += aggregate.keys
            case .transform(let code, let values):
                guard code.isRepeatable else { return false }
                expressions += values
            case .top, .limit: return false
            }
        }
        return !expressions.contains(where: \.isVolatile)
    }
}
