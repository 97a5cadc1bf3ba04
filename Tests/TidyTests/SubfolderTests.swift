import Testing

/// Checks the dependencies between the subfolders of large targets, which the compiler does not enforce.
@Suite struct SubfolderTests {
    /// A target and its subfolders, lowest layer first.
    ///
    /// A subfolder may use only itself and those before it.
    struct LayeredTarget: Sendable, CustomTestStringConvertible {
        let folder: String
        let subfolders: [String]

        var testDescription: String { self.folder }
    }

    static let targets = [
        LayeredTarget(
            folder: "Sources/Engine",
            subfolders: ["Runtime", "Records", "Batch", "Streams", "Data", "Actors"]
        ),
        LayeredTarget(
            folder: "Sources/Services/Jobs/WorkerService",
            subfolders: ["Exchange", "Batch", "Streams", "Processes"]
        ),
    ]

    @Test(arguments: Self.targets)
    func `a target has exactly the listed subfolders`(target: LayeredTarget) {
        #expect(SourceFile.names(in: target.folder).sorted() == target.subfolders.sorted())
    }

    @Test(arguments: Self.targets)
    func `a subfolder does not use a higher layer`(target: LayeredTarget) throws {
        let files = try target.subfolders.map { try SourceFile.swift(in: ["\(target.folder)/\($0)"]) }
        let homes = files.enumerated().reduce(into: [Substring: Int]()) { homes, layer in
            for file in layer.element { for name in Self.declaredTypes(in: file) { homes[name] = layer.offset } }
        }

        for (layer, files) in files.enumerated() {
            for line in files.flatMap(\.lines) {
                for name in Self.typeNames(in: line.code) where homes[name].map({ $0 > layer }) ?? false {
                    Issue.record(
                        "\(line) uses \(name), which is in a higher layer: \(target.subfolders[homes[name] ?? 0])"
                    )
                }
            }
        }
    }

    @Test func `top-level types are found, except private ones`() {
        let text = """
            package struct Table: Sendable {
                enum State { case open }
            }
            private struct Hidden {}
            """

        let names = Self.declaredTypes(in: SourceFile(path: "planted.swift", text: text))

        #expect(names == ["Table"])
    }

    /// Returns the top-level types of a file that other files can use.
    static func declaredTypes(in file: SourceFile) -> [Substring] {
        let kinds: Set<Substring> = ["struct", "class", "enum", "protocol", "actor", "typealias"]
        return file.lines.compactMap { line in
            guard line.indentation == 0, !line.code.hasPrefix("private "), !line.code.hasPrefix("fileprivate ") else {
                return nil
            }
            let words = line.code.split(separator: " ")
            guard let kind = words.firstIndex(where: { kinds.contains($0) }), kind + 1 < words.count else { return nil }
            return words[kind + 1].prefix { $0.isLetter || $0.isNumber || $0 == "_" }
        }
    }

    /// Returns the identifiers in the code that start with a capital letter.
    static func typeNames(in code: String) -> [Substring] {
        code.split { !$0.isLetter && !$0.isNumber && $0 != "_" }.filter { $0.first?.isUppercase ?? false }
    }
}
