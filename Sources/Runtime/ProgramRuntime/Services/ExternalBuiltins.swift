package import ClusterService
package import Engine
package import FluentSyntax

/// Evaluates, for a waiting task or clause, the builtins that belong to other components.
package struct ExternalBuiltins: Sendable {
    /// Nil for a cluster of one.
    private let status: (@Sendable (@escaping @Sendable (NodeStatus) -> Void) -> Void)?

    init() { self.status = nil }

    /// Uses a node of this process.
    package init(node: ClusterNode) { self.status = { give in node.post { give($0.status) } } }

    /// `arguments` is an encoded list.
    @Sendable package func perform(
        _ builtin: Builtin,
        _ arguments: [UInt8],
        for call: ExternalCall,
        _ completion: @escaping @Sendable (CallOutcome) -> Void
    ) {
        let answer: @Sendable (NodeStatus) -> Void = { status in
            let json = ClusterBuiltins.json(answering: builtin, from: status)
            completion(.built { arena throws(EvaluationError.Code) in try arena.value(ofJSON: json) })
        }
        if let status = self.status { status(answer) } else { answer(.ofOne) }
    }
}
