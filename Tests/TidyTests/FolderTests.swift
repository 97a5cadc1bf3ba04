import Foundation
import Testing

/// Checks that each connector, job and decision record is complete.
@Suite struct FolderTests {
    @Test(arguments: SourceFile.names(in: "connectors"))
    func `a connector has a README, settings, sources and tests`(name: String) throws {
        let folder = "connectors/\(name)"

        #expect(SourceFile.exists("\(folder)/README.md"))
        #expect(try SourceFile.swift(in: ["\(folder)/Sources"]).isEmpty == false)
        #expect(try SourceFile.swift(in: ["\(folder)/Tests"]).isEmpty == false)
        let settings = try #require(try SourceFile.text(of: "\(folder)/settings.json"))
        #expect(throws: Never.self) { try JSONSerialization.jsonObject(with: Data(settings.utf8)) }
    }

    @Test(arguments: SourceFile.names(in: "jobs"))
    func `a job has a README, a program, input and expected output`(name: String) throws {
        let folder = "jobs/\(name)"

        #expect(SourceFile.exists("\(folder)/README.md"))
        let file = SourceFile.exists("\(folder)/job.sql") ? "job.sql" : "job.fl"
        let program = try #require(try SourceFile.text(of: "\(folder)/\(file)"))
        // A service has no result to compare, so a separate script checks it.
        guard !program.contains("(define-service") else { return }
        // Actors receive messages instead of reading files.
        let hasInput = try SourceFile.paths(in: ["\(folder)/input"]).isEmpty == false
        #expect(hasInput || program.contains("define-distributed-actor"))
        #expect(try SourceFile.paths(in: ["\(folder)/expected"]).isEmpty == false)
    }

    @Test(arguments: SourceFile.names(in: "docs/decisions").filter { $0 != "README.md" })
    func `a decision record is numbered and complete`(name: String) throws {
        let text = try #require(try SourceFile.text(of: "docs/decisions/\(name)"))

        #expect(name.contains(/^[0-9]{4}-[a-z0-9-]+\.md$/))
        for part in [
            "Status", "Objective", "Requirements", "Decision", "Alternatives", "Testing", "What would make us",
        ] {
            #expect(text.contains("## \(part)") || text.contains("*\(part)"), "\(name) lacks '\(part)'")
        }
    }
}
