import CoreTypes
import FluentSyntax

/// The unoptimised plan of a job, with one operator for each step that its options specify.
package struct LogicalPlan: Sendable {
    package let operators: [OperatorKind]

    /// Builds the operator chain of a definition without applying any rewrites.
    init(_ definition: JobDefinition, partitionCount: Int) {
        let map = WholeMap(definition.map)
        var operators: [OperatorKind] = [
            .source(definition.input),
            .decode(DecodeStep(format: definition.format)),
            .map(MapFunction(whole: map)),
        ]
        if let reduce = definition.reduce {
            if let combine = CombineFunction(definition.combiner) { operators.append(.combine(combine)) }
            let exchange = Exchange(
                partitionCount: partitionCount,
                keyGroupCount: KeyGroupCount.forPartitions(partitionCount),
                payload: .values,
                valueOrder: definition.valueOrder
            )
            operators += [.shuffle(exchange), .reduce(.general(reduce))]
        }
        operators += [.format(definition.sinkFormat, isSorted: definition.isSorted), .sink(definition.output)]
        self.operators = operators
    }
}

/// The plan of a job after optimisation, with a record of the rewrites.
package struct OptimisedPlan: Sendable {
    package let operators: [OperatorKind]

    /// The rewrites in the order in which the passes ran.
    ///
    /// Each pass records at least one, even if it changed nothing.
    package let rewrites: [Rewrite]
}

extension WholeMap {
    init(_ closure: Closure) {
        self.init(closure: closure, takesKey: closure.lambda.parameters.count == 2)
    }

    /// The parameter that receives the record.
    var record: Variable {
        self.closure.lambda.parameters[self.takesKey ? 1 : 0]
    }

    /// The parameter for the record's key, if any.
    var key: Variable? {
        self.takesKey ? self.closure.lambda.parameters[0] : nil
    }
}

extension MapFunction {
    init(whole: WholeMap) {
        self.init(closure: whole.closure, takesKey: whole.takesKey, fields: nil, whole: whole)
    }
}

extension CombineFunction {
    /// Creates the combine function from a job's validated `:combiner`, or returns nil if the job has none.
    init?(_ combiner: Constant?) {
        switch combiner {
        case .some(.builtin(let builtin)): self = .builtin(builtin)
        case .some(.function(let closure)): self = .closure(closure)
        default: return nil
        }
    }
}
