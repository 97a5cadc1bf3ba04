package import FluentSyntax

/// The map function of a job, ready to be compiled.
package struct MapFunction: Sendable {
    /// The map closure.
    ///
    /// It takes the record's key if ``takesKey`` is true, followed by either one parameter for each of ``fields`` or
    /// the whole record.
    package let closure: Closure
    package let takesKey: Bool

    /// The fields that the decode step must extract, in parameter order, or nil for the whole record.
    package let fields: [ProjectedField]?

    /// The original map function, which is used for records that are not maps and so cannot be projected.
    ///
    /// It equals ``closure`` if no fields were projected.
    package let whole: WholeMap

    package init(closure: Closure, takesKey: Bool, fields: [ProjectedField]?, whole: WholeMap) {
        precondition(
            closure.lambda.parameters.count == (takesKey ? 1 : 0) + (fields?.count ?? 1),
            "the map must have one parameter for each input"
        )
        self.closure = closure
        self.takesKey = takesKey
        self.fields = fields
        self.whole = whole
    }
}

/// A map function that takes the whole record.
package struct WholeMap: Sendable {
    /// The map closure.
    ///
    /// It takes the key if ``takesKey`` is true, followed by the record.
    package let closure: Closure
    package let takesKey: Bool

    package init(closure: Closure, takesKey: Bool) {
        self.closure = closure
        self.takesKey = takesKey
    }
}

/// A record field that a map function reads.
package struct ProjectedField: Hashable, Sendable {
    package let name: String

    /// The value to use if the record lacks the field.
    ///
    /// A field that is present and null yields nil.
    package let absentValue: Constant

    /// Whether the program gives a default for the field.
    package internal(set) var isOptional: Bool

    /// The source range of the first access to the field.
    package let range: SourceRange

    package init(name: String, absentValue: Constant, isOptional: Bool = false, range: SourceRange) {
        self.name = name
        self.absentValue = absentValue
        self.isOptional = isOptional
        self.range = range
    }
}

/// Whether the input is split into lines before it is passed to the map function.
package enum LineCutting: Hashable, Sendable {
    /// Each line is one record.
    case perLine
    /// The map function only iterates over the tokens of its record.
    ///
    /// A scanner can treat a line ending as another separator and never build the record.
    case elided(ElidedSplit)
}

/// The loop `(for (element (split record separator)) …)` that forms the entire body of a map function.
package struct ElidedSplit: Hashable, Sendable {
    /// The separator, which is a string or a regular expression.
    package let separator: Constant
    package let element: Variable

    package init(separator: Constant, element: Variable) {
        self.separator = separator
        self.element = element
    }
}
