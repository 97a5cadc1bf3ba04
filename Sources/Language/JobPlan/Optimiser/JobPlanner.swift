import CoreTypes
import FluentSyntax

/// A job's definition with its logical plan, optimised plan and job graph.
package struct PlannedJob: Sendable {
    package let definition: JobDefinition
    package let logical: LogicalPlan
    package let optimised: OptimisedPlan
    package let graph: JobGraph

    /// Plans a job.
    ///
    /// The result depends only on the arguments.
    package init(_ definition: JobDefinition, options: PlanOptions) {
        let partitionCount = Self.partitionCount(definition, options)
        let logical = LogicalPlan(definition, partitionCount: partitionCount)
        let optimised = Optimiser(
            definition: definition,
            partitionCount: partitionCount,
            options: options
        ).optimised()
        self.definition = definition
        self.logical = logical
        self.optimised = optimised
        self.graph = JobGraph(optimised, of: definition, partitionCount: partitionCount, options: options)
    }

    /// Returns the partition count.
    ///
    /// By default, a job without a shuffle has one partition per subtask, so that subtasks never share a file.
    private static func partitionCount(_ definition: JobDefinition, _ options: PlanOptions) -> Int {
        definition.partitions ?? (definition.reduce == nil ? options.parallelism : options.partitionsStandard)
    }
}

/// The driver of the optimisation passes.
///
/// Each pass is a pure function that records the rewrites that it applied.
struct Optimiser {
    let definition: JobDefinition
    let partitionCount: Int
    let options: PlanOptions

    func optimised() -> OptimisedPlan {
        let inlining = ClosureInlining(self.definition, parameters: self.options.parameters)
        let mapPlan = MapPlan(
            inlining.map,
            format: self.definition.format,
            kernelsEnabled: self.options.kernelsEnabled
        )
        var operators: [OperatorKind] = [
            .source(self.definition.input),
            .decode(
                DecodeStep(
                    format: self.definition.format.requiringFields(of: mapPlan.function.whole),
                    fields: mapPlan.function.fields,
                    lines: mapPlan.lines
                )
            ),
            .map(mapPlan.function),
        ]
        var rewrites = inlining.rewrites + mapPlan.rewrites
        if let reduce = inlining.reduce {
            let reducePlan = ReducePlan(
                reduce,
                combiner: CombineFunction(inlining.combiner),
                order: self.definition.valueOrder
            )
            if let combine = reducePlan.combine { operators.append(.combine(combine)) }
            let exchange = Exchange(
                partitionCount: self.partitionCount,
                keyGroupCount: KeyGroupCount.forPartitions(self.partitionCount),
                payload: reducePlan.payload,
                valueOrder: reducePlan.valueOrder
            )
            operators += [.shuffle(exchange), .reduce(reducePlan.function)]
            rewrites += reducePlan.rewrites
        }
        operators += [
            .format(self.definition.sinkFormat, isSorted: self.definition.isSorted), .sink(self.definition.output),
        ]
        rewrites.append(Self.fusion(of: operators))
        return OptimisedPlan(operators: operators, rewrites: rewrites)
    }

    /// Returns the rewrite record that describes operator fusion.
    ///
    /// The operators before the shuffle are fused into one pass, and those after it into another.
    private static func fusion(of operators: [OperatorKind]) -> Rewrite {
        let chains = operators.split { if case .shuffle = $0 { true } else { false } }
        let text = chains.map { $0.map(\.name).joined(separator: " → ") }.joined(separator: ", and ")
        return Rewrite(.fusion, isApplied: true, "\(text) run as \(chains.count == 1 ? "one pass" : "one pass each")")
    }
}
