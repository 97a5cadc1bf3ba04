import Testing

/// Checks that optional capabilities are found through their structures, which wrappers preserve, and not by casts.
@Suite struct CapabilityCastTests {
    static let folder = "Sources/IO/ConnectorKit/Capabilities"

    /// The limit is one cast each for sources, readers, sinks and deliveries.
    static let castLimit = 4

    /// The public protocols, which are the roles of a connector and are implemented by other packages.
    static let roles: Set<String> = [
        "Source", "SourceReader", "StreamSource", "StreamReader", "Sink", "SinkWriter", "StreamSink", "StreamWriter",
        "ExactlyOnceSink", "StreamDelivery",
    ]

    @Test func `only the folder of the capabilities casts to an optional connector protocol`() throws {
        let files = try SourceFile.swift(in: ["Sources", "connectors"]).filter { !$0.path.has("/Tests/") }
        let banned = Self.optionalProtocols(in: files).union(["TranscodingSink", "InferringSource"])

        let casts = files.flatMap(\.lines).filter { !banned.isDisjoint(with: Self.castTargets(in: $0.code)) }

        #expect(banned.isSuperset(of: ["CapableSource", "LogReader", "RowSink", "TypeInference"]))
        #expect((1...Self.castLimit).contains(casts.count { $0.path.hasPrefix(Self.folder) }))
        for line in casts where !line.path.hasPrefix(Self.folder) && !line.isAllowed {
            Issue.record("\(line): a wrapper hides what this cast finds; read an entry of 'capabilities' instead")
        }
    }

    @Test(arguments: [
        ("source as? any LogSource", ["LogSource"]), ("sink is any FileSink || x is Y", ["FileSink", "Y"]),
        ("(reader as? (any LogReader))?.close()", ["LogReader"]), ("let basis: any LogSource", []),
    ])
    func `the target of each form of cast is found`(code: String, targets: [String]) {
        #expect(Self.castTargets(in: code) == targets)
    }

    /// Returns the protocols of the folder, and all others that refine a role.
    static func optionalProtocols(in files: [SourceFile]) -> Set<String> {
        let declarations = files.flatMap(\.lines).filter { $0.code.has("protocol ") }.compactMap { line in
            let words = Self.words(in: line.code).drop { $0 != "protocol" }.dropFirst()
            return words.first.map { (name: $0, parents: words.dropFirst(), path: line.path) }
        }
        var found = Self.roles.union(declarations.filter { $0.path.hasPrefix(Self.folder) }.map(\.name))
        while let next = declarations.first(where: { !found.contains($0.name) && !found.isDisjoint(with: $0.parents) })
        {
            found.insert(next.name)
        }
        return found.subtracting(Self.roles)
    }

    static func castTargets(in code: String) -> [String] {
        guard code.has(" as? ") || code.has(" is ") else { return [] }
        let words = Self.words(in: code).filter { $0 != "any" }
        return zip(words, words.dropFirst()).filter { $0.0 == "as" || $0.0 == "is" }.map(\.1)
    }

    private static func words(in code: String) -> [String] {
        code.split { !$0.isLetter && !$0.isNumber && $0 != "_" }.map { String($0) }
    }
}
