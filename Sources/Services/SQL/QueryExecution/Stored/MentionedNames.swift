internal import CatalogCore

/// The names in SQL text that may refer to stored objects, in lower case.
struct MentionedNames {
    var words: Set<String> = []

    /// The words that a parenthesis follows.
    private(set) var calls: Set<String> = []
    var secrets: Set<String> = []

    /// Whether the text creates a temporary object.
    private(set) var isTemporary = false

    init(in bytes: [UInt8]) { self.add(bytes) }

    mutating func add(_ bytes: [UInt8]) {
        var (scanner, previous) = (LenientScanner(bytes: bytes), "")
        while let token = scanner.next() {
            let isWord = token.kind == .word
            let word = isWord ? String(decoding: bytes[token.range], as: UTF8.self).lowercased() : ""
            let parts = word.split(separator: ".").map {
                $0.utf8.contains(0x22)
                    ? String(decoding: Array($0.utf8).replacing([0x22, 0x22], with: [0x22]), as: UTF8.self) : String($0)
            }
            self.words.formUnion(parts)
            if token.kind == .open { self.calls.insert(previous) }
            if isWord, previous == "secret" { self.secrets.insert(word) }
            if previous == "create", word == "local" || word == "global" { continue }
            if word == "temp" || word == "temporary", ["create", "replace", "into", "drop"].contains(previous) {
                self.isTemporary = true
            }
            previous = parts.last ?? ""
        }
    }

    /// Returns the objects and secrets that have one of these names.
    func keys(in catalog: CatalogState) -> [ObjectKey] {
        let relations = catalog.names(in: .relation).filter { name in
            self.words.contains(String(name.split(separator: ".").last ?? ""))
        }
        let others =
            self.words.map { ObjectKey(.schema, $0) } + self.calls.map { ObjectKey(.function, $0) }
            + self.secrets.map { ObjectKey(.secret, $0) }
        return relations.map(ObjectKey.relation) + others.filter(catalog.contains)
    }
}
