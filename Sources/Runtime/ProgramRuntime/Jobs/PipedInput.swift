internal import FluentSyntax
internal import JobPlan

extension ProgramDefinition {
    /// Throws if the job reads standard input, which workers in other processes cannot read.
    func checkHasNoPipe() throws(EvaluationError) {
        guard let call = self.inputs.first(where: { $0.traits.contains(.console) }) else { return }
        let message =
            "(stdin) is the standard input of `weir run`, and cannot be read by workers in other processes or on a "
            + "cluster; run \(self.name) locally without --processes, or write the input to a file that the "
            + "workers can read"
        throw EvaluationError(.host(message: message), at: call.range)
    }
}
