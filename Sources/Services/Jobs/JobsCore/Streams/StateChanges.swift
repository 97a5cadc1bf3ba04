/// A short description of how the state signatures of two programs differ.
///
/// The description is used only in messages. Compatibility is decided by comparing whole signatures.
package enum StateChanges {
    /// One element of a signature, such as a key, an aggregate or a table.
    private struct Element: Hashable {
        let label: String
        let text: String

        /// The text without types and table names.
        let name: String
    }

    /// The maximum number of changes that are named; the others are counted.
    private static let changeLimit = 3

    /// The number of characters at which an element is truncated.
    private static let lengthLimit = 80
    private static let labels = [("keys ", "the key "), ("calls ", ""), ("from ", "the table "), ("rows of ", "")]

    /// Describes the changes to the operators in `before`, or returns nil if all of them are unchanged.
    ///
    /// Both dictionaries map the names of operators to their signatures.
    package static func text(from before: [String: String], to after: [String: String]) -> String? {
        var named: Set<[String]> = []
        var texts: [String] = []
        for (id, old) in before.sorted(by: { $0.key < $1.key }) where after[id] != old {
            guard let new = after[id] else {
                texts.append("\(id) was removed")
                continue
            }
            // A change is named once, although it also changes the operators downstream.
            for change in self.changes(self.elements(of: old), self.elements(of: new), in: id)
            where named.insert(change.names).inserted { texts.append(change.text) }
        }
        guard !texts.isEmpty else { return nil }
        let rest = texts.count > self.changeLimit ? ", and \(texts.count - self.changeLimit) more" : ""
        return texts.prefix(self.changeLimit).joined(separator: ", ") + rest
    }

    private static func changes(_ old: [Element], _ new: [Element], in id: String) -> [(names: [String], text: String)]
    {
        let (oldTexts, newTexts) = (Set(old.map(\.text)), Set(new.map(\.text)))
        let (removed, added) = (old.filter { !newTexts.contains($0.text) }, new.filter { !oldTexts.contains($0.text) })
        if removed.isEmpty, added.isEmpty { return [([id], "the keys or values of \(id) were rearranged")] }
        guard removed.map(\.label) == added.map(\.label) else {
            return added.map { ([$0.name], "\($0.label)\(self.excerpt($0.name)) was added to \(id)") }
                + removed.map { ([$0.name], "\($0.label)\(self.excerpt($0.name)) was removed from \(id)") }
        }
        return zip(removed, added).map { old, new in
            let (was, now) = old.name == new.name ? (old.text, new.text) : (old.name, new.name)
            let equalCount = zip(was, now).prefix { $0 == $1 }.count
            let start = max(was.count, now.count) > self.lengthLimit ? max(equalCount - self.lengthLimit / 2, 0) : 0
            let change = "\(self.excerpt(was, from: start)) was changed to \(self.excerpt(now, from: start))"
            return ([old.name, new.name], "\(old.label)\(change) in \(id)")
        }
    }

    private static func excerpt(_ text: String, from start: Int = 0) -> String {
        let rest = text.dropFirst(start)
        return (start > 0 ? "…" : "") + String(rest.prefix(self.lengthLimit))
            + (rest.count > self.lengthLimit ? "…" : "")
    }

    private static func elements(of signature: String) -> [Element] {
        let isQuery = signature.hasPrefix("generation ")
        let sections = signature.split(separator: "; ")
        let tables = sections.filter { $0.hasPrefix("from ") }.flatMap { $0.dropFirst(5).split(separator: ", ") }
        // A table's name may be the end of a longer name, which must therefore be removed first.
        let qualifiers = tables.sorted { $0.count > $1.count }.map { "\($0)." }
        return sections.flatMap { section in
            let (prefix, label) = self.labels.first { section.hasPrefix($0.0) } ?? ("", "")
            return self.split(section.dropFirst(prefix.count), atBrackets: isQuery).map { text in
                guard isQuery else { return Element(label: label, text: text, name: text) }
                let name = qualifiers.reduce(self.withoutTypes(text)) { $0.replacing($1, with: "") }
                return Element(label: label, text: text, name: name)
            }
        }
    }

    private static func withoutTypes(_ text: String) -> String {
        var words = text.split(separator: " ")
        while words.count > 1, let last = words.last,
            ["of", "and", "rows"].contains(last)
                || last.first?.isUppercase == true && Self.isBalanced(last)
        { words.removeLast() }
        return words.joined(separator: " ")
    }

    private static func isBalanced(_ word: Substring) -> Bool { word.count { $0 == "(" } == word.count { $0 == ")" } }

    /// Splits a list at the separators that are outside parentheses.
    private static func split(_ list: Substring, atBrackets: Bool) -> [String] {
        var (parts, depth) = ([""], 0)
        for character in list {
            depth += character == "(" ? 1 : character == ")" ? -1 : 0
            if depth <= 0, character == "," || atBrackets && "[]".contains(character) {
                parts.append("")
            } else if character != " " || parts.last != "" {
                parts[parts.count - 1].append(character)
            }
        }
        return parts.filter { !$0.isEmpty }
    }
}
