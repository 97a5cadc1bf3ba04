package import SQLBinder
package import StreamFormats

/// An external table that a statement creates, for which a test may substitute another source or sink.
package struct DeclaredTable {
    /// The lower-case name, with the schema if the statement has one.
    package let name: String
    package let reference: TableReference

    /// The columns that are not metadata.
    package let columns: [String]
    package let hasPrimaryKey: Bool
    package let hasWatermark: Bool
    package let formats: StreamFormats

    /// Returns the options with which the table reads a file.
    package func reading(_ path: String) -> TableSubstitute {
        var fixture = Fixture(path, for: self.reference, columns: self.columns, self.formats)
        if self.hasWatermark { fixture.requireTimes(of: self.reference, self.formats) }
        return TableSubstitute(adding: fixture.added, keeping: fixture.keeps)
    }
}

/// The options that a table has in a test.
package struct TableSubstitute {
    let added: [String]
    let keeps: (String) -> Bool

    /// Creates the options from the text of the new ones, and a filter for the names of the original ones.
    package init(adding added: [String], keeping keeps: @escaping (String) -> Bool) {
        (self.added, self.keeps) = (added, keeps)
    }
}
