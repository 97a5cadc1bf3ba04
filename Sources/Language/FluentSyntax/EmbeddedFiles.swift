/// The Python files that a command inserts into a program, after each string that names one.
///
/// The files thereby reach every worker, and are stored with the definitions of views and in backups.
package enum EmbeddedFiles {
    /// The start of the inserted string.
    package static let marker: String = "weir-files:"

    /// The text that precedes a name, without spaces and quotes, and the text that introduces the files after it.
    private static let places: [(before: String, introduction: String)] = [
        ("(python", " :code \""), ("(python-table", " :code \""), ("class=", ", code = '"), ("as", " CODE '"),
    ]

    /// The length of the text before a name that is examined, and the maximum length of a name.
    private static let contextLimit: Int = 200
    private static let nameLimit: Int = 1_000

    /// Splits a name such as `enrich.py:browser`, or returns nil for any other text.
    package static func parts(of target: String) -> (place: String, name: String)? {
        guard let colon = target.lastIndex(of: ":"), !target.contains(where: \.isNewline) else { return nil }
        let (place, name): (Substring, Substring) = (target[..<colon], target[colon...].dropFirst())
        func isDotted(_ text: Substring) -> Bool {
            text.split(separator: ".", omittingEmptySubsequences: false).allSatisfy { part in
                !part.isEmpty && part.allSatisfy { $0.isLetter || $0.isNumber || $0 == "_" }
            }
        }
        return isDotted(name) && (place.hasSuffix(".py") || isDotted(place)) ? (String(place), String(name)) : nil
    }

    /// Returns a program in either language with its files; `read` encodes those of a path, or returns nil.
    package static func inserting<Failure: Error>(
        into program: [UInt8],
        read: (_ path: String) throws(Failure) -> String?
    ) throws(Failure) -> [UInt8] {
        guard program.firstRange(of: ".py:".utf8) != nil else { return program }
        let text: String = String(decoding: program, as: UTF8.self).lowercased()
        // A program's own function of that name receives only the arguments that the program has written.
        guard text.contains("python"), !text.contains("(define (python "), !text.contains("(define python ")
        else { return program }
        var (result, start): ([UInt8], Int) = ([], 0)
        for found in program.ranges(of: Array(".py:".utf8)) where found.lowerBound >= start {
            let isQuote = { (byte: UInt8) in byte == UInt8(ascii: "\"") || byte == UInt8(ascii: "'") }
            guard let open = program[start..<found.lowerBound].suffix(self.nameLimit).lastIndex(where: isQuote),
                let close = program[found.upperBound...].prefix(self.nameLimit).firstIndex(of: program[open]),
                let (path, _) = self.parts(of: String(decoding: program[(open + 1)..<close], as: UTF8.self))
            else { continue }
            let before: [UInt8] = program[..<open].suffix(self.contextLimit).filter {
                $0 > TextByte.space && !isQuote($0)
            }
            let context: String = String(decoding: before, as: UTF8.self).lowercased()
            guard let (_, introduction) = self.places.first(where: { context.hasSuffix($0.before) }),
                introduction.utf8.last == program[open], !program[(close + 1)...].starts(with: introduction.utf8),
                let files = try read(path)
            else { continue }
            result += program[start...close] + (introduction + self.marker + files).utf8 + [program[open]]
            start = close + 1
        }
        return result + program[start...]
    }

    /// Returns the ranges of the inserted texts, which positions and excerpts omit.
    static func ranges(in bytes: [UInt8]) -> [Range<Int>] {
        // Every statement passes here, and the generic search allocates its tables first.
        let marker: String.UTF8View = self.marker.utf8
        let isCandidate = { (index: Int) in bytes[index] == UInt8(ascii: "w") && bytes[index...].starts(with: marker) }
        guard bytes.indices.contains(where: isCandidate) else { return [] }
        return bytes.ranges(of: Array(self.marker.utf8)).compactMap { found in
            guard
                let (_, introduction) = self.places.first(where: {
                    bytes[..<found.lowerBound].reversed().starts(with: $0.introduction.utf8.reversed())
                }),
                let close = bytes[found.upperBound...].firstIndex(where: { $0 < UInt8(ascii: "+") })
            else { return nil }
            return (found.lowerBound - introduction.utf8.count)..<(close + 1)
        }
    }
}
