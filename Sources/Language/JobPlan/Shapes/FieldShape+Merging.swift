extension FieldShape {
    /// The maximum number of distinct field names to track.
    ///
    /// If there are more, the names are assumed to be data, such as user ids.
    private static let fieldLimit = 2_000

    /// Returns a shape that describes both this shape and `other`.
    package func merged(with other: FieldShape) -> FieldShape {
        switch (self, other) {
        case (.missing, let shape), (let shape, .missing): return shape
        case (.fields(let fields), .fields(let others)):
            let merged = fields.merging(others) { $0.merged(with: $1) }
            return merged.count <= Self.fieldLimit ? .fields(merged) : .unknown
        case (.elements(let element), .elements(let others)): return .elements(element.merged(with: others))
        default: return self == other ? self : .unknown
        }
    }

    /// Returns this shape with the given field added.
    ///
    /// A nil `name` means that the field name is unknown.
    func adding(field name: String?) -> FieldShape {
        guard case .fields(var fields) = self else { return self }
        guard let name else { return .unknown }
        fields[name] = .unknown
        return .fields(fields)
    }
}
