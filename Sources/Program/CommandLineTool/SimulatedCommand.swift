internal import Platform

/// The entry point of a `weir` process in a simulation.
package enum SimulatedCommand {
    private struct Streams: OutputStreams, ConsoleShape {
        let results: @Sendable ([UInt8]) -> Void
        let isResultsTerminal = false
        let isNotesTerminal = false
        let columnCount = 120

        func write(_ bytes: [UInt8], to stream: OutputChannel) {
            if stream == .results { self.results(bytes) } else { ProcessOutput.writeErrors(bytes) }
        }
    }

    /// Runs a command, passes its standard output to `results`, and returns its exit code.
    package static func run(_ arguments: [String], results: @escaping @Sendable ([UInt8]) -> Void) -> Int32 {
        let streams = Streams(results: results)
        return CommandLineProgram.run(arguments, console: Console(streams: streams, shape: streams)).code
    }
}
