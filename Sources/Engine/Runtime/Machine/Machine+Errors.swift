internal import FluentSyntax

/// Error handling for failed instructions.
extension Machine where Host: ~Copyable {
    /// Transfers control to the innermost `try`, or throws the error if there is none.
    mutating func recover(from code: Code) throws(EvaluationError) {
        guard !self.host.isSuspending(after: code), !self.workspace.isPreempted else {
            let range = self.failingRange()
            unsafe self.next -= 1
            throw EvaluationError(code, at: range)
        }
        let error = self.rethrownError() ?? EvaluationError(code, at: self.failingRange())
        guard let recovery = unsafe self.takeRecovery(from: code) else {
            unsafe self.recoveries.removeAll()
            self.forgetPending()
            self.depth = 0
            throw error
        }
        unsafe self.depth = recovery.depth
        unsafe self.base = recovery.base
        unsafe self.extent = recovery.extent
        unsafe self.next = recovery.target
        let register = unsafe self.base + recovery.register
        if unsafe recovery.isCleanup {
            self.pendingErrors.append(error)
            self.pendingValues.append(self.thrown)
            unsafe self.stack[register] = Value(Int64(self.pendingErrors.count - 1))
            return
        }
        do throws(Code) {
            let caught = try self.caughtValue(error.code)
            unsafe self.stack[register] = caught
        } catch {
            // There is no memory left to build the error value, so the error cannot be caught.
            unsafe self.recoveries.removeAll()
            throw EvaluationError(error, at: self.failingRange())
        }
    }

    /// Pops and returns the innermost handler that accepts the error, discarding any handlers nested inside it.
    private mutating func takeRecovery(from code: Code) -> Recovery? {
        while let recovery = unsafe self.recoveries.popLast() {
            if unsafe code.isCatchable || recovery.takesAll { return unsafe recovery }
        }
        return nil
    }

    /// Returns the pending error if the failing instruction is a `rethrow`.
    private mutating func rethrownError() -> EvaluationError? {
        let instruction = unsafe (self.next - 1).pointee
        guard instruction.opcode == .rethrow else { return nil }
        let index = Int(unsafe self.stack[self.base + Int(instruction.a)].integer)
        let error = self.pendingErrors[index]
        // The cleanup handler may have thrown and caught another value in the meantime.
        self.thrown = self.pendingValues[index]
        // Also remove any later entries, which were left by cleanup handlers that failed.
        self.pendingErrors.removeSubrange(index...)
        self.pendingValues.removeSubrange(index...)
        return error
    }

    /// Returns the source range of the running instruction.
    ///
    /// For generated code, this is the range of the call site.
    @inline(__always)
    func failingRange() -> SourceRange {
        var range = unsafe self.sourceMap.range(before: self.next)
        var level = self.depth
        while range.start < 0, level > 0 {
            level -= 1
            range = unsafe self.sourceMap.range(before: self.frames[level].returnAddress)
        }
        return range
    }

    private mutating func caughtValue(_ code: Code) throws(Code) -> Value {
        if case .thrown = code { return self.thrown }
        let retryAfter: Int64? = if case .call(let failure) = code { failure.retryAfterMilliseconds } else { nil }
        let map = try self.workspace.makeElements(retryAfter == nil ? 4 : 6)
        if let retryAfter { (map[4], map[5]) = (try self.makeKeyword("retry-after"), Value(retryAfter)) }
        map[0] = try self.makeKeyword("error")
        map[1] = try self.workspace.makeString(code.name)
        map[2] = try self.makeKeyword("message")
        map[3] = try self.workspace.makeString(code.message)
        return Value(.map, of: map)
    }

    private mutating func makeKeyword(_ name: String) throws(Code) -> Value {
        guard let value = self.workspace.arena.makeText(.keyword, utf8: name) else {
            throw self.workspace.memoryLimit
        }
        return value
    }

    mutating func pushRecovery(_ i: Instruction, isCleanup: Bool) {
        unsafe self.recoveries.append(
            Recovery(
                target: self.next + i.wide,
                depth: self.depth,
                base: self.base,
                extent: self.extent,
                register: Int(i.a),
                isCleanup: isCleanup,
                takesAll: i.extra == 1
            )
        )
    }
}

extension EvaluationError.Code {
    /// Whether a program can catch the error.
    ///
    /// Cancellation and exceeded resource limits cannot be caught, because a handler would let the program keep
    /// running.
    var isCatchable: Bool {
        switch self {
        case .stepLimit, .memoryLimit, .callDepthLimit, .cancelled, .lookupFailed, .mistake: false
        case .typeMismatch, .integerOverflow, .divisionByZero, .indexOutOfRange, .invalidArgument, .argumentCount,
            .noMatch, .thrown, .undefined, .regexLimit, .unsetParameter, .host, .call, .unavailable:
            true
        }
    }
}
