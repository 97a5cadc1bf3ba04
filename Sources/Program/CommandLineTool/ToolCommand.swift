import ArgumentParser

/// A subcommand of `weir`.
///
/// It writes to the given console and returns its exit status, so that tests can call it.
protocol ToolCommand: ParsableCommand {
    func perform(_ console: Console) -> CommandStatus

    /// Replaces an argument that names a cluster job with the job's ID, before the command is performed.
    mutating func resolveJob(_ console: Console) throws(ServerProblem)
}

extension ToolCommand {
    mutating func resolveJob(_ console: Console) throws(ServerProblem) {}
}
