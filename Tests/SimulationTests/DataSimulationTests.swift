import Foundation
import Testing

/// Tests of the simulations that exist only in the program `simulate`.
@Suite struct DataSimulationTests {
    @Test func `the transactional store keeps its guarantees under faults`() throws {
        let run = try Self.simulate("seeds", "0", "16", "data")

        #expect(run.code == 0, "\(run.text.suffix(2_000))")
    }

    @Test(arguments: ["forgets-outcomes", "ignores-reads", "ends-leases", "halves-snapshots", "ignores-reservations"])
    func `random simulation finds a bug that is planted in the transactional store`(bug: String) throws {
        let run = try Self.simulate("seeds", "0", "40", bug)

        #expect(run.code == 1 && run.text.contains("violation: "), "\(run.text.suffix(500))")
    }

    @Test func `a simulated cluster of 30 nodes detects a frozen node and suspects no other`() throws {
        let run = try Self.simulate("scale", "30", "0")

        #expect(run.code == 0 && run.text.contains("\"replicas\": 30"), "\(run.text.suffix(500))")
    }

    private static func simulate(_ arguments: String...) throws -> (code: Int32, text: String) {
        let process = Process()
        // It is in the same directory as the test runner.
        process.executableURL = Bundle.main.bundleURL.appending(path: "simulate")
        process.arguments = arguments
        let output = Pipe()
        process.standardOutput = output
        try process.run()
        // Read to the end before waiting, because the output may exceed the pipe's capacity.
        let text = String(decoding: output.fileHandleForReading.readDataToEndOfFile(), as: UTF8.self)
        process.waitUntilExit()
        return (process.terminationStatus, text)
    }
}
