import Testing

/// Checks the dependencies between the subfolders of large targets, which the compiler does not enforce.
@Suite struct SubfolderTests {
    /// A target and its subfolders, lowest layer first.
    ///
    /// A subfolder may use only itself and those before it.
    struct Floor: Sendable, CustomTestStringConvertible {
        let folder: String
        let buffers: [String]

        var testDescription: String { self.folder }
    }

    static let floors = [
        Floor(folder: "Sources/Engine", buffers: ["Runtime", "Records", "Batch", "Streams", "Data", "Actors"]),
        Floor(
            folder: "Sources/Services/Jobs/WorkerService",
            buffers: ["Exchange", "Batch", "Streams", "Processes"]
        ),
    ]

    @Test(arguments: Self.floors)
    func `a target has exactly the listed subfolders`(floor: Floor) {
        #expect(SourceFile.names(in: floor.folder).sorted() == floor.buffers.sorted())
    }

    @Test(arguments: Self.floors)
    func `a subfolder does not use a higher layer`(floor: Floor) throws {
        let files = try floor.buffers.map { try SourceFile.swift(in: ["\(floor.folder)/\($0)"]) }
        let homes = files.enumerated().reduce(into: [Substring: Int]()) { homes, space in
            for file in space.element { for name in Self.declaredTypes(in: file) { homes[name] = space.offset } }
        }

        for (space, files) in files.enumerated() {
            for line in files.flatMap(\.lines) {
                for name in Self.typeNames(in: line.code) where homes[name].map({ $0 > space }) ?? false {
                    Issue.record("\(line) uses \(name), which is in a higher layer: \(floor.buffers[homes[name] ?? 0])")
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
