import Testing

/// Checks the naming rules.
@Suite struct NameTests {
    static let suffixes = [
        "Manager", "Helper", "Helpers", "Util", "Utils", "Utility", "Handler", "Impl", "Base", "Data", "Info",
        "Wrapper",
    ]

    static let declarations = ["struct ", "class ", "enum ", "actor ", "protocol ", "typealias "]

    /// Product terms that are exempt from the suffix rule.
    static let terms = ["JobManager"]

    @Test func `no type name ends in a meaningless suffix`() throws {
        let declaration = /\b(?:struct|class|enum|actor|protocol|typealias) +([A-Z]\w*)/

        for line in try SourceFile.swift(in: ["Sources", "connectors", "Tests"]).flatMap(\.lines) {
            guard Self.declarations.contains(where: line.code.has) else { continue }
            guard line.code.has("Abstract") || Self.suffixes.contains(where: line.code.has) else { continue }
            guard let name = line.code.firstMatch(of: declaration)?.1 else { continue }
            guard !line.isAllowed, !Self.terms.contains(String(name)) else { continue }
            let isBanned = Self.suffixes.contains { name.hasSuffix($0) } || name.hasPrefix("Abstract")
            #expect(!isBanned, "\(line): rename \(name) so that the name describes what the type does")
        }
    }

    @Test func `the name of a test is a sentence`() throws {
        for file in try SourceFile.swift(in: ["Tests", "connectors"]) {
            for (index, line) in file.lines.enumerated() where line.code.has("@Test") {
                let declaration = file.lines[index...].first { $0.code.has("func ") }
                guard let name = declaration?.code.firstMatch(of: /\bfunc +(`[^`]+`|[^ (<]+)/)?.1 else { continue }
                let isSentence = name.hasPrefix("`") && name.contains(" ")
                #expect(isSentence, "\(line): write \(name) as a sentence in backticks")
                let isPromise = name.hasPrefix("`test") || name.contains(" should ")
                #expect(!isPromise, "\(line): state the behaviour in the present tense: \(name)")
            }
        }
    }

    @Test func `no library has a file that makes SwiftPM treat it as an executable`() throws {
        for path in try SourceFile.paths(in: ["Sources", "connectors"]) {
            #expect(!path.lowercased().hasSuffix("/main.swift"), "\(path): name it after its type")
        }
    }
}
