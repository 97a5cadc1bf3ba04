import Foundation
import Testing

/// Tests that replay the scripts in `Scenarios/`.
///
/// Each block has a command, `----`, and every effect that the command caused.
///
/// If `WEIR_ACCEPT_SCENARIOS` is set, the files are rewritten instead of compared. Review the difference like code.
@Suite struct ScenarioTests {
    private static let folder = URL(filePath: #filePath).deletingLastPathComponent().appending(path: "Scenarios")

    static let names = [
        "election", "election-contested", "replication", "replication-conflict", "snapshot", "membership-joint",
        "membership-leader-removed", "read-index", "transfer",
    ]

    @Test(arguments: names)
    func `a scenario produces the recorded effects`(name: String) throws {
        let file = Self.folder.appending(path: "\(name).txt")
        let recorded = try String(contentsOf: file, encoding: .utf8)

        let played = try Self.play(recorded)

        if ProcessInfo.processInfo.environment["WEIR_ACCEPT_SCENARIOS"] != nil {
            try played.write(to: file, atomically: true, encoding: .utf8)
        } else {
            #expect(played == recorded, "\(name): run 'make accept-scenarios' to rewrite it")
        }
    }

    @Test func `every scenario file is replayed`() throws {
        let files = try FileManager.default.contentsOfDirectory(atPath: Self.folder.path())

        #expect(files.filter { !$0.hasPrefix(".") }.sorted() == Self.names.map { "\($0).txt" }.sorted())
    }

    /// Returns the script with the effects that its commands currently produce.
    private static func play(_ text: String) throws -> String {
        var group = ScriptedGroup()
        var result: [String] = []
        for block in text.components(separatedBy: "\n\n") {
            let lines = block.split(separator: "\n").map(String.init)
            let comments = lines.prefix { $0.hasPrefix("#") }
            guard let command = lines.dropFirst(comments.count).first else {
                result.append(comments.joined(separator: "\n"))
                continue
            }
            let effects = try group.run(command)
            result.append((Array(comments) + [command, "----"] + effects).joined(separator: "\n"))
        }
        return result.joined(separator: "\n\n") + "\n"
    }
}
