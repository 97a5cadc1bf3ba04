import FluentSyntax

extension Inliner {
    mutating func visitForEach(
        _ element: Variable,
        _ sequence: Expression,
        _ body: Expression,
        isNested: Bool,
        at range: SourceRange,
        isUsed: Bool
    ) -> Expression {
        let source = self.visit(sequence)
        let inner = self.visit(body, isUsed: isUsed)
        guard isNested || isUsed else { return self.fusedLoop(element, source, inner, at: range) }
        return Expression(.forEach(element, sequence: source, body: inner, isNested: isNested), range: range)
    }

    /// Builds a loop whose value is unused, fusing any `map` and `filter` calls on its sequence into the loop body.
    mutating func fusedLoop(
        _ element: Variable,
        _ sequence: Expression,
        _ body: Expression,
        at range: SourceRange
    ) -> Expression {
        var loop = Loop(element: element, sequence: sequence, body: body)
        // Each iteration fuses one operation.
        while let fused = self.trying({ $0.fused(loop) ?? $0.withCaseInside(loop) }) { loop = fused }
        return Expression(
            .forEach(loop.element, sequence: loop.sequence, body: loop.body, isNested: false),
            range: range
        )
    }

    /// Returns the result of `attempt`, and rolls back the inliner's bookkeeping if that is nil.
    private mutating func trying<Result>(_ attempt: (inout Inliner) -> Result?) -> Result? {
        let before = (self.growth, self.inlinedNames, self.refusals)
        let result = attempt(&self)
        if result == nil { (self.growth, self.inlinedNames, self.refusals) = before }
        return result
    }

    private struct Loop {
        let element: Variable
        let sequence: Expression
        let body: Expression
    }

    /// Rewrites `(for (y (map f xs)) …)` to `(for (x xs) (let ((y (f x))) …))`, and likewise for `filter`.
    ///
    /// This requires that `f` cannot fail. Otherwise, a failure on a later element would occur after the body's side
    /// effects for earlier ones.
    private mutating func fused(_ loop: Loop) -> Loop? {
        guard case .builtin(let builtin, let arguments) = loop.sequence.kind, [.map, .filter].contains(builtin),
            let element = self.elementType(of: arguments[1])
        else { return nil }
        let variable = builtin == .filter ? loop.element : self.renaming.fresh(loop.element.name)
        let use = Expression(.variable(variable), range: arguments[0].range)
        guard let applied = self.applied(arguments[0], to: use, at: loop.sequence.range),
            StaticTyping(types: self.types(adding: variable, element)).type(of: applied) != nil
        else { return nil }
        let body: Expression
        if builtin == .map {
            body = Self.tidied([Binding(loop.element, applied)], loop.body, at: loop.body.range)
        } else {
            let nothing = Expression(.constant(.nil), range: loop.body.range)
            body = Expression(.if(condition: applied, then: loop.body, else: nothing), range: loop.sequence.range)
        }
        return Loop(element: variable, sequence: arguments[1], body: body)
    }

    private func types(adding variable: Variable, _ type: StaticType) -> [Variable: StaticType] {
        self.context.types.merging([variable: type]) { _, new in new }
    }

    /// Rewrites `(for (w (split (lower s) SEPARATOR)) …)` to `(for (w (split s SEPARATOR)) (let ((w (lower w))) …))`.
    ///
    /// This requires that case conversion does not affect the separator, and that `s` is known to be a string.
    private mutating func withCaseInside(_ loop: Loop) -> Loop? {
        guard case .builtin(.split, let arguments) = loop.sequence.kind,
            case .builtin(let change, let texts) = arguments[0].kind, [.lower, .upper].contains(change),
            StaticTyping(types: self.context.types).type(of: texts[0]) == .string,
            arguments[1].constant?.isCaseless == true
        else { return nil }
        let variable = self.renaming.fresh(loop.element.name)
        let use = Expression(.variable(variable), range: texts[0].range)
        let changed = Expression(.builtin(change, arguments: [use]), range: arguments[0].range)
        return Loop(
            element: variable,
            sequence: Expression(.builtin(.split, arguments: [texts[0], arguments[1]]), range: loop.sequence.range),
            body: Self.tidied([Binding(loop.element, changed)], loop.body, at: loop.body.range)
        )
    }

    /// Returns the element type of an expression that is known to be a sequence.
    private mutating func elementType(of sequence: Expression) -> StaticType? {
        guard case .builtin(let builtin, let arguments) = sequence.kind else { return nil }
        switch builtin {
        case .split:
            return .string
        case .filter:
            return self.elementType(of: arguments[1])
        case .map:
            guard let inner = self.elementType(of: arguments[1]) else { return nil }
            let variable = self.renaming.fresh("element")
            let use = Expression(.variable(variable), range: sequence.range)
            guard let applied = self.applied(arguments[0], to: use, at: sequence.range) else { return nil }
            return StaticTyping(types: self.types(adding: variable, inner)).type(of: applied)
        default:
            return nil
        }
    }

    /// Applies a builtin or an inlined lambda to one argument.
    private mutating func applied(
        _ function: Expression,
        to argument: Expression,
        at range: SourceRange
    ) -> Expression? {
        if case .constant(.builtin(let builtin)) = function.kind {
            let signature = builtin.signature
            guard signature.minimumCount <= 1, signature.maximumCount ?? 1 >= 1 else { return nil }
            return Expression(.builtin(builtin, arguments: [argument]), range: range)
        }
        guard case .lambda = function.kind, let callee = self.callee(function, argumentCount: 1, at: range) else {
            return nil
        }
        return self.apply(callee, to: [argument], at: range, isUsed: true)
    }
}

extension Constant {
    /// Whether this separator matches at the same positions in a string before and after case conversion.
    ///
    /// Case conversion maps letters to letters and leaves other ASCII unchanged. However, `'`, `.`, `:`, `^` and the
    /// backquote are excluded: the lower case of some letters depends on their position in a word, and these characters
    /// do not end a word.
    fileprivate var isCaseless: Bool {
        switch self {
        case .string(let bytes):
            return !bytes.isEmpty && bytes.allSatisfy { Self.caselessBytes.contains($0) }
        case .regex(let source):
            // Accept only typical word separators: whitespace and some punctuation, alone, in a class or repeated.
            var rest = Substring(source)
            while let first = rest.utf8.first {
                if rest.hasPrefix("\\s") || rest.hasPrefix("\\t") {
                    rest = rest.dropFirst(2)
                } else if Self.caselessBytes.contains(first) || "[]+".utf8.contains(first) {
                    rest = rest.dropFirst()
                } else {
                    return false
                }
            }
            return !source.isEmpty
        default:
            return false
        }
    }

    private static let caselessBytes = Array(" \t,;/_=!#\"".utf8)
}
