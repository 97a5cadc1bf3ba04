private import CommandLineTool
public import ConnectorKit

/// The entry point of the `weir` executable, for packages that build it with their own connectors.
public enum Weir {
    /// Runs the command given on the command line, and then exits the process.
    ///
    /// Worker processes run the same executable, so call this function first in `main`, always with the same
    /// connectors. A connector cannot use a name that the language already defines.
    public static func main(adding connectors: [any ConnectorFactory]) -> Never {
        CommandLineProgram.main(adding: connectors)
    }
}
