/// An operation in a transaction on lists.
///
/// Keys must be small numbers, because a history allocates space for every key up to the largest.
package enum ListOperation: Hashable, Sendable {
    /// An append of a value to a key's list.
    ///
    /// Each value is appended to a key at most once.
    case append(Int64, key: Int)
    /// A read of the whole list, whose result is nil while it is unknown.
    case read([Int64]?, key: Int)

    package var key: Int {
        switch self {
        case .append(_, let key), .read(_, let key): key
        }
    }
}

/// A value together with the key of the list that contains it.
package struct ListValue: Hashable, Sendable {
    package let value: Int64
    package let key: Int

    package init(_ value: Int64, key: Int) {
        self.value = value
        self.key = key
    }
}
