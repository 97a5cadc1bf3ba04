package import FluentSyntax

/// The outcome of one test.
package struct TestResult: Sendable {
    package struct Problem: Sendable {
        package let range: SourceRange

        /// The description, followed by its details.
        package var lines: [String]

        /// The expectation and the rows that would satisfy it.
        package var correction: (list: RecordList, rows: [[UInt8]])?

        package init(_ lines: [String], at range: SourceRange) { (self.lines, self.range) = (lines, range) }
    }

    package let file: SourceFile
    package let name: String
    package var problems: [Problem] = []

    /// The warnings of the job.
    package var notes: [String] = []
    package var elapsed = Duration.zero

    package init(_ name: String, in file: SourceFile) { (self.name, self.file) = (name, file) }

    /// The problems with their positions, followed by the notes.
    package var lines: [String] {
        let problems = self.problems.flatMap { problem in
            let place = "\(self.file.name):\(self.file.location(of: problem.range.start).line): "
            return problem.lines.prefix(1).map { place + $0 } + problem.lines.dropFirst().map { "  " + $0 }
        }
        return problems + self.notes
    }

    /// Returns a report in the XML format of JUnit, with a suite for each file.
    package static func junit(_ results: [TestResult]) -> String {
        func counts(_ results: [TestResult]) -> String {
            "tests=\"\(results.count)\" failures=\"\(results.count { !$0.problems.isEmpty })\" errors=\"0\""
        }
        var text = "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<testsuites name=\"weir\" \(counts(results))>\n"
        for (path, suite) in Dictionary(grouping: results, by: \.file.name).sorted(by: { $0.key < $1.key }) {
            text += "  <testsuite name=\"\(path.asXML)\" \(counts(suite))>\n"
            for result in suite {
                let seconds = (result.elapsed / .milliseconds(1)).rounded() / 1_000
                text += "    <testcase classname=\"\(path.asXML)\" name=\"\(result.name.asXML)\" time=\"\(seconds)\">"
                if let first = result.problems.first?.lines.first {
                    let details = result.lines.map(\.asXML).joined(separator: "\n")
                    text += "<failure message=\"\(first.asXML)\">\(details)</failure>"
                }
                text += "</testcase>\n"
            }
            text += "  </testsuite>\n"
        }
        return text + "</testsuites>\n"
    }
}

extension String {
    /// The text for an attribute or an element, in which the characters that XML forbids are replaced.
    fileprivate var asXML: String {
        let parts = self.unicodeScalars.map { (scalar: Unicode.Scalar) -> String in
            if "&<>\"\t".unicodeScalars.contains(scalar) { return "&#\(scalar.value);" }
            return scalar.value < 0x20 || (0xFFFE...0xFFFF).contains(scalar.value) ? "\u{FFFD}" : String(scalar)
        }
        return parts.joined()
    }
}
