internal import FluentSyntax

/// Transaction execution, which retries a transaction until its reads validate at commit.
extension Machine where Host: ~Copyable {
    @inline(never)
    mutating func performTransaction(_ i: Instruction, _ registers: Registers) throws(Code) {
        let range = self.failingRange()
        do throws(EvaluationError) {
            switch i.opcode {
            case .beginTransaction:
                guard let builtin = Builtin(rawValue: UInt16(i.extra)) else {
                    preconditionFailure("the compiler emits only valid builtins")
                }
                try self.host.beginTransaction(registers[i.a], for: builtin, at: range)
            case .endTransaction:
                let didCommit = try self.host.endTransaction(at: range)
                if !didCommit { self.beginRetry() }
                registers[i.a] = Value(didCommit)
            default:
                let place = Int(registers[i.b].integer)
                let isRepeated = try self.host.failTransaction(self.pendingErrors[place])
                if isRepeated {
                    self.pendingErrors.removeSubrange(place...)
                    self.pendingValues.removeSubrange(place...)
                    self.beginRetry()
                }
                registers[i.a] = Value(isRepeated)
            }
        } catch {
            throw error.code
        }
    }

    /// Resets the step budget for a retry, because stale data may have sent the previous attempt into an endless loop.
    private mutating func beginRetry() { self.workspace.allStepsLeft = self.workspace.limits.steps }
}
