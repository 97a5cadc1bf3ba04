import ArgumentParser

/// The option for a node's data directory, shared by all commands that operate on a node.
struct NodeDirectory: ParsableArguments {
    @Option(name: .customLong("data"), help: ArgumentHelp("The node's data directory.", valueName: "dir"))
    var path = "weir-data"

    func validate() throws {
        guard !self.path.isEmpty else { throw ValidationError("--data requires a directory name") }
    }
}
