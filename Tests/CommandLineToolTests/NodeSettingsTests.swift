import Foundation
import Testing

@testable import CommandLineTool

@Suite struct NodeSettingsTests {
    private static func withFile<Result>(_ text: String, _ body: (String) throws -> Result) throws -> Result {
        let path = FileManager.default.temporaryDirectory.path + "/weir-node-\(UUID().uuidString).yaml"
        try Data(text.utf8).write(to: URL(fileURLWithPath: path))
        defer { try? FileManager.default.removeItem(atPath: path) }  // A leftover temporary file is harmless.
        return try body(path)
    }

    @Test func `the command line overrides a variable, which overrides the file`() throws {
        let command = try Self.withFile("voters: 7\nslots: 3\nlisten: 127.0.0.1:9\njoin: [a:1, b:2]\ninsecure: On\n") {
            path in
            try CommandLineProgram.command(
                ["node", "--config", path, "--voters", "5"],
                variables: ["WEIR_NODE_VOTERS": "3", "WEIR_NODE_SLOTS": "2"]
            )
        }

        let node = try #require(command as? NodeCommand)
        #expect(node.voters == 5)
        #expect(node.slots == 2)
        #expect(node.listen == "127.0.0.1:9")
        #expect(node.join == ["a:1", "b:2"])
        #expect(node.insecure)
    }

    @Test func `each setting records its origin`() throws {
        let settings = try Self.withFile("slots: 3\n") { path in
            try NodeSettings(["--voters=5"], variables: ["WEIR_NODE_CONFIG": path, "WEIR_NODE_JOIN": "a:1,b:2"])
        }.settings

        let origins = Dictionary(uniqueKeysWithValues: settings.map { ($0.option.name, $0) })
        #expect(origins["voters"]?.origin == .commandLine)
        #expect(origins["join"]?.values == ["a:1", "b:2"])
        #expect(origins["data"]?.values == ["weir-data"] && origins["data"]?.origin == .standard)
        if case .file = origins["slots"]?.origin {} else { Issue.record("it comes from \(origins["slots"] as Any)") }
    }

    @Test(arguments: ["listn: a:1", "- a", "a: [", "config: other.yaml", "role: [voter, worker]", "insecure: perhaps"])
    func `a file with an unknown or invalid option is refused`(text: String) throws {
        try Self.withFile(text) { path in
            _ = #expect(throws: NodeSettingsError.self) { try NodeSettings(["--config", path], variables: [:]) }
        }
    }

    @Test func `a misspelt variable causes a warning`() {
        let notes = NodeSettings.notes(on: ["WEIR_NODE_VOTER": "5", "WEIR_NODE_OPTIONS": "--voters 3", "HOME": "/"])

        #expect(notes.count == 1)
        #expect(notes.first?.hasSuffix("did you mean WEIR_NODE_VOTERS?") == true)
    }

    @Test func `a missing file is refused`() {
        let arguments = ["--config", "/nowhere/node.yaml"]

        #expect(throws: NodeSettingsError.self) { try NodeSettings(arguments, variables: [:]) }
    }

    @Test(arguments: ["", "\n", "# slots: 3\n"])
    func `an empty file sets nothing`(text: String) throws {
        let settings = try Self.withFile(text) { path in
            try NodeSettings(["--config", path], variables: [:]).settings
        }

        #expect(settings.allSatisfy { $0.origin == .standard || $0.option.name == NodeSettings.fileOption })
    }
}
