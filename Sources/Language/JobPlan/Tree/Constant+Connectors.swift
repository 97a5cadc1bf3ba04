package import FluentSyntax

extension Constant {
    /// The lookup tables and distributed data structures that are referenced by functions in this value.
    package var capturedConnectors: [ConnectorCall] {
        var found: [ConnectorCall] = []
        var seen: Set<Closure> = []
        var pending = self.closures.map { Constant.function($0) }
        while let constant = pending.popLast() {
            switch constant {
            case .connector(let call): found.append(call)
            case .list(let elements), .set(let elements): pending += elements
            case .map(let entries): pending += entries.map(\.value)
            case .function(let closure) where seen.insert(closure).inserted:
                pending += closure.captured + closure.globals.sorted { $0.key < $1.key }.map(\.value)
                _ = closure.lambda.body.containsAny { expression in
                    if let value = expression.constant { pending.append(value) }
                    return false
                }
            default: break
            }
        }
        return found
    }
}
