import Testing

/// Checks for leftovers that must be removed before a change is finished.
@Suite struct LeftoverTests {
    static let folders = ["Sources", "Tests", "connectors"]

    /// The folders with source files, as opposed to generated files.
    static let written = folders + ["Benchmarks", "Fuzz", "docs", "jobs", "scripts"]

    /// Patterns for comments that look like statements.
    static let statements = [
        #"^// *(let|var) +\w+ *(:|=)"#,
        #"^// *(func|struct|class|enum|extension|protocol|import|case \.) *[\w.]+ *([({:<=]|$)"#,
        #"^// *(return|try|await|guard|if|for|while|switch|else)\b.*[{;]$"#,
        #"^// *\}? *(else)? *[{}]$"#,
        #"^// *self\.\w+.*[)=]"#,
    ]

    @Test func `every marker of unfinished work names an issue`() throws {
        let files = try SourceFile.swift(in: Self.folders).filter { $0.text.has("FIXME") || $0.text.has("TODO") }

        for line in files.flatMap(\.lines) where !line.isAllowed {
            if line.comment.has("FIXME") {
                Issue.record("\(line): fix it now, or file an issue and refer to it in a to-do marker")
            }
            if line.comment.has("TODO"), !line.comment.contains(/TODO\(?#[0-9]+/) {
                Issue.record("\(line): name the issue: #42")
            }
        }
    }

    @Test func `no code is commented out`() throws {
        let patterns = try Self.statements.map { try Regex($0) }

        for line in try SourceFile.swift(in: Self.folders).flatMap(\.lines) {
            guard !line.comment.isEmpty, !line.comment.hasPrefix("///"), !line.isAllowed else { continue }
            for pattern in patterns where line.comment.contains(pattern) {
                Issue.record("\(line): delete this commented-out code; version control keeps it: \(line.comment)")
            }
        }
    }

    @Test(arguments: ["// let x = 1", "// func run() {", "// return x;", "// }", "// self.count += 1", "// if ready {"])
    func `commented-out code is recognised`(comment: String) throws {
        let found = try Self.statements.contains { comment.contains(try Regex($0)) }

        #expect(found)
    }

    @Test(arguments: ["// let the caller decide", "// returns to the pool", "// MARK: - Reading", "// case by case"])
    func `prose is not mistaken for code`(comment: String) throws {
        let found = try Self.statements.contains { comment.contains(try Regex($0)) }

        #expect(!found)
    }

    @Test func `no file contains a machine-specific path`() throws {
        let pattern = /(?:^|[^\w.\/])\/(?:home|root|Users|work|tmp\/wt)\/\w/
        let folders = ["home", "root", "Users", "work", "tmp/wt"].map { "/\($0)/" }
        let single = ["Package.swift", "Makefile", "README.md", "CONTRIBUTING.md", "ARCHITECTURE.md", ".ci/run"]

        for path in try SourceFile.paths(in: Self.written) + single.filter(SourceFile.exists) {
            guard let text = try SourceFile.text(of: path), folders.contains(where: text.has) else { continue }
            for (index, line) in text.lines.enumerated() {
                guard folders.contains(where: line.has) else { continue }
                guard line.contains(pattern), !line.contains("tidy:allow ") else { continue }
                Issue.record("\(path):\(index + 1): this path is machine-specific; make it relative or a parameter")
            }
        }
    }
}
