package import FluentSyntax
internal import JobPlan

/// Support for collecting the functions that messages and actor states can reference.
///
/// This covers every function that the program defines, even if no receive clause calls it.
extension Machine where Host: ~Copyable {
    /// Returns the program's functions with the globals that they use.
    ///
    /// A function is omitted if it uses a global that is too large or cannot be serialised.
    ///
    /// - Parameters:
    ///   - program: The program, which provides the functions and constants whose `define` has not been evaluated yet.
    ///   - range: The source range of the next form, which shows how far the program has run.
    /// - Returns: A definition for ``CompiledActors``, and the names of the globals that are not defined yet but are
    ///   used by functions that the program passes as values.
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
        var (left, ledger) = (bytesLeft, self.makeLedger())
        guard value.isTransferable(within: &left, depth: 0),
            let constant = try? self.constant(value, at: SourceRange(start: 0, end: 0), depth: 0, &ledger)
        else { return nil }
        // Code does not count towards the size limit, because every node already has the source.
        if !value.isFunction || value.count > 0 { bytesLeft = left }
        return constant
    }
}

extension Program {
    /// The globals that are defined directly as a lambda or a constant.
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
    /// Returns whether the value can be sent to actors as a constant of at most about `bytesLeft` bytes.
    ///
    /// The value's size is subtracted from `bytesLeft`.
    fileprivate func isTransferable(within bytesLeft: inout Int, depth: Int) -> Bool {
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
            && (0..<parts.count).allSatisfy { parts[$0].isTransferable(within: &bytesLeft, depth: depth + 1) }
    }
}
