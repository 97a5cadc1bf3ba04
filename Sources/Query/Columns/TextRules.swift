/// What is known about the comparison of a database's values that queries process as text.
package enum TextRules: Hashable, Sendable {
    case unknown
    /// The values of an enum, which have the order of these labels.
    case labels([String])
    /// Text that is compared in lower case, as `citext` is.
    case caseless
    /// Values that the database prints alike if and only if they are equal, but orders in another way.
    case canonical
}
