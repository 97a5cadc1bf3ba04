package import FluentSyntax

/// An index of a program's lambdas by source position, which lets processes that share the source refer to the same
/// lambda.
package struct LambdaIndex: Sendable {
    /// The identity of a lambda.
    ///
    /// Variable ids are assigned during lowering, so they are the same in every process.
    struct Place: Hashable {
        let range: SourceRange
        let parameters: [Int]

        init(range: SourceRange, parameters: [Int]) {
            self.range = range
            self.parameters = parameters
        }

        init(_ lambda: Lambda) {
            self.init(range: lambda.range, parameters: lambda.parameters.map(\.id))
        }
    }

    private var lambdas: [Place: Lambda] = [:]

    package init(_ program: Program) {
        for form in program.forms { self.add(form) }
    }

    func lambda(at place: Place) -> Lambda? { self.lambdas[place] }

    private mutating func add(_ expression: Expression) {
        switch expression.kind {
        case .lambda(let lambda): self.lambdas[Place(lambda)] = lambda
        case .letrec(let bindings, _):
            for binding in bindings { self.lambdas[Place(binding.lambda)] = binding.lambda }
        case .constant(let constant):
            for closure in constant.closures { self.add(closure) }
        case .defineJob(let job):
            for option in job.options { self.add(option.value) }
        default: break
        }
        var children: [Expression] = []
        expression.forEachChild { children.append($0) }
        for child in children { self.add(child) }
    }

    private mutating func add(_ closure: Closure) {
        self.lambdas[Place(closure.lambda)] = closure.lambda
        self.add(closure.lambda.body)
    }
}
