/// The metadata that is derived from a split's file path and applies to all of its records.
public struct SplitPlace: Hashable, Sendable {
    /// A field that is added to each record unless the record already contains it.
    public struct Field: Hashable, Sendable {
        public let name: String
        public let value: String

        public init(_ name: String, _ value: String) {
            self.name = name
            self.value = value
        }
    }

    /// The path of the file.
    public let file: String

    /// The fields derived from the path.
    ///
    /// Their names are unique.
    public let fields: [Field]

    /// The names of the fields that appear in the file path but have no value there.
    package var emptyFields: [String] = []

    /// Whether the split can be read more than once, which is false for a pipe.
    package var isRepeatable = true

    /// The types that the engine inferred for all splits of the source.
    package var schema: SchemaReference?

    /// The shape that the job which wrote the file has recorded, if any.
    package var shape = TextShape()

    package var fieldNames: [String] { self.fields.map(\.name) + self.emptyFields }

    package var affectsDecoding: Bool { !self.fieldNames.isEmpty || self.shape.contains(.escapes) }

    public init(file: String, fields: [Field] = []) {
        self.file = file
        self.fields = fields
    }
}

/// An opaque reference to an engine object whose type is not visible to connectors.
package struct SchemaReference: Hashable, Sendable {
    package let object: any AnyObject & Sendable

    package init(_ object: any AnyObject & Sendable) { self.object = object }

    package static func == (left: Self, right: Self) -> Bool { left.object === right.object }

    package func hash(into hasher: inout Hasher) { hasher.combine(ObjectIdentifier(self.object)) }
}
