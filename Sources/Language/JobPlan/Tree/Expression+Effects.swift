import FluentSyntax

extension Expression {
    /// Whether evaluating the expression can have a side effect.
    ///
    /// Calls of unknown functions and side effects inside nested lambdas are included. Failure and non-termination are
    /// not side effects.
    var hasEffects: Bool {
        self.containsAny { expression in
            switch expression.kind {
            case .builtin(let builtin, _): builtin.hasEffects
            case .constant(.builtin(let builtin)): builtin.hasEffects
            case .call(let function, _): !function.isPureFunction
            case .global, .define, .defineJob, .connector: true
            case .constant(.function): true
            default: false
            }
        }
    }

    /// Whether the expression is a keyword, a pure builtin or a lambda.
    ///
    /// A lambda's body is checked for side effects separately.
    private var isPureFunction: Bool {
        switch self.kind {
        case .lambda, .constant(.keyword): true
        case .constant(.builtin(let builtin)): !builtin.hasEffects
        default: false
        }
    }
}
