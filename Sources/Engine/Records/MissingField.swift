internal import CoreTypes
internal import FluentSyntax

/// The suggestions for a field that a program or a table expects but that no record has.
package enum MissingField {
    /// The maximum number of a record's fields that are compared with the expected name.
    package static let candidateLimit = 1_024

    /// The maximum number of fields that are listed, in addition to the suggested ones.
    private static let exampleLimit = 20

    /// The length at which a listed name is truncated.
    package static let nameBytesLimit = 64

    /// Returns the most similar candidate, ignoring case, underscores and hyphens.
    private static func nearest(to name: String, among candidates: [String]) -> String? {
        EditDistance.nearest(to: name, among: candidates.filter { $0 != name }, limit: name.utf8.count / 3) {
            $0.lowercased().utf8.filter { $0 != UInt8(ascii: "_") && $0 != UInt8(ascii: "-") }
        }
    }

    /// Returns the candidate that is almost certainly another spelling of a name.
    package static func respelling(of name: String, among candidates: [String]) -> String? {
        name.respelling(among: candidates)
    }

    /// Lists the first fields of the records, and any others that resemble a missing one.
    package static func examples(_ present: [String], missing: [String]) -> String {
        let similar = missing.compactMap { self.nearest(to: $0, among: present) }
        let names = present.prefix(self.exampleLimit) + present.dropFirst(self.exampleLimit).filter(similar.contains)
        let scalars = names.joined(separator: ", ").unicodeScalars
        return String(String.UnicodeScalarView(scalars.map { $0.properties.generalCategory == .control ? "?" : $0 }))
    }

    /// Returns the end of a message that suggests the intended names, or an empty string if no example is similar.
    package static func suggestion(for missing: [String], examples: String) -> String {
        let present = examples.split(separator: ", ").map(String.init)
        let names = missing.compactMap { self.nearest(to: $0, among: present) }
        return names.isEmpty ? "" : "; did you mean \(names.joined(separator: " and "))?"
    }

    /// Returns the end of a message about a record without an event time, or an empty string if no field is missing.
    package static func cause(_ missing: [String], examples: String) -> String {
        guard !missing.isEmpty else { return "" }
        return "; no record so far has the field \(missing.joined(separator: " or "))"
            + self.suggestion(for: missing, examples: examples)
    }
}
