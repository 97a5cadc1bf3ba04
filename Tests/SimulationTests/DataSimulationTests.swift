import Foundation
import Testing

/// The simulated exact data of a cluster, which only the program `simulate` knows.
@Suite struct DataSimulationTests {
    @Test func `exact data keep their promises while faults last`() throws {
        let run = try Self.simulate("seeds", "0", "16", "data")

        #expect(run.code == 0, "\(run.text.suffix(2_000))")
    }

    @Test(arguments: ["forgets-outcomes", "ignores-reads", "ends-leases", "halves-snapshots", "ignores-reservations"])
    func `a bug that is planted around exact data is found by random simulation`(bug: String) throws {
        let run = try Self.simulate("seeds", "0", "40", bug)

        #expect(run.code == 1 && run.text.contains("violation: "), "\(run.text.suffix(500))")
    }

    private static func simulate(_ arguments: String...) throws -> (code: Int32, text: String) {
        let process = Process()
        // Beside the program that runs the tests.
        process.executableURL = Bundle.main.bundleURL.appending(path: "simulate")
        process.arguments = arguments
        let output = Pipe()
        process.standardOutput = output
        try process.run()
        // To its end: more than a pipe holds may come.
        let text = String(decoding: output.fileHandleForReading.readDataToEndOfFile(), as: UTF8.self)
        process.waitUntilExit()
        return (process.terminationStatus, text)
    }
}
