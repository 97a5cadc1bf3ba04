internal import FluentSyntax

/// Support for functions that are serialised by name.
extension Machine where Host: ~Copyable {
    /// Sets a global.
    ///
    /// A closure that has no name yet takes the name of the global.
    mutating func define(_ slot: Int, as value: Value) throws(Code) {
        var value = value.isNameReference ? self.function(calledLike: value) ?? value : value
        if value.has(.function), value.closureName == nil {
            let (number, name) = (UInt32(value.closureFunction), self.program.globalTexts[slot])
            guard let named = Value.closure(of: number, named: name, capturing: value.count, in: &self.workspace.arena)
            else { throw self.workspace.memoryLimit }
            named.closureCaptures.copy(value.closureCaptures)
            value = named
        }
        unsafe self.globals[slot] = value
    }

    /// Resolves a by-name function reference.
    ///
    /// Returns nil if this program has no function of that name.
    func function(calledLike other: Value) -> Value? {
        guard let name = other.functionName else { return nil }
        if let defined = self.program.namedFunctions[name] ?? self.global(name) {
            return defined.isFunction && !defined.isNameReference ? defined : nil
        }
        return Builtin(name: name).map { Value(.builtin, bits: UInt64($0.rawValue)) }
    }

    @inline(never)
    func resolved(_ function: Value) throws(Code) -> Value {
        if let found = self.function(calledLike: function) { return found }
        let advice =
            "define it in this version of the program, and define the globals that it uses before the first use of "
            + "actors or data; those globals may take at most \(MachineLimits.namedFunctionBytes >> 10) KiB, and "
            + "must not contain a job or connector"
        throw .invalidArgument(
            operation: "call",
            reason: "there is no function named \(function.functionName ?? "(unknown)"): \(advice)"
        )
    }
}
