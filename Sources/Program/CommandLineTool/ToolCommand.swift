import ArgumentParser

/// A subcommand of `weir`.
///
/// It writes to the given console and returns its exit status, so that tests can call it.
protocol ToolCommand: ParsableCommand {
    func perform(_ console: Console) -> CommandStatus
}
