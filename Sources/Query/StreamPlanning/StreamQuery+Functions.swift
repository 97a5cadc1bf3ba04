internal import Expressions
package import StreamQuery

extension StreamQuery {
    /// For each stage, the hashes of the user-defined functions that select or compute its rows, by their names.
    ///
    /// A signature has only the name of a function, so it does not show that the body has changed.
    package var functionFingerprints: [[String: UInt64]] {
        var all: [[String: UInt64]] = []
        for stage in self.stages {
            var found: [String: UInt64] = [:]
            for edge in stage.edges {
                guard case .stage(let producer) = edge.producer, producer < all.count else { continue }
                found.merge(all[producer]) { $1 }
            }
            var pending: [Expression] = stage.edges.flatMap(\.steps).flatMap(\.expressions) + stage.operation.arguments
            while let expression = pending.popLast() {
                pending += expression.arguments
                guard case .external(let function) = expression.kind else { continue }
                if let body = function.body { pending.append(body) }
                if let source = function.source { found["the function \(function.name)"] = Lineage.digest(source) }
            }
            all.append(found)
        }
        return all
    }
}

extension StreamOperation {
    fileprivate var arguments: [Expression] {
        switch self {
        case .aggregate(_, let calls), .windowAggregate(_, _, _, let calls): calls.flatMap(\.expressions)
        case .over(_, _, let calls): calls.flatMap(\.expressions)
        case .join(let join): join.residual.map { [$0] } ?? []
        default: []
        }
    }
}
