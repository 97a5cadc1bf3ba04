/// The values to which the codes of consecutive batches refer.
///
/// An operator may cache a result for each entry for as long as it receives the same instance. Entries may be NULL, may
/// equal each other, and may occur in no row. A row's value is its entry or is computed from it, so an operator takes
/// the value of a code from a row that has the code.
package final class ColumnDictionary: Sendable {
    package let values: Column

    package init(_ values: Column) {
        self.values = values
    }

    /// Returns a column of the entries with the given codes, which remembers those codes.
    package func column(_ codes: Selection) -> Column {
        var column = self.values.gathered(codes)
        column.codes = DictionaryCodes(codes.buffer, in: self)
        return column
    }

    /// Returns a column that repeats the first entry.
    package func repeatingFirst(count: Int) -> Column {
        self.column(Selection(Buffer(byteCount: 4 * count, isZeroed: true), count: count))
    }
}

/// The position in a dictionary of each row of a column, including its NULL rows.
package final class DictionaryCodes: Sendable {
    package let dictionary: ColumnDictionary

    /// One `UInt32` for each row.
    package let buffer: Buffer

    package init(_ buffer: Buffer, in dictionary: ColumnDictionary) {
        self.buffer = buffer
        self.dictionary = dictionary
    }

    package var cells: Cells<UInt32> { self.buffer.cells() }

    func gathered(_ selection: Selection) -> DictionaryCodes {
        DictionaryCodes(Selection(self.buffer, count: 0).selecting(selection).buffer, in: self.dictionary)
    }
}
