import Foundation
import Testing

/// Input that is not what the user intended.
@Suite struct MistakenInputTests {
    private let folder: TemporaryFolder
    private let events = ShopEvents(count: 1_000, seed: 8)

    init() throws {
        self.folder = try TemporaryFolder()
        try self.folder.write(self.events.lines, to: "in/events.jsonl")
        let program = ShopEvents.program().replacing("\"in/*\"", with: "(param \"input\" \"in/*\")")
        try self.folder.write(program, to: "job.fl")
    }

    @Test func `a stream without input keeps the output that it would have replaced`() throws {
        #expect(try self.folder.run().code == 0)

        let outcome = try self.folder.run("--overwrite", "-D", "input=other/*")

        #expect(outcome.code == 1)
        #expect(try self.folder.lines() == self.events.results(size: 300_000, slide: 60_000))
    }

    @Test func `a stream that resumes with another path to its files does not read them again`() throws {
        #expect(try self.folder.run("--state", "state").code == 0)

        let resumed = try self.folder.run("--state", "state", "--resume", "-D", "input=\(self.folder.file("in/*"))")

        #expect(resumed.code == 0, "\(resumed.notes)")
        #expect(try self.folder.lines() == self.events.results(size: 300_000, slide: 60_000))
    }

    @Test func `weir submit refuses a parameter that the program does not read`() throws {
        let outcome = try WeirProcess(["submit", "job.fl", "-D", "inptu=in/*"], in: self.folder).wait()

        #expect(outcome.code == 2)
        expect(outcome.notes, contains: ["cannot use -D inptu=…", "did you mean 'input'?"])
    }
}
