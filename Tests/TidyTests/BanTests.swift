import Testing

/// Checks of project rules that the compiler and swift-format cannot enforce.
@Suite struct BanTests {
    @Test(arguments: Ban.all)
    func `banned text is absent`(ban: Ban) throws {
        let pattern = try Regex(ban.pattern)

        for file in try SourceFile.swift(in: ban.folders) where !ban.except.contains(where: file.path.hasPrefix) {
            guard file.code.has(ban.text) else { continue }
            for line in file.lines where line.code.has(ban.text) && !line.isAllowed && line.code.contains(pattern) {
                Issue.record("\(line): '\(ban.pattern)' is banned here; use \(ban.instead)")
            }
        }
    }

    /// Ensures that a typo in a pattern does not disable its rule.
    @Test(arguments: [
        ("let x = values.shuffled()", 2), ("Int.random(in: 0..<3)", 1), ("public struct Open {", 18),
        ("    let answer = await ask()", 11), ("print(answer)", 17), ("Task { run() }", 12),
        ("guard unsafe unlink(path) == 0", 20), ("Mutex<(() -> Void)?>(nil)", 21),
    ])
    func `each ban matches the code that it forbids`(planted: String, ban: Int) throws {
        let line = try #require(SourceFile(path: "planted.swift", text: planted).lines.first)

        #expect(line.code.contains(Ban.all[ban].text))
        #expect(line.code.contains(try Regex(Ban.all[ban].pattern)))
    }

    @Test(arguments: [
        "let x = values.shuffled(using: &random)", "Int.random(in: 0..<3, using: &random)", "case await",
        "case .await: 1", "// print(answer)", #"let text = "print(answer)""#, "public import CoreTypes",
    ])
    func `no ban matches allowed code`(allowed: String) throws {
        let line = try #require(SourceFile(path: "allowed.swift", text: allowed).lines.first)

        for ban in Ban.all {
            #expect(!line.code.contains(try Regex(ban.pattern)), "\(ban.pattern)")
        }
    }

    @Test func `simulated code takes its mutex from Locks`() throws {
        for file in try SourceFile.swift(in: Ban.simulated) where file.code.has("Mutex") {
            #expect(file.lines.contains { $0.code.hasSuffix("import Locks") }, "\(file.path) must import Locks")
        }
    }

    @Test func `unchecked concurrency has a comment that explains why it is safe`() throws {
        for file in try SourceFile.swift(in: Ban.everywhere) where Self.isUnchecked(file.code) {
            for (index, line) in file.lines.enumerated()
            where Self.isUnchecked(line.code) {
                let above = file.lines[max(0, index - 5)...index]
                let says = above.contains { $0.comment.contains("SAFETY:") }
                #expect(says, "\(line): add a 'SAFETY: …' comment above it that explains why it is safe")
            }
        }
    }

    private static func isUnchecked(_ code: String) -> Bool {
        code.has("@unchecked Sendable") || code.has("nonisolated(unsafe)")
    }
}
