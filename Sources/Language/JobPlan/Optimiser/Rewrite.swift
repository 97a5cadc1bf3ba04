package import FluentSyntax

/// A record of a rewrite that an optimiser pass applied, or of the reason why it was not applied.
package struct Rewrite: Hashable, Sendable {
    package enum Name: String, CaseIterable, Sendable {
        case inlining = "inline"
        case projection = "project-fields"
        case keyElision = "drop-record-key"
        case aggregates = "recognise-aggregates"
        case combiner = "place-combiner"
        case fusion = "fuse"
        case lineElision = "elide-lines"
        case columns = "ship-columns"
        case slide = "choose-slide"
    }

    package let name: Name
    package let isApplied: Bool

    /// The explanation, as one sentence without a full stop.
    package let reason: String

    /// The source range that the reason refers to, or nil for the whole job.
    package let range: SourceRange?

    package init(_ name: Name, isApplied: Bool, _ reason: String, at range: SourceRange? = nil) {
        self.name = name
        self.isApplied = isApplied
        self.reason = reason
        self.range = range
    }
}
