import CoreTypes
import FluentSyntax
import WireFormat

extension Rewrite {
    /// Returns a line of text that states whether the rewrite was applied, why, and at which source location.
    func line(in source: SourceFile) -> String {
        let place = self.range.map { " at \(source.shortPosition(of: $0.start))" }
        return "\(self.isApplied ? "+" : "-") \(self.name.rawValue): \(self.reason)\(place ?? "")"
    }

    func node(in source: SourceFile) -> JSONValue {
        .object([
            .init("name", .string(self.name.rawValue)),
            .init("applied", .boolean(self.isApplied)),
            .init("reason", .string(self.reason)),
            .init("place", source.node(for: self.range)),
        ])
    }
}

extension SourceFile {
    /// Returns the start of a range as JSON, or null if `range` is nil.
    func node(for range: SourceRange?) -> JSONValue {
        guard let range else { return .null }
        let location = self.location(of: range.start)
        return .object([
            .init("file", .string(self.fileName(at: range.start))),
            .init("line", .count(location.line)),
            .init("column", .count(location.column)),
        ])
    }
}

extension ErrorPolicy {
    var summary: String {
        switch self {
        case .fail: "fail"
        case .skip: "skip"
        case .deadLetter(let sink): "dead-letter to \(ExpressionPrinter().text(sink))"
        }
    }
}
