/// The value of an option.
///
/// Its position in the SQL text is ignored in comparisons.
package struct TableOption: Hashable, Sendable {
    package enum Value: Hashable, Sendable {
        /// A string, word, number or boolean, stored as text.
        ///
        /// An option without a value is `true`.
        case text(String)
        case list([Value])
        case structure(names: [String], values: [Value])
    }

    package var value: Value

    /// The byte range of the option's name in the SQL text.
    package var range: Range<Int>?

    package init(_ value: Value, at range: Range<Int>? = nil) {
        self.value = value
        self.range = range
    }

    /// The value if it is neither a list nor a structure.
    package var text: String? { if case .text(let text) = self.value { text } else { nil } }

    package static func == (left: TableOption, right: TableOption) -> Bool { left.value == right.value }

    package func hash(into hasher: inout Hasher) { hasher.combine(self.value) }
}
