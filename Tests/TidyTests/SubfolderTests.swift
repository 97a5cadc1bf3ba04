import Testing

/// The rooms of large targets: folders between which the compiler holds no arrows.
@Suite struct SubfolderTests {
    /// A target and its rooms, from the ground up: a room uses itself and those before it.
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
    func `a target has these rooms and no others`(floor: Floor) {
        #expect(SourceFile.names(in: floor.folder).sorted() == floor.buffers.sorted())
    }

    @Test(arguments: Self.floors)
    func `a room uses no room above it`(floor: Floor) throws {
        let files = try floor.buffers.map { try SourceFile.swift(in: ["\(floor.folder)/\($0)"]) }
        let homes = files.enumerated().reduce(into: [Substring: Int]()) { homes, space in
            for file in space.element { for name in Self.declaredTypes(in: file) { homes[name] = space.offset } }
        }

        for (space, files) in files.enumerated() {
            for line in files.flatMap(\.lines) {
                for name in Self.typeNames(in: line.code) where homes[name].map({ $0 > space }) ?? false {
                    Issue.record("\(line) uses \(name), which lies above: \(floor.buffers[homes[name] ?? 0])")
                }
            }
        }
    }

    @Test func `declared types are found, and private ones are their file's`() {
        let text = """
            package struct Table: Sendable {
                enum State { case open }
            }
            private struct Hidden {}
            """

        let names = Self.declaredTypes(in: SourceFile(path: "planted.swift", text: text))

        #expect(names == ["Table"])
    }

    /// The types at the top of a file that others see.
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

    /// Words of code that begin with a capital letter.
    static func typeNames(in code: String) -> [Substring] {
        code.split { !$0.isLetter && !$0.isNumber && $0 != "_" }.filter { $0.first?.isUppercase ?? false }
    }
}
