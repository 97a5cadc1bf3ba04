/// A named column of a table.
package struct Field: Hashable, Sendable {
    package var name: String
    package var type: SQLType

    /// The narrow types of the column's values, if it has any.
    package var narrow: [NarrowType] = []

    /// The rules of a column whose narrow type is ``NarrowType/label`` or ``NarrowType/opaque``.
    package var textRules: TextRules = .unknown

    /// Whether the column may contain NULL.
    ///
    /// If this is false, the optimiser assumes that the column contains no NULL.
    package var isNullable: Bool

    /// The structure of the values of a JSON column, if it is known.
    package var nested: NestedType?

    package init(_ name: String, _ type: SQLType, isNullable: Bool = true, nested: NestedType? = nil) {
        self.name = name
        self.type = type
        self.isNullable = isNullable
        self.nested = nested
    }

    /// The type as text, including the nested structure if it is known.
    package var typeDescription: String {
        guard self.type == .json, let nested = self.nested else { return self.type.description }
        return "\(self.type) \(nested)"
    }
}

/// A finite input of a query, such as a set of files.
package protocol Table: AnyObject, Sendable {
    /// The name of the table in plans and messages, which must not contain credentials or other secrets.
    var summary: String { get }
    var fields: [Field] { get }
    var statistics: TableStatistics { get }

    /// Whether the table describes the server or its objects, so that it must be readable while the server is busy.
    var isSystemTable: Bool { get }

    /// Whether a second scan has no effect other than its cost, such as counting a malformed record again.
    var canBeScannedAgain: Bool { get }

    /// Whether the table's malformed records are skipped instead of failing the query.
    var skipsErrors: Bool { get }

    /// Whether each scan reads the rows that a database has at that time.
    var isDatabase: Bool { get }

    /// Lists the table's splits in row order, pruning those that cannot satisfy the request's bounds.
    func splits(for request: ScanRequest) throws(QueryError) -> [TableSplit]

    /// Lists whole files with the ranges that their paths imply, if it is expensive to list their splits.
    func partitions(for request: ScanRequest) throws(QueryError) -> [TableSplit]

    /// Creates a reader for one thread.
    ///
    /// It must be able to open splits that the same table listed in another process.
    func makeReader(for request: ScanRequest) throws(QueryError) -> any TableReader
}

extension Table {
    package var isSystemTable: Bool { false }
    package var canBeScannedAgain: Bool { false }
    package var skipsErrors: Bool { false }
    package var isDatabase: Bool { false }

    package func partitions(for request: ScanRequest) throws(QueryError) -> [TableSplit] { [] }
}

/// A reader that decodes only the columns and rows that a scan asks for.
///
/// ## Order of calls
/// Call `open`, then `advance` until it returns 0. After each `advance`, call `column` at most once for each column.
/// `open` may be called again at any time, and abandons the current split.
package protocol TableReader: AnyObject {
    func open(_ split: TableSplit) throws(QueryError)

    /// Advances to the next batch and returns its row count, or 0 at the end of the split.
    ///
    /// The count is at most ``ColumnBatch/rowLimit``.
    func advance() throws(QueryError) -> Int

    /// Returns the current batch's values for the column at `position` in the request.
    ///
    /// If `rows` is given, it must be in ascending order, and only those rows are returned.
    func column(_ position: Int, rows: Selection?) throws(QueryError) -> Column

    /// Returns the location of a row of the current batch, such as `orders.csv, line 7`, for an error message.
    func location(ofRow row: Int) -> String?

    /// The number of input bytes that this reader has consumed, measured as in ``TableSplit/weightBytes``.
    var consumedBytes: Int64 { get }

    /// The total number of malformed records that this reader has skipped.
    var rejectedCount: Int64 { get }

    /// The number of records that this reader has consumed, or nil if each of them is one row.
    var inputCount: Int64? { get }

    /// The reader itself if its rows are stored in groups with statistics.
    var rowGroups: (any RowGroupReader)? { get }
}

extension TableReader {
    package var inputCount: Int64? { nil }
    package var rowGroups: (any RowGroupReader)? { nil }
}

/// A part of a table that one reader processes.
package struct TableSplit: Hashable, Sendable {
    package let resource: String

    /// The start of the split within its file or other resource, in a table-specific unit.
    package let start: Int64
    package let end: Int64?
    package let weightBytes: Int64

    /// The ranges of those ``ScanRequest/describedFields`` that the table knows without reading the split.
    package var ranges: [Int: ValueRange] = [:]

    /// The size and entity tag with which a remote object was listed, or nil for any other resource.
    package let version: String?

    package init(resource: String, start: Int64, end: Int64?, weightBytes: Int64, version: String? = nil) {
        self.version = version
        self.resource = resource
        self.start = start
        self.end = end
        self.weightBytes = weightBytes
    }
}

/// The column projection and filters that a scan pushes down to a table.
package struct ScanRequest: Hashable, Sendable {
    /// The indexes of the fields to read, without duplicates.
    ///
    /// The list may be empty.
    package var columns: [Int]

    /// The number of rows after which each split may end, or nil if all rows are needed.
    package var limit: Int?

    /// The range filters that result rows must satisfy.
    ///
    /// A table may use them to skip rows. The scan still tests each row.
    package var bounds: [ColumnBound]

    /// The fields among ``columns`` for which splits should report their ranges.
    package var describedFields: [Int] = []

    /// The fields whose columns should carry ``Column/codes`` if they are stored with a dictionary or are constant.
    package var codedFields: Set<Int> = []

    /// The only files that can have matching rows, or nil if any file can.
    package var resources: Set<String>?

    /// The size into which text files should be divided, or nil for the usual size.
    package var splitBytes: Int64?

    package init(columns: [Int], bounds: [ColumnBound] = []) {
        self.columns = columns
        self.bounds = bounds
    }
}

/// A filter that requires a field to be non-NULL and within a closed range.
///
/// The limits use the field's storage type, and nil means unbounded. NaN is greater than every other double.
package struct ColumnBound: Hashable, Sendable {
    package let field: Int
    package let lower: Scalar?
    package let upper: Scalar?

    package init(field: Int, lower: Scalar?, upper: Scalar?) {
        self.field = field
        self.lower = lower
        self.upper = upper
    }
}

/// Estimated statistics of a table, which affect query performance but never results.
package struct TableStatistics: Hashable, Sendable {
    package var rowCount: Double

    /// The estimates for each field, or an empty list if there are none.
    package var columns: [ColumnStatistics]

    package init(rowCount: Double, columns: [ColumnStatistics] = []) {
        self.rowCount = rowCount
        self.columns = columns
    }
}

/// Estimated statistics of one column.
///
/// Unknown values are nil.
package struct ColumnStatistics: Hashable, Sendable {
    /// The minimum and maximum in their stored representation: unscaled for decimals, days for dates, and microseconds
    /// for times.
    package var range: ClosedRange<Double>?
    package var distinctCount: Double?

    /// The average length of a text value in bytes.
    package var averageBytes: Double?

    package init(range: ClosedRange<Double>? = nil, distinctCount: Double? = nil, averageBytes: Double? = nil) {
        self.range = range
        self.distinctCount = distinctCount
        self.averageBytes = averageBytes
    }
}

/// An encoder that turns batches into the bytes of one file.
package protocol TableEncoder: AnyObject {
    /// Encodes a batch and passes any finished output to `output`.
    func encode(_ batch: ColumnBatch, to output: (Bytes) throws(QueryError) -> Void) throws(QueryError)

    /// Passes the remaining bytes to `output`.
    func finish(to output: (Bytes) throws(QueryError) -> Void) throws(QueryError)
}
