import Counters
import Foundation
import Testing

@testable import FluentSyntax

/// Checks that everything released, as recorded in `Tests/Released`, still exists.
@Suite struct ReleasedOffersTests {
    private static let root = URL(filePath: #filePath).deletingLastPathComponent().deletingLastPathComponent()
        .deletingLastPathComponent()

    @Test func `every released command and option still exists`() throws {
        let call = Invocation("manual")
        var command = ""
        var present: Set<String> = []

        for line in call.results.replacing("\\-", with: "-").split(separator: "\n") {
            if line.hasPrefix(".SS weir ") {
                command = line.dropFirst(9).split(separator: " ").prefix { !$0.hasPrefix("<") }.joined(separator: " ")
                present.insert(command)
            } else if line.hasPrefix("\\fB-") {
                let names = line.dropFirst(3).split { " ,\\".contains($0) }.filter { $0.hasPrefix("-") }
                present.formUnion(names.map { "\(command) \($0)" })
            }
        }

        #expect(try Self.offered("commands").subtracting(present) == [])
    }

    @Test func `every released route and query parameter still exists`() throws {
        let file = Self.root.appending(path: "Sources/Program/WebAssets/openapi.json")
        let document = try JSONSerialization.jsonObject(with: Data(contentsOf: file)) as? [String: Any]
        let paths = try #require(document?["paths"] as? [String: [String: Any]])
        var present: Set<String> = []

        for (path, operations) in paths {
            for (method, operation) in operations {
                let route = "\(method.uppercased()) \(path)"
                let parameters = (operation as? [String: Any])?["parameters"] as? [[String: Any]] ?? []
                present.insert(route)
                present.formUnion(parameters.compactMap { $0["name"] as? String }.map { "\(route)?\($0)" })
            }
        }

        #expect(try Self.offered("routes").subtracting(present) == [])
    }

    @Test func `every released builtin and form still exists`() throws {
        let present = Set(Builtin.names).union(SpecialForm.allCases.map(\.rawValue))
            .union(DefiningForm.allCases.map(\.rawValue)).union(DataForm.allCases.map(\.rawValue))
            .union(StreamSetting.allCases.map(\.rawValue))

        #expect(try Self.offered("builtins").subtracting(present) == [])
    }

    /// A metric's name is declared once, and is prefixed with its subject.
    @Test func `every released metric still exists`() throws {
        let sources = try Self.files(below: "Sources").filter { $0.hasSuffix(".swift") }.map(Self.text)
        var declared = sources.filter { $0.contains("NodeMetrics") }.flatMap { text in
            text.matches(of: /"([a-z_]+)"/).map { String($0.1) }
        }
        declared += QueryCounter.allCases.map { $0.row.name.replacing("-", with: "_") + "_total" }
        let present = ["", "stream_", "operator_", "subtask_"].flatMap { subject in
            declared.flatMap { ["weir_\(subject)\($0)", "weir_\(subject)\($0)_seconds"] }
        }

        #expect(try Self.offered("metrics").subtracting(present) == [])
    }

    /// Returns the lines of the named list, from all releases.
    private static func offered(_ name: String) throws -> Set<String> {
        let lists = try self.files(below: "Tests/Released").filter { $0.hasSuffix("/offered/\(name).txt") }
        let lines = try lists.flatMap { try self.text(of: $0).split(separator: "\n").map(String.init) }
        try #require(!lines.isEmpty)
        return Set(lines)
    }

    private static func files(below folder: String) throws -> [String] {
        try FileManager.default.subpathsOfDirectory(atPath: self.root.appending(path: folder).path)
            .map { "\(folder)/\($0)" }
    }

    private static func text(of path: String) throws -> String {
        String(decoding: try Data(contentsOf: self.root.appending(path: path)), as: UTF8.self)
    }
}
