import Testing

/// Rejects decisions that depend on the wording of Weir's own messages.
@Suite struct MessageSearchTests {
    static let searches = [".contains(", ".hasPrefix(", ".hasSuffix(", ".firstRange(of: ", ".ranges(of: "]
    static let subjects = ["message", "reason", "failure", "objection", "problem", "cause", "note", "help", "detail"]

    /// The files that classify the messages of other systems.
    static let foreign = ["RocksLibrary", "S3Store", "PostgresError"]

    /// The files whose searches do not affect the life of a job; this list may only shrink.
    static let exceptions = [
        "Binder+Infinity", "CircuitBreaker", "DataflowLowering+SQL", "DataflowPlanner", "FailureText",
        "JobDraft+Inference", "QuerySession+Stored", "StatementRouter",
    ]

    /// Returns whether a line searches a message for words or for a constant.
    static func searchesMessage(_ line: String) -> Bool {
        guard line.has("("), self.searches.contains(where: line.has) else { return false }
        guard self.subjects.contains(where: line.lowercased().has) else { return false }
        return self.searches.filter(line.has).contains { search in
            line.ranges(of: search).contains { range in
                let receiver = line[..<range.lowerBound].replacing(/\([^()]*\)|\?/, with: "").lowercased()
                return self.subjects.contains(where: receiver.hasSuffix)
                    && line[range.upperBound...].starts(with: /"[^"]*[A-Za-z]|[A-Z]\w*\.|self\.\w+\)/)
            }
        }
    }

    @Test func `only the compatibility folders search the text of a message`() throws {
        for file in try SourceFile.swift(in: Ban.everywhere) {
            let exempt = ["/Tests/", "/Compatibility/"] + (Self.foreign + Self.exceptions).map { "/\($0).swift" }
            guard !exempt.contains(where: file.path.has) else { continue }
            for line in file.lines where Self.searchesMessage(line.text) && !line.isAllowed {
                Issue.record("\(line): give the error a JobFault or another typed cause")
            }
        }
    }

    @Test func `searches for words and for constants are found`() {
        #expect(Self.searchesMessage(#"views.failure(of: view)?.contains("recreated")"#))
        #expect(Self.searchesMessage("objection.hasPrefix(ProgramReview.missingStreamPrefix)"))
        #expect(!Self.searchesMessage(#"name.hasPrefix("outbox-") || reason.hasSuffix("?")"#))
    }
}
