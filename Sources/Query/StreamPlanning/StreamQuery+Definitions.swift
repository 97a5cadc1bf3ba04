internal import Expressions
internal import QueryPlan
package import StreamQuery

extension StreamQuery {
    static let lookupDefinition: String = "a lookup"

    /// For each stage, the hashes of the definitions that its signature omits, by the descriptions that messages use.
    ///
    /// They are the bodies of functions, lookups, join conditions and the formats of sources.
    package var definitionFingerprints: [[String: UInt64]] {
        var all: [[String: Set<String>]] = []
        for stage in self.stages {
            // Only names that both programs have are compared, and a first lookup is a change too.
            var found: [String: Set<String>] = [Self.lookupDefinition: []]
            for edge in stage.edges {
                found.merge(edge.definitions) { $0.union($1) }
                switch edge.producer {
                case .stage(let producer): if producer < all.count { found.merge(all[producer]) { $0.union($1) } }
                case .source(let source):
                    let streaming: StreamProperties = self.sources[source].table.streaming
                    found["the format of \(streaming.name)"] = [streaming.format]
                }
            }
            // A filter of appended rows only selects them, whereas a retraction must pass it as its row did.
            let steps = stage.edges.flatMap { edge in
                edge.steps.filter { if case .filter = $0 { edge.updates } else { true } }
            }
            var pending: [Expression] = steps.flatMap(\.expressions) + stage.operation.arguments
            while let expression = pending.popLast() {
                pending += expression.arguments
                guard case .external(let function) = expression.kind else { continue }
                if let body = function.body { pending.append(body) }
                if let source = function.source { found["the function \(function.name)"] = [source] }
            }
            all.append(found)
        }
        return all.map { $0.mapValues { Lineage.digest($0.sorted().joined(separator: "\n")) } }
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
