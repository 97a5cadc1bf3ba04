package import FluentSyntax
internal import JobPlan

/// The functions that messages and states may name: all that the program defines, also those that no clause calls.
extension Machine where Host: ~Copyable {
    /// Those, with the globals that they use; a function is left out that uses one which is too large, or can't travel.
    ///
    /// - Parameters:
    ///   - program: Has the functions and constants whose `define` is still to be evaluated.
    ///   - range: The next form: it tells how far the program has come.
    /// - Returns: One more of what ``CompiledActors`` are made of, and the globals that aren't defined yet and that those
    ///   functions use which the program passes around.
    package func namedFunctions(
        of program: Program,
        before range: SourceRange
    ) -> (definition: ActorDefinition, lacked: Set<String>) {
        let written = program.literalGlobals
        var waiting = self.program.globalNames.filter {
            self.global($0)?.isFunction ?? (written[$0]?.closures.isEmpty == false)
        }
        var (values, users) = ([String: Constant](), [String: [String]]())
        var (seen, refused) = (Set(waiting), [String]())
        var bytesLeft = MachineLimits.namedFunctionBytes
        while let name = waiting.popLast() {
            guard let constant = self.global(name).map({ self.constant($0, within: &bytesLeft) }) ?? written[name]
            else {
                refused.append(name)
                continue
            }
            values[name] = constant
            for used in constant.closures.flatMap(\.reachableGlobalNames) {
                users[used, default: []].append(name)
                if seen.insert(used).inserted { waiting.append(used) }
            }
        }
        let needed = Self.names(reachedFrom: program.passedGlobalNames, among: values)
        let lacked = Set(refused.filter { self.global($0) == nil && needed.contains($0) })
        while let name = refused.popLast() {
            refused += (users[name] ?? []).filter { values.removeValue(forKey: $0) != nil }
        }
        return (ActorDefinition(functions: values, range: range), lacked)
    }

    private static func names(reachedFrom first: Set<String>, among values: [String: Constant]) -> Set<String> {
        var reached = first.filter { values[$0] != nil }
        var waiting = Array(reached)
        while let name = waiting.popLast() {
            waiting += (values[name]?.closures ?? []).flatMap(\.reachableGlobalNames).filter {
                reached.insert($0).inserted
            }
        }
        return reached
    }

    private func constant(_ value: Value, within bytesLeft: inout Int) -> Constant? {
        var left = bytesLeft
        guard value.travels(within: &left, depth: 0),
            let constant = try? self.constant(value, at: SourceRange(start: 0, end: 0), depth: 0)
        else { return nil }
        // Code costs nothing: nodes have the text.
        if !value.isFunction || value.count > 0 { bytesLeft = left }
        return constant
    }
}

extension Program {
    /// The globals whose values its text says.
    fileprivate var literalGlobals: [String: Constant] {
        var values: [String: Constant] = [:]
        for form in self.forms {
            guard case .define(let name, let value) = form.kind else { continue }
            if case .lambda(let lambda) = value.kind {
                values[name] = .function(Closure(lambda: lambda, captured: [], globals: [:]))
            }
            if case .constant(let constant) = value.kind { values[name] = constant }
        }
        return values
    }
}

extension Value {
    /// Whether actors can have it as a constant of about so many bytes at most, which it uses up.
    fileprivate func travels(within bytesLeft: inout Int, depth: Int) -> Bool {
        let parts: Elements
        switch self.tag {
        case .list, .set: parts = self.elements
        case .map: parts = self.pairs
        case .function: parts = self.closureCaptures
        case .stream: return false
        case .handle: return self.dataForm != nil
        case .builtin: return true
        case .nil, .boolean, .integer, .longInteger, .float, .string, .symbol, .keyword, .regex:
            bytesLeft -= self.count
            return bytesLeft >= 0
        }
        bytesLeft -= parts.count * MemoryLayout<Value>.stride
        return bytesLeft >= 0 && depth < ValueWalk.depthLimit
            && (0..<parts.count).allSatisfy { parts[$0].travels(within: &bytesLeft, depth: depth + 1) }
    }
}
