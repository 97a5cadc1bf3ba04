/// A cost budget for traversing nested values.
///
/// With structural sharing, a value that uses little memory can expand to an enormous tree.
package struct ValueWalk: Sendable {
    /// The maximum nesting depth of values that can be compared, printed or encoded.
    package static let depthLimit = 512

    /// The number of values that may still be visited.
    ///
    /// The traversal stops when this reaches zero.
    package var stepsLeft: Int

    package init(stepsLeft: Int = .max) {
        self.stepsLeft = stepsLeft
    }

    @inline(__always)
    mutating func visit(_ count: Int, depth: Int) throws(ValueWalkError) {
        self.stepsLeft &-= count
        if self.stepsLeft <= 0 { throw .outOfSteps }
        if depth > Self.depthLimit { throw .tooDeep }
    }
}

/// An error that stops the traversal of a value.
package enum ValueWalkError: Error, Hashable, Sendable {
    case tooDeep
    case outOfSteps
    /// The output would exceed its size limit.
    case tooLarge
    /// The value contains a function, regex, stream or handle, which cannot be stored.
    case notStorable(Value.Tag)
    /// The fields of a CSV record do not match the header.
    case headerMismatch
    /// A map has a field that the first map of a CSV sink without a header lacked.
    case newColumn
    /// A string is not UTF-8, which the output requires.
    case invalidText

    static let columnAdvice: String =
        "the record has a field that the first record of the CSV output lacked, so its line would have another number "
        + "of columns; map each record to a list, such as [(get record :id) (get record :name nil)]"

    package static let textAdvice =
        "a string is not valid UTF-8, which JSON requires; give its source an encoding, such as :encoding "
        + "\"windows-1252\", or :bytes 'hex if it is a binary column"
}
