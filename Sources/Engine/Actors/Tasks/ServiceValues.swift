package import FluentSyntax

/// The pure builtins that construct or inspect routes, requests, responses and circuit breakers.
package enum ServiceValues {
    /// Evaluates a builtin for which ``Builtin/isServiceValue`` is true.
    package static func perform(
        _ builtin: Builtin,
        _ arguments: UnsafeBufferPointer<Value>,
        at range: SourceRange,
        in arena: inout Arena
    ) throws(EvaluationError) -> Value {
        let first = unsafe arguments[0]
        let second: Value? = unsafe arguments.count > 1 ? arguments[1] : nil
        let third = unsafe arguments.count > 2 ? arguments[2] : .nil
        do throws(EvaluationError.Code) {
            switch builtin {
            case .requestBody: return try self.part("body", of: first, for: builtin)
            case .requestQuery, .requestHeader:
                let fields = try self.part(builtin == .requestQuery ? "query" : "headers", of: first, for: builtin)
                guard let second else { return fields }
                guard second.isText else { throw builtin.mismatch("a name", second) }
                let name = builtin == .requestQuery ? second : try arena.string(second.text.array)
                if builtin == .requestHeader { name.lowercaseInPlace() }
                return fields.entry(name.text) ?? third
            default: return try self.build(builtin, first, second ?? .nil, third, in: &arena)
            }
        } catch {
            throw EvaluationError(error, at: range)
        }
    }

    private static func build(
        _ builtin: Builtin,
        _ first: Value,
        _ second: Value,
        _ options: Value,
        in arena: inout Arena
    ) throws(EvaluationError.Code) -> Value {
        switch builtin {
        case .response:
            guard first.has(.integer) else { throw builtin.mismatch("a status such as 201", first) }
            return try ResponseValue(status: first, body: second, headers: options.entry("headers") ?? .nil).value(
                in: &arena
            )
        case .responseStatus:
            let method = try self.part("method", of: first, for: builtin)
            let isRead = method.isText && (method.isCalled("GET") || method.isCalled("HEAD"))
            return Value(Int64(try ResponseValue(second).statusCode(isRead: isRead)))
        case .withHeaders:
            guard second.has(.map) else { throw builtin.mismatch(TypeName.map, second) }
            var response = ResponseValue(first)
            try response.add(headers: second, in: &arena)
            return try response.value(in: &arena)
        case .events:
            guard first.isFunction else { throw builtin.mismatch(TypeName.function, first) }
            return try ResponseValue(.events, status: Value(200 as Int64), body: first).value(in: &arena)
        case .defineCircuitBreaker:
            _ = try ServiceOptions(second)
            return try arena.map(["circuit-breaker": first, "options": second])
        case .staticRoute:
            guard first.has(.string), second.has(.string) else {
                throw builtin.mismatch(TypeName.string, first.has(.string) ? second : first)
            }
            return try arena.map(["method": Value(.string, lasting: "GET"), "path": first, "directory": second])
        default:
            guard first.has(.string) else { throw builtin.mismatch("a path", first) }
            guard second.isFunction else { throw builtin.mismatch(TypeName.function, second) }
            return try arena.map(["method": try arena.string(builtin.name), "path": first, "handler": second])
        }
    }

    static func part(
        _ name: StaticString,
        of request: Value,
        for builtin: Builtin
    ) throws(EvaluationError.Code) -> Value {
        guard let part = request.entry(name) else { throw builtin.mismatch("a request", request) }
        return part
    }

    /// Returns the handle that represents the named service in a program, as returned by `discover-service`.
    package static func handle(of service: String, in arena: inout Arena) throws(EvaluationError.Code) -> Value {
        try arena.map(["service": try arena.string(service)])
    }
}

extension Builtin {
    func mismatch(_ expected: String, _ found: Value) -> EvaluationError.Code {
        .typeMismatch(operation: self.name, expected: expected, found: found.typeName)
    }
}
