import Environment
import Foundation
import Testing

@testable import JobExecution

@Suite struct JobOutputTests {
    @Test func `every line is returned once in part order, including long and empty lines`() throws {
        let directory = FileManager.default.temporaryDirectory.path + "/weir-output-\(UUID().uuidString)"
        defer { try? FileManager.default.removeItem(atPath: directory) }  // harmless: the directory is temporary
        try FileManager.default.createDirectory(atPath: directory, withIntermediateDirectories: true)
        let long = String(repeating: "x", count: 700_000)
        let short = (0..<60_000).map { "line \($0)" }
        let parts = [short, [], ["", long, "end"], ["without an end"]]
        for (number, lines) in parts.enumerated() {
            let isWhole = number < 3
            let text = lines.joined(separator: "\n") + (isWhole && !lines.isEmpty ? "\n" : "")
            try Data(text.utf8).write(to: URL(filePath: "\(directory)/part-0000\(number)"))
        }
        try Data().write(to: URL(filePath: "\(directory)/_SUCCESS"))

        let output = JobOutput(directory: directory)
        var lines: [String] = []
        var place = JobOutput.Place()
        while true {
            let page = try output.page(from: place)
            lines += page.lines
            place = try #require(JobOutput.Place(page.next.text))
            if page.lines.isEmpty { break }
        }

        #expect(lines == parts.flatMap { $0 })
    }

    @Test func `output is attributed to the run that wrote it`() throws {
        let directory = FileManager.default.temporaryDirectory.path + "/weir-output-\(UUID().uuidString)"
        defer { try? FileManager.default.removeItem(atPath: directory) }  // harmless: the directory is temporary
        try FileManager.default.createDirectory(atPath: directory, withIntermediateDirectories: true)
        let output = JobOutput(directory: directory)
        let summary = #"{"run":".weir-tmp-12-ab","parts":1,"bytes":7,"files":[]}"#

        #expect(!output.isOf([".weir-tmp-12-ab"]))
        try Data(summary.utf8).write(to: URL(filePath: "\(directory)/_SUCCESS"))

        #expect(output.isOf([".weir-tmp-9", ".weir-tmp-12-ab"]))
        #expect(!output.isOf([".weir-tmp-12-a", ".weir-tmp-12-abc"]) && !output.isOf([]))
        #expect(output.holds(bytes: 7) && !output.holds(bytes: 8))
    }

    @Test(arguments: ["", "part-1", "part-1:-1", "../part-1:0", "a:b:c", "part-1:x"])
    func `a malformed cursor is refused`(text: String) {
        #expect(JobOutput.Place(text) == nil)
    }
}
