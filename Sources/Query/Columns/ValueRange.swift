/// What is known about the values of a column or an expression in a set of rows.
package struct ValueRange: Hashable, Sendable {
    /// Inclusive bounds of the values other than NULL and NaN, or nil if they are unknown.
    ///
    /// Unless ``isExact`` is set, a bound of text need not be valid UTF-8.
    package var lower: Scalar?
    package var upper: Scalar?

    /// Whether both bounds occur in the rows.
    package var isExact = false
    package var mayHaveNaN = false

    /// Whether a row may have a value other than NULL.
    package var mayHaveValues = true
    package var nullCount: Int?

    /// Creates a range about which nothing is known.
    package init() {}

    /// Creates the range of rows that all have the same value.
    package init(constant value: Scalar) {
        self.mayHaveValues = value != .null
        guard self.mayHaveValues else { return }
        self.nullCount = 0
        if case .double(let number) = value, number.isNaN { return }
        (self.lower, self.upper, self.isExact) = (value, value, true)
    }

    package var mayHaveNulls: Bool { self.nullCount != 0 }

    /// An upper bound that also holds for NaN, which is greater than every other number.
    package var upperWithNaN: Scalar? { self.mayHaveNaN ? nil : self.upper }

    /// The value of all rows, if they are known to have the same one.
    package var constant: Scalar? {
        guard self.mayHaveValues else { return .null }
        return self.isExact && !self.mayHaveNulls && self.lower == self.upperWithNaN ? self.lower : nil
    }

    /// Returns a range that covers the rows of both ranges.
    package func union(_ other: ValueRange) -> ValueRange {
        var result = self.mayHaveValues ? self : other
        result.nullCount = self.mayHaveNulls || other.mayHaveNulls ? nil : 0
        guard self.mayHaveValues, other.mayHaveValues else { return result }
        if other.lower == nil || Scalar.isLess(other.lower, self.lower) { result.lower = other.lower }
        if other.upper == nil || Scalar.isLess(self.upper, other.upper) { result.upper = other.upper }
        result.isExact = self.isExact && other.isExact
        result.mayHaveNaN = self.mayHaveNaN || other.mayHaveNaN
        return result
    }

    /// Returns an unknown range if the rows must be read, because they may violate the field's `NOT NULL`.
    package func checked(against field: Field) -> ValueRange {
        field.isNullable || !self.mayHaveNulls ? self : ValueRange()
    }

    /// Returns false if no row can satisfy the bound.
    package func maySatisfy(_ bound: ColumnBound) -> Bool {
        guard self.mayHaveValues, !Scalar.isLess(bound.upper, self.lower) else { return false }
        let excludesNaN = if case .double(let upper) = bound.upper { !upper.isNaN } else { false }
        return !Scalar.isLess(excludesNaN ? self.upper : self.upperWithNaN, bound.lower)
    }
}

extension Scalar {
    /// Returns whether one value is known to be less than another.
    ///
    /// The result is false if either is missing, NULL or NaN, or if their storage types differ.
    package static func isLess(_ left: Scalar?, _ right: Scalar?) -> Bool {
        switch (left, right) {
        case (.boolean(let left), .boolean(let right)): !left && right
        case (.int64(let left), .int64(let right)): left < right
        case (.int128(let left), .int128(let right)): left < right
        case (.double(let left), .double(let right)): left < right
        case (.bytes(let left), .bytes(let right)): left.lexicographicallyPrecedes(right)
        default: false
        }
    }
}

extension SQLType {
    /// Whether ``Scalar/isLess(_:_:)`` orders the values of this type as SQL does.
    package var hasScalarOrder: Bool { self != .interval && self != .json && self != .null && !self.isNested }
}

/// A reader whose rows are stored in groups that have statistics.
///
/// No batch spans two groups. The methods refer to the group that the current batch starts, and must be called before
/// any of its columns is read. Positions are those of the request.
package protocol RowGroupReader: AnyObject {
    /// The number of rows in the group if the current batch is its first, or otherwise nil.
    var startedGroupRowCount: Int? { get }

    func range(of position: Int) -> ValueRange

    /// Returns true only if `rejects` has returned true for batches that include every value of a column in the group.
    ///
    /// The batches come from a dictionary, and may also include values that no row has.
    func dictionary(of position: Int, isRejectedBy rejects: (Column) -> Bool) -> Bool

    /// Skips the group, so that `advance` continues with the next one.
    func skipGroup()
}
